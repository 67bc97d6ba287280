"""Brokers: their sessions with the active controller, and the commands that change them. PURE.

    fenced      registered, but leads no partition and is in no ISR
    unfenced    in service: its heartbeats show that it has applied the metadata that fenced it
    leaving     wants to stop: other brokers take over its partitions, then it may go

    from                 by                                                     to
    (nothing)            a registration is committed                            fenced
    fenced               a heartbeat: caught up, and does not want to leave     unfenced
    unfenced             a heartbeat that wants to leave                        leaving
    unfenced, leaving    no heartbeat for 6 s (`broker.session.timeout.ms`)     fenced
                         no heartbeat for 1 s after its connection closed       fenced
                         silent for 1 s after it was the controller             fenced
                         no heartbeat for 1 s after it refused a connection     fenced
    leaving              a heartbeat, and it leads nothing: it may go           fenced
    any                  another incarnation of it is registered                fenced

`Liveness` is a state machine (see docs/architecture.md) with one effect: `StateChange`, a change
to be committed. The state of a broker is part of the metadata and changes when the record is
committed, on every node. The sessions exist only in the active controller. A new controller does
not know the times of earlier heartbeats, so it gives every broker a full session. Two kinds get the
short session of a broker whose connection closed:

- A voter that has refused a connection during the election. Its process has ended. With a full
  session from each new controller, it might never be fenced while controllers keep changing.
- The previous controller, which has probably died. If it fetches the metadata log, it is only slow,
  and its session gets the full length. That does not hold after a refusal: a new process is
  fetching then. After a reboot that the others have missed, its registration ends the session.

Invariants:

- A broker is identified by its *epoch*, the end of the metadata log when it registered. Heartbeats
  of an older epoch change nothing.
- While a broker sends heartbeats, no other process can register with its id, unless the broker has
  left and may stop. The new process must wait until the session expires. A session without any
  heartbeat since this controller became active delays it for two seconds only, in which a running
  broker would have found its new controller.
- A process that names the epoch of the registered one does not wait. Only the marker of a clean
  shutdown has this epoch, so the registered process has ended. A copy of the data directory has the
  same marker, but the first process that uses it gets a new epoch.
"""

from collections.abc import Callable
from dataclasses import field, replace
from functools import partial
from typing import Any

from ...protocol.control import Heartbeat, HeartbeatAnswer, RegisterBroker
from ...protocol.errors import ErrorCode
from ...protocol.lazy_dataclass import dataclass
from ..config.broker import BrokerConfig
from ..metadata.image import BrokerImage, Image, PartitionImage
from ..metadata.records import BrokerChanged, BrokerRegistered, BrokerState, BrokerUnregistered
from ..raft.messages import NO_NODE
from ..raft.records import MetadataRecord
from ..runtime.step_type import Steps
from .command import PARTITION_WORK, CommandResult
from .partitions import (
    PartitionRules,
    change_records,
    rules_of,
    update_partition,
)

CLOSED_SESSION_MS = 1000
"""Time until a broker is fenced after the connection of its heartbeats has closed.

If the process is still running, it has reconnected and sent a heartbeat by then.
"""
UNHEARD_SESSION_MS = 2000
"""Time for which a session without any heartbeat prevents the registration of another process."""
NEVER_MS = 1 << 62


@dataclass(frozen=True, slots=True)
class StateChange:
    """A change of a broker's state (fenced, unfenced, leaving), to be committed.

    `epoch` is that of the broker's registration.
    """

    broker_id: int
    epoch: int
    state: BrokerState
    reason: str = field(default="", compare=False)
    """The reason for the log, such as "has not sent a heartbeat for 6.0 s"."""


@dataclass(slots=True)
class _Session:
    incarnation: str
    epoch: int
    state: BrokerState
    until_ms: int
    reserved_until_ms: int
    """No other process can register with this broker id before this time."""
    heard_ms: int
    """The time of the last heartbeat, or of the start of the session."""
    connection: Any = None
    """The connection over which the broker's last heartbeat came."""
    pending: BrokerState | None = None
    """The new state that is being committed, or None."""
    fenced_at: int = 0
    """The metadata offset that a fenced broker must have applied before it is unfenced.

    Otherwise it would lead partitions again that have another leader by now.
    """


