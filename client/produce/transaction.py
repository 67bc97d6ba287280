"""The rules for the transactions of one producer (KIP-98, KIP-360, KIP-890). PURE.

    READY ──begin──> OPEN ──flush──> FLUSHING ──end(commit)──> COMMITTING
      ↑                │                │                          │
      │                └────error───────┴──> FAILED                │
      │                                        │                   │
      └──ended── ABORTING <──end(abort)────────┘                   │
      └──ended─────────────────────────────────────────────────────┘
    any state ──another producer has taken over, no permission──> STOPPED

Records and offsets can be added only in OPEN. After most errors, the program can abort the
transaction (FAILED) and begin the next one. After the others, it needs a new producer (STOPPED).
The tables in `network.reactions` and `_ENDS_PRODUCER` below divide the errors as Kafka's Java
client 4.4 does.

There are two versions of the protocol, which the cluster's feature `transaction.version` selects:

    up to 1   the producer adds each partition to the transaction before it writes to it
    from 2    a batch adds its partition, and each transaction has an epoch of its own (KIP-890)

With the second version, a batch or a commit that arrives late cannot get into a later transaction.
And a producer can continue after its transaction has timed out. The errors look as if another
producer had taken over, but only then does the coordinator refuse the abort too.
"""

from collections.abc import Iterable
from enum import Enum
from typing import Final

from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.topic_partition import TopicPartition

_ENDS_PRODUCER: Final = frozenset(
    {
        ErrorCode.CLUSTER_AUTHORIZATION_FAILED,
        ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
        ErrorCode.PRODUCER_FENCED,
        ErrorCode.UNSUPPORTED_VERSION,
        ErrorCode.INVALID_PRODUCER_ID_MAPPING,
    }
)
"""Errors of batches after which the producer cannot continue; after others, it can abort."""
_ABORTED_BY_CLUSTER: Final = frozenset({ErrorCode.PRODUCER_FENCED, ErrorCode.INVALID_TXN_STATE})
"""The errors after a timeout of the transaction, and after the start of another producer."""
_FIRST_IMPLICIT_VERSION: Final = 2


class State(Enum):
    """The states in the module's docstring, each with the reason why it refuses records."""

    READY = "no transaction is open: call begin_transaction(), or use `async with transaction()`"
    OPEN = ""
    FLUSHING = "the transaction is being committed"
    FAILED = "the transaction has failed and can only be aborted"
    COMMITTING = "a commit is unfinished: call commit_transaction() again for its result"
    ABORTING = "an abort is unfinished: call abort_transaction() again"
    STOPPED = "this producer cannot continue: create a new one"


class Transaction:
    """The state of a producer's current transaction."""

    def __init__(self) -> None:
        """Start without a transaction."""
        self.state = State.READY
        self.error: KafkaError | None = None
        """The first error of a failed transaction, or the one that stopped the producer."""
        self.is_implicit = False
        """Whether batches add their partitions to the transaction (KIP-890)."""
        self.is_known = False
        """Whether the coordinator may have an open transaction, which has to be ended."""
        self.waiting: list[TopicPartition] = []
        """The partitions that have to be added before records can be written to them."""
        self._added: set[TopicPartition] = set()

    @property
    def can_abort(self) -> bool:
        """Whether there is a transaction that is not committed, nor about to be."""
        return self.state in (State.OPEN, State.FLUSHING, State.FAILED, State.ABORTING)

    @property
    def needs_commit(self) -> bool:
        """Whether the program has not ended its transaction; only a commit shows a failure."""
        return self.can_abort or self.state is State.STOPPED

    @property
    def may_have_timed_out(self) -> bool:
        """Whether the cluster has aborted the transaction; see the module's docstring."""
        is_failed = self.state is State.FAILED and self.is_implicit
        return is_failed and self.error is not None and self.error.code in _ABORTED_BY_CLUSTER

    def refusal(self) -> KafkaError | None:
        """Return why no records or offsets can be added now; None if they can.

        For a failed transaction, it has the code of the first error, but is never a KafkaTimeout:
        that would mean that the outcome is unknown.
        """
        if self.state is State.OPEN:
            return None
        if self.error is None:
            return KafkaError.of(ErrorCode.INVALID_TXN_STATE, self.state.value)
        if self.state is State.STOPPED:
            return self.error
        return KafkaError.of(self.error.code, f"{self.state.value}: {self.error}")

    def begin(self, version: int | None) -> None:
        """Begin with this level of `transaction.version`, or with the last one if it is None."""
        self._require(State.READY)
        self.state = State.OPEN
        if version is not None:
            self.is_implicit = version >= _FIRST_IMPLICIT_VERSION

    def writable(self, partitions: Iterable[TopicPartition]) -> list[TopicPartition]:
        """Return the partitions to which batches can be sent; the others join `waiting`."""
        ready = list(partitions)
        # The first request for one of them begins the transaction, even without a response.
        self.is_known |= bool(ready)
        if self.is_implicit:
            return ready
        if self.state in (State.OPEN, State.FLUSHING):
            known = self._added.union(self.waiting)
            self.waiting += [each for each in ready if each not in known]
        return [each for each in ready if each in self._added]

    def added(self, partitions: Iterable[TopicPartition]) -> None:
        """The coordinator has added these partitions."""
        self._added.update(partitions)
        self.waiting = [each for each in self.waiting if each not in self._added]

    def flush(self) -> None:
        """Accept no more records, because a commit begins; raises the error of a failed one."""
        self._require(State.OPEN, State.FLUSHING, State.COMMITTING)
        if self.state is State.OPEN:
            self.state = State.FLUSHING

    def end(self, *, commit: bool) -> None:
        """Decide the outcome, which cannot change any more; a repetition is allowed."""
        if commit:
            self._require(State.FLUSHING, State.COMMITTING)
            self.state = State.COMMITTING
        else:
            self._require(State.OPEN, State.FLUSHING, State.FAILED, State.ABORTING)
            self.state = State.ABORTING
            self.waiting = []

    def ended(self) -> None:
        """The coordinator has committed or aborted the transaction."""
        self.state = State.READY
        self.error = None
        self.is_known = False
        self.waiting = []
        self._added = set()

    def fail(self, error: KafkaError, *, is_fatal: bool = False) -> None:
        """A batch or a request has failed for good: the transaction cannot be committed.

        After a request with an error that `is_fatal`, only a timeout lets the producer continue.
        """
        if self.is_implicit and error.code in _ABORTED_BY_CLUSTER:
            is_fatal &= self.state is State.ABORTING
        else:
            is_fatal |= error.code in _ENDS_PRODUCER
        if is_fatal:
            self.stop(error)
        elif self.state in (State.OPEN, State.FLUSHING, State.COMMITTING):
            self.state, self.error = State.FAILED, error
            self.waiting = []

    def stop(self, error: KafkaError) -> None:
        """The producer cannot continue."""
        if self.state is not State.STOPPED:
            self.state, self.error = State.STOPPED, error

    def _require(self, *states: State) -> None:
        """Raise an error unless the transaction is in one of these states."""
        if self.state not in states:
            raise self.refusal() or KafkaError.of(
                ErrorCode.INVALID_TXN_STATE, "a transaction is already open: commit or abort it"
            )
