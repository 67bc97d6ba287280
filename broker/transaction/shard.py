"""The transactional ids of one partition of `__transaction_state`.

The timeouts of transactions are measured with a clock that does not jump when the system clock is
set. The time before this leader epoch is computed from the timestamps in the log, so it is wrong if
the system clock was set in between.

Changes of a transactional id take turns: one begins when the previous state is in the log, and when
a transaction that has ended has its markers. A request that waits too long for its turn runs anyway
and is refused by the state machine, with CONCURRENT_TRANSACTIONS; clients then try again. Without
the turns, a producer that starts its next transaction at once would have to do so all the time.
"""

import asyncio
import logging
from collections.abc import Callable

from ...protocol.errors import ErrorCode
from ..coordinator.shard import CompactedShard, Done, Write
from ..replica.manager import ReplicaManager
from ..replica.partition import Partition
from ..runtime.process import WallClock
from . import records
from .transaction import State, TransactionMetadata, TransactionStateMachine

MAX_WAIT_MS = 100
"""How long a request waits for its turn."""
SAVE_DELAY_MS = 100
"""Time after which the log says that a transaction is complete."""

log = logging.getLogger("minikafka.transaction")


class IdState:
    """A transactional id, and the actions that wait for their turn to change it."""

    def __init__(
        self, machine: TransactionStateMachine, loop: asyncio.AbstractEventLoop, clock: WallClock
    ) -> None:
        self.machine = machine
        self._loop = loop
        self._clock = clock
        self._begun_s = clock.steady_s()
        """When the current transaction began, by `WallClock.steady_s`."""
        if machine.saved is not None:
            self._begun_s -= max(clock.now_ms() - machine.saved.started_ms, 0) / 1000
        self._waiting: list[Callable[[], None]] = []
        self._timer: asyncio.TimerHandle | None = None

    @property
    def open_ms(self) -> float:
        """For how long the current transaction has been open."""
        return (self._clock.steady_s() - self._begun_s) * 1000

    def written(self, error: ErrorCode) -> None:
        """Report that the next state is replicated, or was not saved."""
        before = self.machine.saved
        self.machine.written(error)
        if self.machine.saved is not before and (
            before is None or before.state is not State.ONGOING
        ):
            self._begun_s = self._clock.steady_s()

    def when_free(self, action: Callable[[], None]) -> None:
        """Call `action` when its turn has come, or after MAX_WAIT_MS."""
        if not self.machine.is_busy:
            action()
            return
        self._waiting.append(action)
        if self._timer is None:
            self._timer = self._loop.call_later(MAX_WAIT_MS / 1000, self.stop_waiting)

    def next_turn(self) -> None:
        """Call the first waiting action, unless a change is in progress; the others wait again."""
        if not self.machine.is_busy:
            for action in self._take_waiting():
                self.when_free(action)

    def stop_waiting(self) -> None:
        """Call all waiting actions."""
        for action in self._take_waiting():
            action()

    def _take_waiting(self) -> list[Callable[[], None]]:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        waiting, self._waiting = self._waiting, []
        return waiting


class TransactionShard(CompactedShard):
    """The transactional ids of one partition."""

    def __init__(
        self,
        partition: Partition,
        replicas: ReplicaManager,
        clock: WallClock,
        loop: asyncio.AbstractEventLoop,
    ) -> None:
        super().__init__(partition, replicas, clock, loop)
        self.ids: dict[str, IdState] = {}
        self.active: dict[str, IdState] = {}
        """The ids that are changing or have an open transaction; see `track`."""
        self._completed: dict[str, TransactionMetadata] = {}
        """The states that `save_completed` writes, unless a newer one has replaced them."""
        self._timer: asyncio.TimerHandle | None = None

    def state_of(self, transactional_id: str) -> IdState:
        """Return a transactional id; an unknown one is not stored until it has a producer."""
        known = self.ids.get(transactional_id)
        return known or self._new_state(transactional_id)

    def track(self, state: IdState) -> None:
        """Update `active` after a change of a transactional id."""
        if state.machine.is_idle:
            self.active.pop(state.machine.transactional_id, None)
        else:
            self.active[state.machine.transactional_id] = state

    def save(
        self, transaction: TransactionMetadata, done: Done, answer: Done | None = None
    ) -> None:
        """Write a state to the log; see `append`."""
        key = records.encode_key(transaction.transactional_id)
        self.append([(key, records.encode_transaction(transaction))], done, answer)

    def save_later(self, complete: TransactionMetadata) -> None:
        """Write the state of a complete transaction soon, unless the next one replaces it first.

        Most producers begin the next transaction at once. If this node fails before it has written
        the state, the next coordinator writes the markers again. Readers see no difference, but the
        producer has to wait for them.
        """
        self._completed[complete.transactional_id] = complete
        if self._timer is None:
            self._timer = self._loop.call_later(SAVE_DELAY_MS / 1000, self.save_completed)

    def save_completed(self) -> None:
        """Write the states of complete transactions now, while this node may still do so."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        completed, self._completed = self._completed, {}
        if self.partition.is_leader and self.partition.leader_epoch == self.leader_epoch:
            for transactional_id, complete in completed.items():
                machine = self.state_of(transactional_id).machine
                if machine.saved is complete and machine.writing is None:
                    self.save(complete, lambda _: None)  # It may be missing; see `save_later`.

    def expire(self, transactional_id: str, before_ms: int) -> list[Write]:
        """Return the tombstone of an id if it has been unused since `before_ms`."""

        def has_expired() -> bool:
            state = self.ids.get(transactional_id)
            return state is not None and state.machine.has_expired(before_ms)

        def written(error: ErrorCode) -> None:
            if not error and has_expired():  # It may be in use again.
                del self.ids[transactional_id]

        if not has_expired():
            return []
        return [Write([(records.encode_key(transactional_id), None)], written)]

    def restore(self, key: bytes, value: bytes, producer_id: int) -> None:
        """Restore a transactional id; may raise ProtocolError."""
        del producer_id  # The records of this topic do not belong to transactions.
        saved = records.decode_transaction(key, value)
        state = self.ids[saved.transactional_id] = self._new_state(saved.transactional_id, saved)
        self.track(state)

    def _new_state(
        self, transactional_id: str, saved: TransactionMetadata | None = None
    ) -> IdState:
        machine = TransactionStateMachine(transactional_id, saved)
        return IdState(machine, self._loop, self._clock)


def log_failure(error: ErrorCode, transaction: TransactionMetadata | None) -> None:
    """Log that a change has failed for which no client waits."""
    if error and transaction is not None:
        name, state = transaction.transactional_id, transaction.state.value
        message = (
            "cannot store the state %s of transactional id %r: %s; no committed record is lost"
        )
        log.warning(message, state, name, error.name)