class Liveness:
    """The sessions of all registered brokers, kept alive by heartbeats."""

    def __init__(self, session_timeout_ms: int) -> None:
        self._session_timeout_ms = session_timeout_ms
        self._sessions: dict[int, _Session] = {}

    def state(self, broker_id: int) -> BrokerState:
        """Return whether a registered broker is fenced, unfenced or leaving."""
        return self._sessions[broker_id].state

    def open_session(
        self,
        broker: BrokerImage,
        offset: int,
        now_ms: int,
        *,
        never_expires: bool = False,
        is_lost: bool = False,
    ) -> None:
        """Start a session after a registration, or when this controller becomes active.

        `offset` is that of the latest record in the metadata.

        `never_expires` is for a node that was started alone, which sends no heartbeats. `is_lost`
        makes the session short.
        """
        timeout_ms = CLOSED_SESSION_MS if is_lost else self._session_timeout_ms
        self._sessions[broker.broker_id] = _Session(
            broker.incarnation,
            broker.epoch,
            broker.state,
            NEVER_MS if never_expires else now_ms + timeout_ms,
            NEVER_MS if never_expires else now_ms + min(timeout_ms, UNHEARD_SESSION_MS),
            heard_ms=now_ms,
            fenced_at=offset,
        )

    def note_sign_of_life(self, broker_id: int) -> None:
        """Give a session its full length, because the broker's process is known to run."""
        if (session := self._sessions.get(broker_id)) is not None and session.connection is None:
            session.until_ms = max(session.until_ms, session.heard_ms + self._session_timeout_ms)

    def forget(self, broker_id: int) -> None:
        """Remove the session of a broker that was unregistered."""
        self._sessions.pop(broker_id, None)

    def check_registration(
        self, broker_id: int, incarnation: str, previous_epoch: int | None, now_ms: int
    ) -> ErrorCode:
        """Return NONE if this process may register with the broker id, otherwise an error code.

        `incarnation` identifies the process. `previous_epoch` is that of the last process with the
        same data directory, if it stopped cleanly.
        """
        session = self._sessions.get(broker_id)
        if session is None or session.incarnation == incarnation:
            return ErrorCode.NONE
        if session.epoch == previous_epoch or session.reserved_until_ms <= now_ms:
            return ErrorCode.NONE
        return ErrorCode.DUPLICATE_BROKER_REGISTRATION

    def change_committed(self, change: StateChange, offset: int) -> None:
        """Update the broker's state after a change was committed at this metadata offset."""
        session = self._sessions.get(change.broker_id)
        if session is not None and session.epoch == change.epoch:
            session.state, session.pending = change.state, None
            if change.state is BrokerState.FENCED:
                session.fenced_at = offset

    def change_failed(self, change: StateChange) -> None:
        """Note that a change could not be committed; it is requested again if still necessary."""
        session = self._sessions.get(change.broker_id)
        if session is not None and session.epoch == change.epoch:
            session.pending = None

    def heartbeat(
        self, beat: Heartbeat, connection: Any, *, leads: bool, now_ms: int
    ) -> tuple[ErrorCode, list[StateChange]]:
        """Extend a broker's session; return the changes of its state that must be committed.

        `leads`: whether the broker leads a partition according to the metadata. The heartbeat's
        `metadata_offset` is the last one that the broker has applied.
        """
        session = self._sessions.get(beat.broker_id)
        if session is None:
            return ErrorCode.BROKER_ID_NOT_REGISTERED, []
        if session.epoch != beat.epoch:
            return ErrorCode.STALE_BROKER_EPOCH, []
        session.until_ms = session.reserved_until_ms = now_ms + self._session_timeout_ms
        session.connection, session.heard_ms = connection, now_ms
        state = _next_state(session, beat, leads=leads)
        reason = "has handed over its partitions" if state is BrokerState.FENCED else ""
        changes = self._request_change(beat.broker_id, state, reason)
        return ErrorCode.NONE, changes

    def heartbeat_response(self, beat: Heartbeat, *, leads: bool) -> HeartbeatAnswer:
        """Return the response to a heartbeat that was accepted.

        From then on, the id of a broker that may stop is free for another process.
        """
        session = self._sessions[beat.broker_id]
        is_fenced = session.state is BrokerState.FENCED
        may_stop = is_fenced and beat.wants_to_leave and not leads and session.pending is None
        if may_stop:
            session.reserved_until_ms = 0
        return HeartbeatAnswer(is_fenced, may_stop)

    def connection_closed(self, connection: Any, now_ms: int) -> None:
        """Shorten the sessions whose last heartbeat came over this connection."""
        for session in self._sessions.values():
            if session.connection is connection:
                session.until_ms = min(session.until_ms, now_ms + CLOSED_SESSION_MS)
                session.reserved_until_ms = min(session.reserved_until_ms, session.until_ms)

    def deadline_ms(self) -> int | None:
        """Return when `tick` must be called next; None if no session can expire."""
        deadlines = (each.until_ms for each in self._sessions.values() if _can_expire(each))
        return min(deadlines, default=None)

    def tick(self, now_ms: int) -> list[StateChange]:
        """Return the changes that fence the brokers whose sessions have expired."""
        expired = [
            broker_id
            for broker_id, session in sorted(self._sessions.items())
            if _can_expire(session) and session.until_ms <= now_ms
        ]
        changes: list[StateChange] = []
        for broker_id in expired:
            silent_s = (now_ms - self._sessions[broker_id].heard_ms) / 1000
            reason = f"has not sent a heartbeat for {silent_s:.1f} s"
            changes += self._request_change(broker_id, BrokerState.FENCED, reason)
        return changes

    def _request_change(self, broker_id: int, state: BrokerState, reason: str) -> list[StateChange]:
        """Return the change of a broker's state, to be committed.

        The list is empty if the broker already has this state, or another change is pending.
        """
        session = self._sessions[broker_id]
        if session.pending is not None or session.state is state:
            return []
        session.pending = state
        return [StateChange(broker_id, session.epoch, state, reason)]


