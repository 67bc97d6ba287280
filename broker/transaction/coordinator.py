"""The coordinator of the transactional ids that this node is responsible for.

    producer                coordinator, `__transaction_state`    leaders of the partitions
    --------                ----------------------------------    -------------------------
    InitProducerId      ->  Empty, with a new epoch
    AddPartitionsToTxn  ->  Ongoing, with the partitions
    Produce             ------------------------------------->    records
    EndTxn              ->  PrepareCommit: the decision      ->   markers
                        <-  CompleteCommit                   <-   readers see the records

The state machine (`transaction.py`) decides each step. This class finds the transactional id of a
request, writes its new state to the log, lets `MarkerWriter` write the markers, and responds. If
this node fails after the decision, the next coordinator finds PrepareCommit or PrepareAbort in the
log, and writes the markers (`_loaded`).

The response to EndTxn waits until all markers are written, so that a consumer that starts
afterwards sees the records, but for at most MAX_WAIT_MS: a disk may be slow, or a partition may
have no leader. The decision is final by then, and the markers follow.
"""

import asyncio
import logging
from collections.abc import Callable, Collection, Coroutine, Iterator
from functools import partial
from itertools import chain

from ...protocol.errors import ErrorCode
from ...protocol.primitives import NO_EPOCH
from ..coordinator.coordinator import Coordinator
from ..coordinator.node_parts import NodeParts
from ..coordinator.shard import Done
from ..coordinator.table import NO_PRODUCER_ID
from ..log.topic_partition import TopicPartition
from ..replica.partition import Partition
from ..runtime.step_type import Steps
from ..runtime.steps import ENTRIES_PER_STEP, release
from .markers import MarkerWriter
from .shard import IdState, TransactionShard, log_failure
from .transaction import ProducerEpoch, TransactionMetadata, TransactionStateMachine

NO_PRODUCER = ProducerEpoch(NO_PRODUCER_ID, NO_EPOCH)
ENDINGS_PER_STEP = 16
"""The number of transactions that one step of the event loop aborts or completes."""

type Step = Callable[
    [TransactionStateMachine, int, int | None], TransactionMetadata | ErrorCode | None
]
"""Changes a state machine. It gets the time, and a new producer id if an earlier call asked for one
by returning None."""
type Changed = Callable[[ErrorCode, TransactionMetadata | None], None]
"""Gets the new state of a transactional id, or an error."""
type ProducerDone = Callable[[ErrorCode, ProducerEpoch], None]

log = logging.getLogger("minikafka.transaction")


