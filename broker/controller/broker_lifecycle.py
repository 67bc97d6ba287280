"""Serves brokers on the active controller: requests, fencing, and preferred leaders.

    request of a broker      command                                       response
    RegisterBroker           register_broker; after a restore, first       Registered
                             skip_leader_epochs
    Heartbeat                if needed: change_broker_state,               HeartbeatAnswer
                             upgrade_format
    AlterPartition           alter_partition                               AlteredPartitions
    ReportLogEnds            elect_longest_logs                            Done
    ReportFaults             remove_faulty                                 Done
    ReserveProducerIds       reserve_producer_ids                          ReservedProducerIds
    AutoCreateTopics         create_topic or create_internal_topic,        Done
                             for each that does not exist
    (session expired)        change_broker_state
    (every five minutes)     balance

This module runs `brokers.Liveness` and `leases.Leases`. The sessions begin when this node becomes
the active controller and end when it resigns; other controllers refuse the requests. There is one
timer for the next session that expires, and one for the balance. The end of a lease needs none,
because the heartbeats of this node's own broker make the controller look again.
"""

import asyncio
from collections.abc import Callable, Coroutine
from dataclasses import replace
from functools import partial
from typing import Any

from ...hosting.addresses import format_address
from ...protocol.control import (
    AlterPartition,
    AutoCreateTopics,
    Done,
    Heartbeat,
    Refused,
    RegisterBroker,
    Registered,
    ReportFaults,
    ReportLogEnds,
    ReservedProducerIds,
    ReserveProducerIds,
)
from ...protocol.errors import ErrorCode
from ..coordinator.registry import INTERNAL_TOPICS
from ..metadata.image import BrokerImage, Image
from ..metadata.live_config import LiveConfig
from ..metadata.records import (
    BrokerChanged,
    BrokerRegistered,
    BrokerState,
    BrokerUnregistered,
    TopicDeleted,
)
from ..raft.messages import NO_NODE
from ..raft.records import MetadataRecord
from ..runtime.step_type import Steps
from ..runtime.tasks import guarded, start_task
from .brokers import (
    Liveness,
    StateChange,
    change_broker_state,
    check_broker_epoch,
    leads_partitions,
    register_broker,
)
from .clocks import Clocks
from .command import CommandResult, LongCommand
from .controller import Command, Controller
from .elections import balance, elect_longest_logs
from .faults import remove_faulty
from .features import upgrade_format
from .isr import alter_partition
from .leases import Leases
from .producer_ids import MAX_SKIPPED_IDS, PRODUCER_IDS_PER_BLOCK, reserve_producer_ids
from .restores import skip_leader_epochs
from .topics import NewTopic, create_internal_topic, create_topic

RETRY_S = 0.5
"""Time after which a failed change of a broker's state is requested again."""
HEARTBEAT_WAIT_S = 0.25
"""Maximum time for which the response to a heartbeat waits for the changes that it has caused."""
NAME_WAIT_S = 0.25
"""Maximum time for which an automatic creation waits for the name of a deleted topic. Other
requests of its broker wait behind it, and the client asks again anyway."""