type PartitionUpdate = Callable[[PartitionImage, PartitionRules], PartitionImage]


def register_broker(
    image: Image,
    config: BrokerConfig,
    registration: RegisterBroker,
    epoch: int,
    state: BrokerState,
) -> Steps[CommandResult]:
    """Register a broker that starts; `value` of the result is the broker's epoch.

    `epoch` must be the end of the metadata log. A process that registers again because the response
    was lost gets its old epoch.
    """
    broker_id = registration.broker_id
    known = image.brokers.get(broker_id)
    if known is not None and registration.incarnation == known.incarnation != "":
        return CommandResult([], value=known.epoch)

    is_replaced = known is not None and known.has_other_disk(registration.directory_id)
    # If another process has registered since the clean shutdown, this directory is an old copy.
    # Not `!=`: a stored marker may have the end of the metadata log, which is after its epoch.
    previous = registration.previous_epoch
    is_outdated = known is not None and previous is not None and previous < known.epoch
    is_lossless = registration.is_lossless and not is_replaced and not is_outdated
    is_unfenced = state is BrokerState.UNFENCED

    def left(before: PartitionImage, rules: PartitionRules) -> PartitionImage:
        if is_unfenced and before.replicas == before.isr == (broker_id,):
            return before if is_lossless else _with_new_leader_epoch(before)
        rules = replace(rules, unclean_broker=NO_NODE if is_lossless else broker_id)
        return _without_broker(broker_id, before, rules, is_replaced=is_replaced)

    def returned(before: PartitionImage, rules: PartitionRules) -> PartitionImage:
        crashed = rules.crashed - {broker_id} | (
            {broker_id} if registration.has_crashed else set[int]()
        )
        return _with_broker(broker_id, before, replace(rules, crashed=crashed))

    # Two records: in a single one, an unclean election of this broker would look like a clean one.
    updates = (left, returned) if is_unfenced else (left,)
    record = BrokerRegistered(
        broker_id=broker_id,
        epoch=epoch,
        incarnation=registration.incarnation,
        host=registration.host,
        port=registration.port,
        standing=state,
        features=dict(registration.features) or None,
        listeners={name: (host, port) for name, host, port in registration.listeners} or None,
        directory_id=registration.directory_id or None,
        has_crashed=registration.has_crashed or None,
    )
    changes = yield from _partition_records(image, config, broker_id, *updates)
    return CommandResult([record, *changes], value=epoch, is_divisible=True)


def change_broker_state(
    image: Image,
    config: BrokerConfig,
    broker_id: int,
    epoch: int,
    state: BrokerState,
    reason: str = "",
) -> Steps[CommandResult]:
    """Fence or unfence a broker, or let it hand over its partitions before it stops.

    `reason` is for the log, as in StateChange.
    """
    error_code = check_broker_epoch(image, broker_id, epoch)
    if error_code:
        return CommandResult([], error_code)
    if image.brokers[broker_id].state is state:
        return CommandResult([])

    def updated(before: PartitionImage, rules: PartitionRules) -> PartitionImage:
        if state is BrokerState.UNFENCED:
            return _with_broker(broker_id, before, rules)
        return _without_broker(broker_id, before, rules)

    record = BrokerChanged(broker_id=broker_id, epoch=epoch, standing=state, reason=reason or None)
    changes = yield from _partition_records(image, config, broker_id, updated)
    return CommandResult([record, *changes], is_divisible=True)


