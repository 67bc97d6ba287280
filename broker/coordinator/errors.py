"""The errors that a client gets if its coordinator is loading, has moved or cannot write. PURE.

Clients are written against what Kafka sends, and many give up after any other error, even a
retriable one. So the errors are Kafka's; docs/protocol-differences.md lists the exceptions.

    the coordinator                                 the error
    is loading                                      COORDINATOR_LOAD_IN_PROGRESS
    has moved, or cannot read or write its log      NOT_COORDINATOR
    cannot replicate a change in time               COORDINATOR_NOT_AVAILABLE

`after_append` translates the result of a write. `for_client` then replaces the errors that the
clients of an API, or of its older versions, do not expect.
"""

from typing import Final, NamedTuple

from ...protocol.api import ApiKey
from ...protocol.errors import ErrorCode

LOADING: Final = ErrorCode.COORDINATOR_LOAD_IN_PROGRESS


class _Replacement(NamedTuple):
    """An error, and the one that responses have instead in the versions below `known_from`."""

    error: ErrorCode
    replacement: ErrorCode
    known_from: int = 2**15


def _fenced(known_from: int = 2**15) -> _Replacement:
    """PRODUCER_FENCED came with KIP-588."""
    return _Replacement(ErrorCode.PRODUCER_FENCED, ErrorCode.INVALID_PRODUCER_EPOCH, known_from)


def _abortable(known_from: int) -> _Replacement:
    """TRANSACTION_ABORTABLE came with KIP-890."""
    return _Replacement(ErrorCode.TRANSACTION_ABORTABLE, ErrorCode.INVALID_TXN_STATE, known_from)


_REPLACEMENTS: Final[dict[ApiKey, list[_Replacement]]] = {
    # The member keeps its partitions. Its session starts again when the group is loaded.
    ApiKey.HEARTBEAT: [_Replacement(LOADING, ErrorCode.NONE)],
    # The log does not have the rebalance that the member was in, so it must join again.
    ApiKey.SYNC_GROUP: [_Replacement(LOADING, ErrorCode.REBALANCE_IN_PROGRESS)],
    ApiKey.INIT_PRODUCER_ID: [_fenced(4)],
    ApiKey.ADD_PARTITIONS_TO_TXN: [_fenced(2)],
    ApiKey.ADD_OFFSETS_TO_TXN: [_fenced(2)],
    ApiKey.END_TXN: [_fenced(2)],
    ApiKey.TXN_OFFSET_COMMIT: [
        # The transaction coordinator did not respond: the client retries with the same broker.
        _Replacement(ErrorCode.NETWORK_EXCEPTION, LOADING),
        _Replacement(LOADING, ErrorCode.COORDINATOR_NOT_AVAILABLE, 2),
        _Replacement(ErrorCode.STALE_MEMBER_EPOCH, ErrorCode.ILLEGAL_GENERATION, 6),
        _fenced(),
        _abortable(4),
    ],
    # Not all producers expect a coordinator's errors here, but all retry NOT_ENOUGH_REPLICAS.
    ApiKey.PRODUCE: [
        _Replacement(LOADING, ErrorCode.NOT_ENOUGH_REPLICAS),
        _Replacement(ErrorCode.NOT_COORDINATOR, ErrorCode.NOT_ENOUGH_REPLICAS),
        _Replacement(ErrorCode.COORDINATOR_NOT_AVAILABLE, ErrorCode.NOT_ENOUGH_REPLICAS),
        _Replacement(ErrorCode.NETWORK_EXCEPTION, ErrorCode.NOT_ENOUGH_REPLICAS),
        _Replacement(ErrorCode.OPERATION_NOT_ATTEMPTED, ErrorCode.NOT_ENOUGH_REPLICAS),
        _Replacement(ErrorCode.CONCURRENT_TRANSACTIONS, ErrorCode.NOT_ENOUGH_REPLICAS, 12),
        _fenced(),
        _abortable(11),
    ],
}
"""The replacements of each API, which apply one after the other."""


def for_client(error: int, api: ApiKey, version: int) -> ErrorCode:
    """Return the code that stands for a coordinator's error in this version of a response."""
    code = ErrorCode(error)
    for each in _REPLACEMENTS[api]:
        if code is each.error and version < each.known_from:
            code = each.replacement
    return code


def after_append(result: ErrorCode) -> ErrorCode:
    """Return a coordinator's error for the result of an append to its internal topic.

    Kafka decides this in `CoordinatorOperationExceptionHelper` and `TransactionStateManager`.
    """
    match result:
        # Replicated records are safe, even if there are too few in-sync replicas by now.
        case ErrorCode.NONE | ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND:
            return ErrorCode.NONE
        # After a storage error, another replica takes over if there is one.
        case ErrorCode.NOT_LEADER_OR_FOLLOWER | ErrorCode.KAFKA_STORAGE_ERROR:
            return ErrorCode.NOT_COORDINATOR
        case ErrorCode.MESSAGE_TOO_LARGE | ErrorCode.INVALID_RECORD:
            return ErrorCode.UNKNOWN_SERVER_ERROR
        case ErrorCode.INVALID_PRODUCER_EPOCH | ErrorCode.INVALID_TXN_STATE:
            return result
        case _:
            return ErrorCode.COORDINATOR_NOT_AVAILABLE