class BrokerLifecycle:
    """Handles the brokers' requests, fencing and preferred elections on the active controller."""

    def __init__(self, controller: Controller, live: LiveConfig, node_id: int) -> None:
        self._controller = controller
        self._live = live
        self._node_id = node_id
        self._liveness: Liveness | None = None
        self._leases = self._new_leases()
        self._predecessor_id = NO_NODE
        """The previous controller, unless its process is known to have ended."""
        self._clocks = Clocks()
        self._fencing_timer: asyncio.TimerHandle | None = None
        self._balancing_timer: asyncio.TimerHandle | None = None
        self._tasks: set[asyncio.Task[None]] = set()
        self._full_brokers: set[int] = set()
        """The brokers whose disks are full, as they have reported to this controller."""
        controller.request_handlers |= {
            RegisterBroker: self._register,
            Heartbeat: self._heartbeat,
            AlterPartition: self._alter_partition,
            ReportLogEnds: self._take_log_ends,
            ReportFaults: self._take_faults,
            ReserveProducerIds: self._reserve_producer_ids,
            AutoCreateTopics: self._create_topics,
        }
        controller.brokers_behind = lambda offset: self._leases.brokers_behind(offset, _now_ms())
        controller.on_activated.append(self.begin)
        controller.on_resigned.append(self.end)
        controller.on_connection_closed.append(self._on_connection_closed)
        controller.listeners.append(self._on_record)
        if controller.is_active:
            self.begin()

    def begin(self) -> None:
        """Start a session for every registered broker: this node is now the active controller."""
        self.end()
        self._liveness = Liveness(self._live.config.broker_session_timeout_ms)
        image = self._controller.image
        offset = self._controller.committed_offset - 1
        self._leases = self._new_leases()
        self._leases.note_brokers(offset, _now_ms())
        ended, former_id = self._controller.ended_voters, image.former_controller_id
        self._predecessor_id = NO_NODE if former_id in (self._node_id, *ended) else former_id
        for broker_id, broker in sorted(image.brokers.items()):
            is_lost = broker_id in (self._predecessor_id, *ended)
            self._open_session(self._liveness, broker, offset, is_lost=is_lost)
        self._schedule_fencing()
        self._schedule_balancing()

    def _new_leases(self) -> Leases:
        voters = self._controller.voters.keys() or {self._node_id}
        timeout_ms = self._live.config.broker_session_timeout_ms
        return Leases(self._controller.image, self._node_id, voters, timeout_ms)

    def end(self) -> None:
        """Stop: this node is no longer the active controller, or shuts down."""
        self._liveness = None
        self._full_brokers.clear()
        for timer in (self._fencing_timer, self._balancing_timer):
            if timer is not None:
                timer.cancel()
        self._fencing_timer = self._balancing_timer = None

    async def _register(self, request: RegisterBroker, connection: Any) -> Any:
        # This process has locked the data directory, so no other process of this broker is running.
        is_own = request.broker_id == self._node_id and connection is None

        def command(image: Image) -> Steps[CommandResult]:
            if not is_own and (refused := self._refuse_registration(request)) is not None:
                return refused
            config, offset = self._live.config, self._controller.end_offset
            state = BrokerState.UNFENCED if is_own else BrokerState.FENCED
            return (yield from register_broker(image, config, request, offset, state))

        if request.restored_epoch:
            skip = partial(skip_leader_epochs, first_epoch=request.restored_epoch)
            if refused := await self._execute(skip, lambda _: None):
                return refused
        return await self._execute(command, Registered)

    def _refuse_registration(self, request: RegisterBroker) -> CommandResult | None:
        if self._liveness is None:
            return CommandResult([], ErrorCode.NOT_CONTROLLER)
        broker_id = request.broker_id
        error_code = self._liveness.check_registration(
            broker_id, request.incarnation, request.previous_epoch, _now_ms()
        )
        if not error_code:
            return None
        known = self._controller.image.brokers.get(broker_id)
        where = f" at {format_address(known.host, known.port)}" if known is not None else ""
        message = (
            f"broker id {broker_id} is registered by another process{where}, which is running or "
            "has just stopped"
        )
        return CommandResult([], error_code, message)

    async def _heartbeat(self, request: Heartbeat, connection: Any) -> Any:
        liveness = self._liveness
        if liveness is None:
            return _refusal(ErrorCode.NOT_CONTROLLER)
        error_code, changes = liveness.heartbeat(
            request, connection, leads=self._leads_any(request), now_ms=_now_ms()
        )
        if error_code:
            return _refusal(error_code)
        self._schedule_fencing()
        self._leases.note_applied(request.broker_id, request.metadata_offset, _now_ms())
        self._controller.note_heartbeat()
        self._controller.replica_limits.by_broker[request.broker_id] = request.max_replicas
        cluster_time_ms = self._compare_clock(request)
        # The broker sends no heartbeat while it waits, so a slow commit would use up its session.
        committing = self._start_task(self._commit_heartbeat(changes), "a heartbeat")
        await asyncio.wait([committing], timeout=HEARTBEAT_WAIT_S)
        # Meanwhile the broker may have registered again, or another controller may have taken over.
        # The response renews a lease, which a replaced controller must not do.
        if liveness is not self._liveness or not self._controller.quorum.is_confirmed:
            return _refusal(ErrorCode.NOT_CONTROLLER)
        error_code = check_broker_epoch(self._controller.image, request.broker_id, request.epoch)
        if error_code:
            return _refusal(error_code)
        response = liveness.heartbeat_response(request, leads=self._leads_any(request))
        return replace(response, cluster_time_ms=cluster_time_ms)

    async def _commit_heartbeat(self, changes: list[StateChange]) -> None:
        for change in changes:
            await self._commit_change(change)
        await self._execute_if_needed(partial(upgrade_format, voter_ids=self._controller.voters))

    def _compare_clock(self, beat: Heartbeat) -> int | None:
        """Note the clock of a broker, and return `HeartbeatAnswer.cluster_time_ms`."""
        image, now_ms = self._controller.image, _now_ms()
        self._clocks.note(beat.broker_id, beat.time_ms, now_ms)
        if beat.time_ms is None:
            return None
        members = {*self._controller.voters, *filter(image.is_alive, image.brokers)}
        return self._clocks.agreed_time_ms(len(members), now_ms)

    async def _execute_if_needed(self, command: Command) -> None:
        """Execute a command, but do not wait behind other commands if it would change nothing."""
        if command(self._controller.image).records:
            await self._controller.submit_own(command)

    async def _take_log_ends(self, request: ReportLogEnds, connection: Any) -> Any:
        del connection
        log_ends = self._controller.log_ends
        error_code = check_broker_epoch(
            self._controller.image, request.broker_id, request.broker_epoch
        )
        if error_code:
            return _refusal(error_code)
        log_ends.add(request)
        return await self._execute(
            lambda image: elect_longest_logs(
                image, self._live.config, request.log_ends, log_ends, has_waited=request.has_waited
            ),
            lambda _: self._done(),
        )

    async def _take_faults(self, request: ReportFaults, connection: Any) -> Any:
        del connection
        broker_id, full = request.broker_id, self._full_brokers
        error_code = check_broker_epoch(self._controller.image, broker_id, request.broker_epoch)
        if error_code:
            return _refusal(error_code)
        (full.add if request.is_full else full.discard)(broker_id)
        return await self._execute(
            lambda image: remove_faulty(image, self._live.config, request, full),
            lambda _: self._done(),
        )

    async def _alter_partition(self, request: AlterPartition, connection: Any) -> Any:
        del connection
        return await self._execute(
            lambda image: alter_partition(image, self._live.config, request), lambda value: value
        )

    async def _reserve_producer_ids(self, request: ReserveProducerIds, connection: Any) -> Any:
        del connection
        broker_id, epoch = request.broker_id, request.broker_epoch

        def command(image: Image) -> CommandResult:
            error_code = check_broker_epoch(image, broker_id, epoch)
            if error_code:
                return CommandResult([], error_code)
            skipped = self._controller.random.randrange(MAX_SKIPPED_IDS)
            return reserve_producer_ids(image, broker_id, skipped)

        result = await self._controller.submit(command)
        return _response(result, lambda first: ReservedProducerIds(first, PRODUCER_IDS_PER_BLOCK))

    async def _create_topics(self, request: AutoCreateTopics, connection: Any) -> Any:
        del connection
        if not request.names and not self._controller.quorum.is_confirmed:
            return _refusal(ErrorCode.NOT_CONTROLLER)  # A successor may have committed more.
        refused: list[Refused] = []
        for name in request.names:
            response = await self._create_topic(name)
            refused += [response] if isinstance(response, Refused) else []
        return refused[0] if refused else self._done()

    async def _create_topic(self, name: str) -> Any:
        """Create a missing topic with the default options, or with those of its coordinator."""

        def command(image: Image) -> CommandResult:
            config, random = self._live.config, self._controller.random
            if name in image.topics:
                return CommandResult([])
            if name in INTERNAL_TOPICS:
                return create_internal_topic(image, config, name, random)
            return create_topic(image, config, NewTopic(name), random)

        result = await self._controller.submit(command, NAME_WAIT_S)
        return _response(result, lambda _: self._done())

    async def _execute(self, command: Command | LongCommand, response: Callable[[Any], Any]) -> Any:
        """Execute a command for a broker's background task, and return `_response`."""
        return _response(await self._controller.submit_own(command), response)

    def _done(self) -> Done:
        return Done(self._controller.committed_offset)

    def _leads_any(self, beat: Heartbeat) -> bool:
        """Return whether a broker that wants to leave still leads a partition."""
        return beat.wants_to_leave and leads_partitions(self._controller.image, beat.broker_id)

    def _on_record(self, record: MetadataRecord, offset: int) -> None:
        """Update the brokers' sessions after a metadata record was committed."""
        if isinstance(record, TopicDeleted):
            self._controller.log_ends.forget(record.topic_id)
        if self._liveness is None:
            return
        match record:
            case BrokerRegistered():
                self._full_brokers.discard(record.broker_id)
                broker = self._controller.image.brokers.get(record.broker_id)
                if broker is not None and broker.epoch == record.epoch:
                    self._open_session(self._liveness, broker, offset)
            case BrokerChanged():
                self._liveness.change_committed(
                    StateChange(record.broker_id, record.epoch, record.standing), offset
                )
            case BrokerUnregistered():
                self._liveness.forget(record.broker_id)
            case _:
                return
        self._leases.note_brokers(offset, _now_ms())
        self._schedule_fencing()

    def _open_session(
        self, liveness: Liveness, broker: BrokerImage, offset: int, *, is_lost: bool = False
    ) -> None:
        is_alone = broker.broker_id == self._node_id and not self._live.config.is_clustered
        liveness.open_session(broker, offset, _now_ms(), never_expires=is_alone, is_lost=is_lost)

    def _on_connection_closed(self, connection: Any) -> None:
        if self._liveness is not None:
            self._liveness.connection_closed(connection, _now_ms())
            self._schedule_fencing()

    def _schedule_fencing(self) -> None:
        """Set a timer for the time at which the next broker's session expires."""
        if self._fencing_timer is not None:
            self._fencing_timer.cancel()
            self._fencing_timer = None
        deadline_ms = None if self._liveness is None else self._liveness.deadline_ms()
        if deadline_ms is not None:
            loop = asyncio.get_running_loop()
            self._fencing_timer = loop.call_at(
                deadline_ms / 1000, guarded(self._fence_expired, "fencing brokers")
            )

    def _fence_expired(self) -> None:
        if self._liveness is None:
            return
        if self._controller.quorum.has_heard_from(self._predecessor_id):
            self._liveness.note_sign_of_life(self._predecessor_id)
        # Timers may fire slightly early; sessions that have not expired yet are then kept.
        for change in self._liveness.tick(_now_ms()):
            self._start_task(self._commit_change(change), f"fencing broker {change.broker_id}")
        self._schedule_fencing()

    async def _commit_change(self, change: StateChange) -> None:
        """Commit a change of a broker's state, or report to `Liveness` that it failed."""
        liveness = self._liveness
        result = await self._controller.submit_own(
            lambda image: change_broker_state(
                image,
                self._live.config,
                change.broker_id,
                change.epoch,
                change.state,
                change.reason,
            )
        )
        if liveness is not None and result.error_code:
            await asyncio.sleep(RETRY_S)
            liveness.change_failed(change)
            self._schedule_fencing()

    def _schedule_balancing(self) -> None:
        delay_s = self._live.config.leader_imbalance_check_interval_seconds
        self._balancing_timer = asyncio.get_running_loop().call_later(
            delay_s, guarded(self._run_balancing, "electing preferred leaders")
        )

    def _run_balancing(self) -> None:
        if self._live.config.auto_leader_rebalance_enable:
            self._start_task(self._balance_leaders(), "electing preferred leaders")
        self._schedule_balancing()

    async def _balance_leaders(self) -> None:
        log_ends, full = self._controller.log_ends, self._full_brokers
        await self._controller.submit_own(
            lambda image: balance(image, self._live.config, log_ends, full)
        )

    def _start_task(self, work: Coroutine[Any, Any, None], purpose: str) -> asyncio.Task[None]:
        task = start_task(work, purpose)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task


def _response(result: CommandResult, response: Callable[[Any], Any]) -> Any:
    """Return `response` of the result's value, or Refused after an error."""
    if result.error_code:
        return _refusal(result.error_code, result.message)
    return response(result.value)


def _now_ms() -> int:
    return int(asyncio.get_running_loop().time() * 1000)


def _refusal(error_code: ErrorCode, message: str | None = None) -> Refused:
    return Refused(error_code.name, message or error_code.message)
