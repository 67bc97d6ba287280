"""The client's reaction to each error code in a response, per API. PURE.

    FETCH[ErrorCode.NOT_LEADER_OR_FOLLOWER] is Reaction.REFRESH

The tables follow Kafka's Java client 4.4. For an error that a table does not name, the reaction is
REFRESH if the client's metadata is out of date, FIND_COORDINATOR if the group's coordinator has
moved, RETRY if the error is retriable, else RAISE. An unknown code counts as UNKNOWN_SERVER_ERROR.

There are three differences from the Java client. A member continues to join after
UNKNOWN_SERVER_ERROR; in Java, the application has to poll again. A member whose heartbeat lacks
authorization fails at once; in Java, it fails after its session timeout. A change by an AdminClient
is not sent again after a broken connection, because the cluster may already have made it.
"""

from collections.abc import Iterable, Mapping
from enum import Enum, auto
from typing import Final

from ...protocol.errors import ErrorCode


class Reaction(Enum):
    """The client's reaction to an error."""

    ACCEPT = auto()
    """Treat the request as successful: there is no error, or an earlier attempt succeeded."""
    RETRY = auto()
    """Send the request again after a pause."""
    REFRESH = auto()
    """Refresh the metadata and send the request again, perhaps to another broker."""
    FIND_COORDINATOR = auto()
    """Find the group's coordinator and send the request again."""
    REJOIN = auto()
    """Join the group again."""
    START_OVER = auto()
    """Join the group again without partitions: this membership or generation has ended."""
    RESET = auto()
    """Reset the position as `auto_offset_reset` says."""
    SPLIT = auto()
    """Send the records again in smaller batches; raise the error for a single record."""
    RENUMBER = auto()
    """Send the batch again, in a new producer epoch if an earlier one can no longer arrive."""
    ABORT = auto()
    """Raise the error; the transaction has to be aborted, and the next one may succeed."""
    RAISE = auto()
    """Raise the error to the caller."""

    @property
    def asks_again(self) -> bool:
        """Whether the client sends the same request again."""
        return self in _ASKS_AGAIN


_ASKS_AGAIN: Final = frozenset({Reaction.RETRY, Reaction.REFRESH, Reaction.FIND_COORDINATOR})

_OLD_METADATA: Final = frozenset(
    {
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode.LEADER_NOT_AVAILABLE,
        ErrorCode.NOT_LEADER_OR_FOLLOWER,
        ErrorCode.REPLICA_NOT_AVAILABLE,
        ErrorCode.NETWORK_EXCEPTION,
        ErrorCode.NOT_CONTROLLER,
        ErrorCode.KAFKA_STORAGE_ERROR,
        ErrorCode.LISTENER_NOT_FOUND,
        ErrorCode.FENCED_LEADER_EPOCH,
        ErrorCode.PREFERRED_LEADER_NOT_AVAILABLE,
        ErrorCode.ELIGIBLE_LEADERS_NOT_AVAILABLE,
        ErrorCode.UNKNOWN_TOPIC_ID,
        ErrorCode.INCONSISTENT_TOPIC_ID,
    }
)
_COORDINATOR_MOVED: Final = frozenset(
    {ErrorCode.NOT_COORDINATOR, ErrorCode.COORDINATOR_NOT_AVAILABLE}
)
_NOT_A_MEMBER: Final = frozenset({ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.ILLEGAL_GENERATION})


class Reactions(dict[int, Reaction]):
    """The reactions to the errors of one API."""

    def __init__(
        self, named: Mapping[Reaction, Iterable[ErrorCode]], others: Reaction | None = None
    ) -> None:
        """`others` replaces the default reactions to all errors that are not in `named`."""
        super().__init__({code: others or _default(code) for code in ErrorCode})
        self[ErrorCode.NONE] = Reaction.ACCEPT
        for reaction, codes in named.items():
            self.update(dict.fromkeys(codes, reaction))

    def __missing__(self, code: int) -> Reaction:
        return self[ErrorCode.UNKNOWN_SERVER_ERROR]


