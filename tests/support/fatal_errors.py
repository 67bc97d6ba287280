"""The errors that tell a producer that it has lost its id or its transaction."""

from minikafka.protocol.errors import ErrorCode

FATAL_CODES = frozenset(
    {
        ErrorCode.PRODUCER_FENCED,
        ErrorCode.INVALID_PRODUCER_EPOCH,
        ErrorCode.INVALID_PRODUCER_ID_MAPPING,
        ErrorCode.INVALID_TXN_STATE,
    }
)
"""Only a successor or an expired transaction may cause them; no fault of the cluster may."""