def unregister_broker(image: Image, config: BrokerConfig, broker_id: int) -> Steps[CommandResult]:
    """Remove a broker from the metadata for good (KIP-746)."""
    if broker_id not in image.brokers:
        message = f"broker {broker_id} is not registered"
        return CommandResult([], ErrorCode.BROKER_ID_NOT_REGISTERED, message)
    if broker_id == config.node_id and not config.is_clustered:
        message = f"broker {broker_id} is the only node of its cluster and cannot be unregistered"
        return CommandResult([], ErrorCode.INVALID_REQUEST, message)
    record = BrokerUnregistered(broker_id=broker_id)
    changes = yield from _partition_records(
        image, config, broker_id, partial(_without_broker, broker_id)
    )
    return CommandResult([record, *changes], is_divisible=True)


def check_broker_epoch(image: Image, broker_id: int, epoch: int) -> ErrorCode:
    """Return NONE if this is the current epoch of a registered broker, otherwise an error code."""
    broker = image.brokers.get(broker_id)
    if broker is None:
        return ErrorCode.BROKER_ID_NOT_REGISTERED
    return ErrorCode.NONE if broker.epoch == epoch else ErrorCode.STALE_BROKER_EPOCH


def leads_partitions(image: Image, broker_id: int) -> bool:
    """Return whether a broker leads any partition."""
    partitions = (each for topic in image.topics.values() for each in topic.partitions.values())
    return any(each.leader == broker_id for each in partitions)


def _can_expire(session: _Session) -> bool:
    """Return whether a timeout of this session would fence the broker."""
    is_awaited = session.until_ms < NEVER_MS and session.pending is None
    return is_awaited and session.state is not BrokerState.FENCED


def _next_state(session: _Session, beat: Heartbeat, *, leads: bool) -> BrokerState:
    """Return the state that a broker should have after this heartbeat."""
    match session.state:
        case BrokerState.FENCED:
            is_caught_up = beat.metadata_offset >= session.fenced_at
            goes_on = is_caught_up and not beat.wants_to_leave
            return BrokerState.UNFENCED if goes_on else BrokerState.FENCED
        case BrokerState.UNFENCED:
            return BrokerState.LEAVING if beat.wants_to_leave else BrokerState.UNFENCED
        case BrokerState.LEAVING:
            return BrokerState.LEAVING if leads else BrokerState.FENCED


def _partition_records(
    image: Image, config: BrokerConfig, broker_id: int, *updates: PartitionUpdate
) -> Steps[list[MetadataRecord]]:
    """Return the records of the changes that `updates` make to the partitions on this broker."""
    records: list[MetadataRecord] = []
    for _, topic in sorted(image.topics.items()):
        yield 1
        held = [each for _, each in sorted(topic.partitions.items()) if broker_id in each.replicas]
        if held:
            rules = rules_of(image, config, topic)
            for partition in held:
                yield PARTITION_WORK
                for update in updates:
                    before, partition = partition, update(partition, rules)
                    records += change_records(topic, before, partition)
    return records


def _without_broker(
    broker_id: int, before: PartitionImage, rules: PartitionRules, *, is_replaced: bool = False
) -> PartitionImage:
    """Return the partition after this broker was removed from the ISR and cannot lead any more."""

    def may_lead(other: int) -> bool:
        return other != broker_id and rules.may_lead(other)

    wanted = replace(before, isr=tuple(each for each in before.isr if each != broker_id))
    if is_replaced:
        wanted = replace(wanted, replaced=(*before.replaced, broker_id))
    return update_partition(before, wanted, replace(rules, may_lead=may_lead))


def _with_broker(broker_id: int, before: PartitionImage, rules: PartitionRules) -> PartitionImage:
    """Return the partition after this broker became able to lead.

    Only a partition without a leader changes.
    """

    def may_lead(other: int) -> bool:
        return other == broker_id or rules.may_lead(other)

    if before.leader != NO_NODE:
        return before
    return update_partition(before, before, replace(rules, may_lead=may_lead))


def _with_new_leader_epoch(before: PartitionImage) -> PartitionImage:
    """Return the partition with the same leader, but a new leader epoch."""
    return replace(
        before, leader_epoch=before.leader_epoch + 1, partition_epoch=before.partition_epoch + 1
    )