def _default(code: ErrorCode) -> Reaction:
    if code in _OLD_METADATA:
        return Reaction.REFRESH
    if code in _COORDINATOR_MOVED:
        return Reaction.FIND_COORDINATOR
    return Reaction.RETRY if code.retriable else Reaction.RAISE


PRODUCE: Final = Reactions(
    {
        Reaction.ACCEPT: [ErrorCode.DUPLICATE_SEQUENCE_NUMBER],
        Reaction.SPLIT: [ErrorCode.MESSAGE_TOO_LARGE],
        Reaction.RENUMBER: [
            ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
            ErrorCode.UNKNOWN_PRODUCER_ID,
            ErrorCode.INVALID_PRODUCER_EPOCH,
            ErrorCode.INVALID_PRODUCER_ID_MAPPING,
        ],
    }
)
INIT_PRODUCER_ID: Final = Reactions({})
END_TXN: Final = Reactions(
    {Reaction.ABORT: [ErrorCode.UNKNOWN_PRODUCER_ID, ErrorCode.TRANSACTION_ABORTABLE]}
)
"""In all tables for transactions, RAISE means that the producer cannot continue."""
ADD_OFFSETS_TO_TXN: Final = Reactions(
    {
        Reaction.ABORT: [
            ErrorCode.UNKNOWN_PRODUCER_ID,
            ErrorCode.TRANSACTION_ABORTABLE,
            ErrorCode.GROUP_AUTHORIZATION_FAILED,
        ]
    }
)
ADD_PARTITIONS_TO_TXN: Final = Reactions(
    {
        Reaction.ABORT: [
            ErrorCode.UNKNOWN_PRODUCER_ID,
            ErrorCode.TRANSACTION_ABORTABLE,
            ErrorCode.TOPIC_AUTHORIZATION_FAILED,
            ErrorCode.OPERATION_NOT_ATTEMPTED,
            ErrorCode.UNKNOWN_SERVER_ERROR,
        ]
    }
)
TXN_OFFSET_COMMIT: Final = Reactions(
    {
        Reaction.FIND_COORDINATOR: [*_COORDINATOR_MOVED, ErrorCode.REQUEST_TIMED_OUT],
        Reaction.ABORT: [
            ErrorCode.TRANSACTION_ABORTABLE,
            ErrorCode.GROUP_AUTHORIZATION_FAILED,
            ErrorCode.FENCED_INSTANCE_ID,
            ErrorCode.UNKNOWN_MEMBER_ID,
            ErrorCode.ILLEGAL_GENERATION,
            ErrorCode.GROUP_ID_NOT_FOUND,
            ErrorCode.STALE_MEMBER_EPOCH,
        ],
    }
)
METADATA: Final = Reactions(
    {Reaction.RAISE: [ErrorCode.INVALID_TOPIC_EXCEPTION, ErrorCode.TOPIC_AUTHORIZATION_FAILED]},
    others=Reaction.REFRESH,
)
"""The reactions to the errors of single topics in a Metadata response."""

FETCH: Final = Reactions(
    {
        Reaction.RETRY: [ErrorCode.UNKNOWN_SERVER_ERROR],
        Reaction.REFRESH: [ErrorCode.OFFSET_NOT_AVAILABLE],
        Reaction.RESET: [ErrorCode.OFFSET_OUT_OF_RANGE],
        Reaction.RAISE: [ErrorCode.CORRUPT_MESSAGE],
    }
)
"""The reactions to errors of single partitions; one of the whole response is always retried."""
SHARE_FETCH: Final = Reactions(
    {Reaction.RETRY: [ErrorCode.UNKNOWN_SERVER_ERROR], Reaction.RAISE: [ErrorCode.CORRUPT_MESSAGE]}
)
"""The reactions to errors of partitions and of the whole response."""
LIST_OFFSETS: Final = Reactions(
    {
        Reaction.RAISE: [
            ErrorCode.TOPIC_AUTHORIZATION_FAILED,
            ErrorCode.UNSUPPORTED_FOR_MESSAGE_FORMAT,
        ]
    },
    others=Reaction.REFRESH,
)
"""The reactions of a consumer; an AdminClient uses ADMIN."""
OFFSET_FOR_LEADER_EPOCH: Final = Reactions(
    {Reaction.RAISE: [ErrorCode.TOPIC_AUTHORIZATION_FAILED]}, others=Reaction.REFRESH
)

