"""Parts that the requests of transactional producers have in common."""

from ....protocol.errors import ErrorCode
from ...requests.exchange import Exchange

NO_VERSION = 2**15
"""The value of `fenced_from` for an API whose responses never contain PRODUCER_FENCED."""


def for_client(
    error: int, exchange: Exchange, *, fenced_from: int = 2, abortable_from: int = 0
) -> ErrorCode:
    """Return an error of the coordinator as one that the client knows.

    The arguments are the first versions of the request with PRODUCER_FENCED (KIP-588) and with
    TRANSACTION_ABORTABLE (KIP-890).
    """
    code = ErrorCode(error)
    if code is ErrorCode.PRODUCER_FENCED and exchange.version < fenced_from:
        return ErrorCode.INVALID_PRODUCER_EPOCH
    if code is ErrorCode.TRANSACTION_ABORTABLE and exchange.version < abortable_from:
        return ErrorCode.INVALID_TXN_STATE
    return code
