"""Determines the outcome of an operation from its errors. PURE.

    ok      it took place
    fail    it certainly did not take place, and never will
    info    unknown: it may have taken place, or may still take place

An error means `fail` only if the broker rejects the record before appending it. All errors that are
not listed therefore mean `info`. NOT_LEADER_OR_FOLLOWER is not listed, because a leader also
returns it if it loses the leadership after the append, while it waits for its followers.
"""

from collections.abc import Iterable
from typing import Final, Literal

type OperationOutcome = Literal["ok", "fail", "info"]

REFUSED: Final = frozenset(
    {
        "NOT_ENOUGH_REPLICAS",
        "OUT_OF_ORDER_SEQUENCE_NUMBER",
        "INVALID_PRODUCER_EPOCH",
        "MESSAGE_TOO_LARGE",  # RecordTooLargeException in Java
        "RECORD_LIST_TOO_LARGE",
        "TOPIC_AUTHORIZATION_FAILED",
        "GROUP_AUTHORIZATION_FAILED",
        "CLUSTER_AUTHORIZATION_FAILED",
        "TRANSACTIONAL_ID_AUTHORIZATION_FAILED",
        "CONNECTION_REFUSED",  # not a Kafka error code: the connection failed, so nothing was sent
    }
)
"""Names of the errors after which a record is certainly not in the log."""


def outcome_of(errors: Iterable[str | None]) -> OperationOutcome:
    """Return the outcome of an operation from the errors of all attempts; None means acknowledged.

    It is `ok` if any attempt was acknowledged; otherwise `info` if the outcome of any attempt is
    unknown, whatever the last error was. Records must be sent with `acks=all`.
    """
    attempts = list(errors)
    if None in attempts:
        return "ok"
    return "fail" if attempts and REFUSED.issuperset(attempts) else "info"