FIND_COORDINATOR: Final = Reactions({Reaction.RETRY: _COORDINATOR_MOVED})
JOIN_GROUP: Final = Reactions(
    {
        Reaction.RETRY: [ErrorCode.UNKNOWN_SERVER_ERROR],
        Reaction.REJOIN: [ErrorCode.REBALANCE_IN_PROGRESS],
        Reaction.START_OVER: _NOT_A_MEMBER,
    }
)
SYNC_GROUP: Final = JOIN_GROUP
"""The same as for JoinGroup: after an error, the member joins again."""
HEARTBEAT: Final = Reactions(
    {
        Reaction.FIND_COORDINATOR: _COORDINATOR_MOVED,
        Reaction.REJOIN: [ErrorCode.REBALANCE_IN_PROGRESS],
        Reaction.START_OVER: _NOT_A_MEMBER,
        Reaction.RAISE: [
            ErrorCode.FENCED_INSTANCE_ID,
            ErrorCode.GROUP_AUTHORIZATION_FAILED,
            ErrorCode.UNSUPPORTED_VERSION,
        ],
    },
    others=Reaction.RETRY,
)
LEAVE_GROUP: Final = Reactions({}, others=Reaction.ACCEPT)
"""The reactions of a consumer, which sends LeaveGroup once and ignores errors."""
GROUP_HEARTBEAT: Final = Reactions(
    {
        Reaction.RETRY: [ErrorCode.UNKNOWN_SERVER_ERROR],
        Reaction.START_OVER: [
            ErrorCode.UNKNOWN_MEMBER_ID,
            ErrorCode.FENCED_MEMBER_EPOCH,
            ErrorCode.GROUP_ID_NOT_FOUND,
        ],
    }
)
"""The reactions to errors of ConsumerGroupHeartbeat and ShareGroupHeartbeat."""
OFFSET_COMMIT: Final = Reactions(
    {
        Reaction.RETRY: [
            ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
            ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ],
        Reaction.FIND_COORDINATOR: [*_COORDINATOR_MOVED, ErrorCode.REQUEST_TIMED_OUT],
        Reaction.REJOIN: [ErrorCode.REBALANCE_IN_PROGRESS],
        Reaction.START_OVER: [*_NOT_A_MEMBER, ErrorCode.FENCED_INSTANCE_ID],
    },
    others=Reaction.RAISE,
)
"""After START_OVER, a member that nevertheless keeps the partitions commits again."""
OFFSET_FETCH: Final = Reactions(
    {
        Reaction.RETRY: [ErrorCode.STALE_MEMBER_EPOCH, ErrorCode.UNKNOWN_MEMBER_ID],
        Reaction.RAISE: [ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.UNKNOWN_TOPIC_ID],
    }
)
"""The next heartbeat corrects the member epoch that the request carries (KIP-848)."""

ADMIN: Final = Reactions({})
"""The reactions of an AdminClient to errors of reads, and of changes that can be repeated."""
ADMIN_CHANGE: Final = Reactions(
    {Reaction.REFRESH: [ErrorCode.NOT_CONTROLLER]}, others=Reaction.RAISE
)
ADMIN_GROUP: Final = Reactions(
    {
        Reaction.RETRY: [ErrorCode.COORDINATOR_LOAD_IN_PROGRESS],
        Reaction.FIND_COORDINATOR: _COORDINATOR_MOVED,
    },
    others=Reaction.RAISE,
)
"""The reactions of an AdminClient to errors of the coordinator of a group or transactional id."""