class TransactionCoordinator(Coordinator[TransactionShard]):
    """Coordinates all transactional ids for which this node is responsible."""

    def __init__(self, parts: NodeParts) -> None:
        config = parts.config
        abort_ms = config.transaction_abort_timed_out_transaction_cleanup_interval_ms
        expiration_ms = config.transaction_remove_expired_transaction_cleanup_interval_ms
        regular_work = {self.abort_timed_out: abort_ms, self.remove_expired: expiration_ms}
        super().__init__(parts, regular_work)
        self._expiration_clock = parts.expiration_clock
        self._config = config
        self._take_producer_id = parts.take_producer_id
        self._markers = MarkerWriter(
            config.node_id, parts.image, parts.replicas, parts.clock, parts.brokers, parts.loop
        )
        self._tasks: set[asyncio.Task[None]] = set()

    def init_producer_id(
        self,
        transactional_id: str,
        timeout_ms: int,
        expected: ProducerEpoch | None,
        done: ProducerDone,
    ) -> None:
        """Give a producer its id and epoch, which fences the earlier producer.

        An open transaction is aborted first. `expected` is the id and epoch of a producer that
        continues after an error, None for a new one.
        """
        if not 0 < timeout_ms <= self._config.transaction_max_timeout_ms:
            done(ErrorCode.INVALID_TRANSACTION_TIMEOUT, NO_PRODUCER)
            return

        def initialize(
            machine: TransactionStateMachine, now_ms: int, new_id: int | None
        ) -> TransactionMetadata | ErrorCode | None:
            return machine.initialize(expected, timeout_ms, now_ms, new_id)

        def initialized(error: ErrorCode, transaction: TransactionMetadata | None) -> None:
            if error or transaction is None:
                done(error, NO_PRODUCER)
            elif transaction.is_ending:  # The open transaction is aborted: try again.
                self._change(transactional_id, initialize, initialized)
            else:
                done(error, transaction.producer)

        self._change(transactional_id, initialize, initialized)

    def add_partitions(
        self,
        transactional_id: str,
        producer: ProducerEpoch,
        partitions: Collection[TopicPartition],
        done: Done,
    ) -> None:
        """Add partitions to the producer's transaction, which the first ones begin."""
        self._change(
            transactional_id,
            lambda machine, now_ms, _: machine.add_partitions(producer, partitions, now_ms),
            lambda error, _: done(error),
        )

    def verify(
        self,
        transactional_id: str,
        producer: ProducerEpoch,
        partitions: Collection[TopicPartition],
        done: Callable[[dict[TopicPartition, ErrorCode]], None],
    ) -> None:
        """Like `check`, but a result that would end the transaction is confirmed first."""
        results = self.check(transactional_id, producer, partitions)

        def confirmed(error: ErrorCode) -> None:
            done(dict.fromkeys(partitions, error) if error else results)

        if any(each and not each.retriable for each in results.values()):
            self.confirm(transactional_id, confirmed, ErrorCode.NONE)
        else:
            confirmed(ErrorCode.NONE)

    def check(
        self, transactional_id: str, producer: ProducerEpoch, partitions: Collection[TopicPartition]
    ) -> dict[TopicPartition, ErrorCode]:
        """Check for each partition that it belongs to the producer's open transaction."""
        shard = self._shard_of(transactional_id)
        if isinstance(shard, ErrorCode):
            return dict.fromkeys(partitions, shard)
        machine = shard.state_of(transactional_id).machine
        return {each: machine.verify(producer, each) for each in partitions}

    def end(
        self,
        transactional_id: str,
        producer: ProducerEpoch,
        version: int,
        done: ProducerDone,
        *,
        is_commit: bool,
    ) -> None:
        """Commit or abort a transaction; `done` gets the producer for the next one.

        `version` is that of the protocol.
        """

        def ended(error: ErrorCode, transaction: TransactionMetadata | None) -> None:
            if error or transaction is None:
                done(error, NO_PRODUCER)
            else:
                done(error, transaction.next_producer)

        self._change(
            transactional_id,
            lambda machine, now_ms, new_id: machine.end(
                producer, version, now_ms, new_id, is_commit=is_commit
            ),
            ended,
        )

    def find(self, transactional_id: str) -> TransactionMetadata | ErrorCode | None:
        """Return the state of a transactional id.

        None if it does not exist, an error if it is loading or not led here.
        """
        shard = self._shard_of(transactional_id)
        if isinstance(shard, ErrorCode):
            return shard
        return shard.state_of(transactional_id).machine.saved

    def transactions(self) -> Iterator[TransactionMetadata] | ErrorCode:
        """Return the states of all transactional ids that this node coordinates.

        The error is COORDINATOR_LOAD_IN_PROGRESS.
        """
        shards = self._listed_shards()
        if isinstance(shards, ErrorCode):
            return shards
        states = [*chain.from_iterable(shard.ids.values() for shard in shards)]
        return (state.machine.saved for state in states if state.machine.saved is not None)

    def is_changing(self) -> bool:
        """Whether any change waits for a producer id, for the log, or for its markers."""
        if self._tasks or not self._background.is_idle:
            return True
        active = (state for shard in self._current_shards() for state in shard.active.values())
        return any(state.machine.is_busy for state in active)

    def abort_timed_out(self) -> None:
        """Abort the transactions that have exceeded their timeout, and fence their producers."""
        self._sweep(self._abort_timed_out_in)

    def _abort_timed_out_in(self, shard: TransactionShard) -> Steps[None]:
        for state in list(shard.active.values()):
            if shard.is_resigned or not shard.is_current:
                return
            transaction = state.machine.time_out(state.open_ms, self._clock.now_ms())
            if transaction is not None:
                log.info(
                    "aborting the transaction of transactional id %r: it exceeded its timeout of "
                    "%d ms",
                    transaction.transactional_id,
                    transaction.timeout_ms,
                )
                self._write(shard, state, transaction, log_failure)
            yield 1 if transaction is None else ENTRIES_PER_STEP // ENDINGS_PER_STEP

    def remove_expired(self) -> None:
        """Delete the transactional ids that have not been used for a long time."""
        self._sweep(self._remove_expired_in)

    def _remove_expired_in(self, shard: TransactionShard) -> Steps[None]:
        before_ms = self._expiration_clock.before_ms(self._config.transactional_id_expiration_ms)
        return shard.sweep(shard.ids, partial(shard.expire, before_ms=before_ms))

    def _change(
        self,
        transactional_id: str,
        step: Step,
        done: Changed,
        new_id: int | None = None,
    ) -> None:
        """Change a transactional id when its turn has come, and call `done` with the result."""
        shard = self._shard_of(transactional_id)
        if isinstance(shard, ErrorCode):
            done(shard, None)
            return
        state = shard.state_of(transactional_id)

        def take_turn() -> None:
            if shard.is_resigned:
                done(ErrorCode.NOT_COORDINATOR, None)
                return
            result = step(state.machine, self._clock.now_ms(), new_id)
            match result:
                case TransactionMetadata():
                    self._write(shard, state, result, done)
                case ErrorCode.CONCURRENT_TRANSACTIONS:
                    done(result, None)
                case ErrorCode():  # Without a write, nothing shows that the state is current.
                    saved = state.machine.saved
                    self.confirm(transactional_id, lambda error: done(error, saved), result)
                case None:
                    self._start(self._change_with_new_id(transactional_id, step, done))

        state.when_free(take_turn)

    async def _change_with_new_id(self, transactional_id: str, step: Step, done: Changed) -> None:
        new_id = await self._take_producer_id()
        if isinstance(new_id, ErrorCode):
            done(new_id, None)
        else:
            self._change(transactional_id, step, done, new_id)

    def _start(self, work: Coroutine[None, None, None]) -> None:
        task = self._loop.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    def _write(
        self,
        shard: TransactionShard,
        state: IdState,
        transaction: TransactionMetadata,
        done: Changed,
    ) -> None:
        """Write the next state to the log.

        `done` is called when it is replicated and, at the end of a transaction, the markers too.
        """
        shard.ids[transaction.transactional_id] = state
        shard.track(state)

        def written(error: ErrorCode) -> None:
            state.written(error)
            shard.track(state)
            if not error:
                _log_state(transaction)
            if state.machine.saved is None:
                shard.ids.pop(transaction.transactional_id, None)
            elif not error and transaction.is_ending:
                self._write_markers(shard, state, transaction)
            state.next_turn()

        def answer(error: ErrorCode) -> None:
            if not error and transaction.is_ending:
                state.when_free(partial(done, error, transaction))
            else:
                done(error, transaction)

        shard.save(transaction, written, answer)

    def _write_markers(
        self, shard: TransactionShard, state: IdState, transaction: TransactionMetadata
    ) -> None:
        """Write the markers of an ending transaction; then mark it as complete."""

        def completed() -> None:
            complete = state.machine.complete(self._clock.now_ms())
            if complete is not None and not shard.is_resigned:
                shard.track(state)
                shard.save_later(complete)
                _log_state(complete)
                state.next_turn()

        if not shard.is_resigned:
            self._markers.write(transaction, shard.leader_epoch, completed)

    def _shard_of(self, key: str) -> TransactionShard | ErrorCode:
        return super()._shard_of(key) if key else ErrorCode.INVALID_REQUEST

    def _new_shard(self, partition: Partition) -> TransactionShard:
        return TransactionShard(partition, self._replicas, self._clock, self._loop)

    def _loaded(self, shard: TransactionShard) -> Steps[None]:
        for state in list(shard.active.values()):
            saved = state.machine.saved
            if saved is not None and saved.is_ending:
                self._write_markers(shard, state, saved)
            yield ENTRIES_PER_STEP // ENDINGS_PER_STEP

    def _resigned(self, shard: TransactionShard) -> None:
        shard.save_completed()
        self._markers.cancel(shard.active)
        for state in list(shard.active.values()):
            state.stop_waiting()
        ids, shard.ids = shard.ids, {}
        self._background.start(release(ids))


def _log_state(transaction: TransactionMetadata) -> None:
    """Log the new state of a transactional id, for readers of the node's events."""
    if log.isEnabledFor(logging.DEBUG):
        names = sorted(f"{topic}-{index}" for topic, index in transaction.partitions)
        log.debug(
            "transactional id %r: %s%s, producer %d with epoch %d",
            transaction.transactional_id,
            transaction.state.value,
            f" in {', '.join(names)}" if names else "",
            *transaction.producer,
        )
