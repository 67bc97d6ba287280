"""The fault `redeliver`: a consumer group receives records again, as after a crash before a commit.

    stage      begins when                              the node
    dropped    a member's commit first covers records   acknowledges commits without storing them,
                                                        and starts a rebalance
    rewound    the members have their partitions back,  stores commits again
               and one asks for the committed offsets
    repeated   the commits reach the dropped ones       counts the fault as fired

No request fails, because many programs end at a failed commit. That is why the members are not
expelled, except those of Kafka Streams. A rebalance alone is not enough: cooperative members, and
kafka-python, keep their positions in partitions that stay with them. So all members get no
partitions for one generation. kafka-python skips an assignment that arrives between two polls, so
the node repeats this if necessary. It gives up on a program that seeks to positions of its own.

A consumer group (KIP-848) needs no such generation: the coordinator revokes all partitions, and
stores the commits of each member that has the new epoch. For share groups see `share_redelivery`.

A partition without a committed offset would continue at `auto.offset.reset`, which may be its end.
So the node commits the offset at which the group began: the lowest that the members' client ids
have fetched. Only the partition's leader knows it, which may be another node. Other readers may
have the same client id, so a connection does not count if it fetched its lowest offset before the
new group first asked for its committed offsets.

Each group is redelivered once. A group that is deleted, restored or loaded by another coordinator
counts as a new one. Commits without a member are stored, since no response makes such a consumer go
back. So are those of transactions, since a crash never separates them from their records.
"""

import asyncio
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import dataclass, field
from http.client import HTTPException
from typing import Any, Final
from weakref import WeakKeyDictionary

from ...broker.group.classic.group import ClassicGroup
from ...broker.group.consumer.group import ConsumerGroup
from ...broker.group.kind import AnyGroup, Identity, MemberDescription
from ...broker.group.offsets import Change, CommittedOffset
from ...broker.group.shard import GroupState
from ...broker.handlers.shared.topics import find_topic
from ...broker.log.topic_partition import TopicPartition
from ...broker.metadata.image import TopicImage
from ...broker.requests.context import Context
from ...broker.requests.error_response import error_response
from ...broker.requests.exchange import Session
from ...client.delay.steps import PREFIX as DELAY_PREFIX
from ...protocol.api.fetch import FetchRequest
from ...protocol.api.offset_commit import OffsetCommitRequest, OffsetCommitResponse
from ...protocol.api.offset_fetch import OffsetFetchRequest
from ...protocol.api.sync_group import SyncGroupRequest
from ...protocol.consumer_protocol import (
    ConsumerProtocolAssignment,
    ConsumerProtocolSubscription,
    decode_versioned,
    encode_versioned,
)
from ...protocol.errors import ErrorCode, Refusal
from ...protocol.primitives import NO_EPOCH, ProtocolError
from ..faults import Stage
from ..json_client import JsonClient
from ..json_server import BadInput
from .fault import Fault
from .group_faults import rebalance
from .node import TestedNode
from .port import NodeWithPort
from .request_faults import Request, RequestFault
from .share_redelivery import ShareRedelivery

type Offsets = dict[TopicPartition, int]
type Row = tuple[int, float, str, str, int]
"""A connection's lowest fetch in a partition: offset, time, client id, topic id (hex) and index."""

PEER_TIMEOUT_S: Final = 5.0
"""A commit waits no longer for a paused node."""
PATIENCE_HEARTBEATS: Final = 3
"""A member that has sent so many without asking for the committed offsets has not gone back."""
MAX_ATTEMPTS: Final = 10
STREAMS: Final = "stream"
"""The assignor of Kafka Streams. It fails at an assignment without its own data."""
NO_PARTITIONS: Final = encode_versioned(ConsumerProtocolAssignment(assigned_partitions=[]), 0)


@dataclass(kw_only=True, eq=False)
class Watcher(RequestFault):
    """Shows the requests of an API to `watch`, which returns whether it answers the request."""

    is_last = True
    watch: Callable[[Request], bool | None]

    def apply(self, request: Request) -> bool:
        """Call `watch`."""
        return bool(self.watch(request))


@dataclass(slots=True)
class Crash:
    """The redelivery of one group."""

    lost: Offsets
    """The dropped commits that held progress, until the group has made them again."""
    attempt: int = 1
    is_emptied: bool = False
    """Whether there was a generation without partitions."""
    generation: int | None = None
    """The generation or epoch in which the members get their partitions back."""
    heartbeats: int = 0
    """How many the members have sent since then."""
    is_rewound: bool = False


@dataclass(kw_only=True, eq=False)
class RedeliverFault(Fault):
    """A group, or every group, receives records a second time."""

    name = "redeliver"
    is_exclusive = False
    group: str | None = None
    peers: dict[str, str] = field(default_factory=dict[str, str])
    """The URLs of the other nodes' test ports, by node id."""

    def __post_init__(self) -> None:
        if self.group is not None and (type(self.group) is not str or not self.group):
            raise BadInput(f"group must be the name of a consumer group, not {self.group!r}")
        self.fetched: dict[tuple[int, str, int], Row] = {}
        """The lowest fetches from this node, by session, topic id (hex) and partition."""
        self._sessions: dict[int, Session] = {}
        """Keeps the sessions alive, so that their ids stay unique."""
        self._began_s: dict[str, float | None] = {}
        """When each new group first asked for its offsets; None from its first join until then."""
        self._crashes = WeakKeyDictionary[AnyGroup, Crash]()
        self._stages: dict[str, Stage] = {}

    def start(self, node: TestedNode) -> None:
        """Watch the requests of consumers."""
        self._shares = ShareRedelivery(node, self._reach)
        self._watchers = [
            Watcher(api="ShareFetch", watch=self._share_request),
            Watcher(api="ShareAcknowledge", watch=self._share_request),
            Watcher(api="Fetch", watch=self._fetch),
            Watcher(api="OffsetCommit", watch=self._commit),
            Watcher(api="JoinGroup", watch=self._join),
            Watcher(api="ConsumerGroupHeartbeat", watch=self._join),
            Watcher(api="SyncGroup", watch=self._sync),
            Watcher(api="Heartbeat", watch=self._heartbeat),
            Watcher(api="OffsetFetch", watch=self._offset_fetch),
            Watcher(api="TxnOffsetCommit", watch=self._transactional_commit),
        ]
        for watcher in self._watchers:
            watcher.start(node)

    def end(self, node: TestedNode) -> None:
        """Store all further commits."""
        for watcher in self._watchers:
            watcher.end(node)

    def describe(self) -> dict[str, Any]:
        """Return the fault as JSON, with the latest stage that each group has reached."""
        return {**super().describe(), "groups": self._stages}

    def _covers(self, group_id: str) -> bool:
        """Without a name, leave out the groups that forward delayed jobs: they call no handler."""
        if self.group is None:
            return not group_id.startswith(DELAY_PREFIX)
        return group_id == self.group

    def _reach(self, group_id: str, stage: Stage) -> None:
        if self._covers(group_id):
            self._stages[group_id] = Stage.latest(stage, self._stages.get(group_id, stage))
            if stage is Stage.REPEATED:
                self.fire()

    def _find(self, group_id: str, context: Context) -> GroupState | None:
        """Return a group that this fault concerns and this node coordinates."""
        found = context.groups.find(group_id) if self._covers(group_id) else None
        return found if isinstance(found, GroupState) else None

    def _find_crash(self, group_id: str, context: Context) -> tuple[ClassicGroup, Crash] | None:
        """Return a classic group whose redelivery has begun."""
        state = self._find(group_id, context)
        if (
            state is None
            or not isinstance(state.group, ClassicGroup)
            or state.group not in self._crashes
        ):
            return None
        return state.group, self._crashes[state.group]

    def _fetch(self, request: Request) -> None:
        message: FetchRequest = request.message
        session, client_id = request.exchange.session, request.exchange.client_id
        self._sessions[id(session)] = session
        for topic in message.topics:
            found = find_topic(request.context.controller.image, topic.topic, topic.topic_id)
            if isinstance(found, TopicImage):
                for each in topic.partitions:
                    partition = found.topic_id.hex(), each.partition
                    key = id(session), *partition
                    if key not in self.fetched or each.fetch_offset <= self.fetched[key][0]:
                        self.fetched[key] = each.fetch_offset, time.time(), client_id, *partition

    def _join(self, request: Request) -> None:
        state = self._find(request.message.group_id, request.context)
        if state is None or state.group.is_empty:
            self._began_s[request.message.group_id] = None

    def _share_request(self, request: Request) -> None:
        if self._covers(request.message.group_id or ""):
            self._shares.watch(request.message)

    def _transactional_commit(self, request: Request) -> None:
        self._reach(request.message.group_id, Stage.IN_TRANSACTIONS)

    def _commit(self, request: Request) -> bool:
        message: OffsetCommitRequest = request.message
        if message.generation_id_or_member_epoch < 0:
            self._reach(message.group_id, Stage.NO_SUBSCRIPTION)
            return False
        state = self._find(message.group_id, request.context)
        if state is None or not isinstance(group := state.group, ClassicGroup | ConsumerGroup):
            return False
        crash = self._crashes.get(group)
        if crash is None:
            request.hooks.run(self._crash_at_progress(request, state, group))
            return True
        is_late = message.generation_id_or_member_epoch < (crash.generation or 0)
        if isinstance(group, ConsumerGroup) and not (is_late or crash.is_rewound):
            # The member has its partitions back, but has not asked for the committed offsets.
            if _has_assigned(group, message) and _progress(request, _committed(state)):
                self._give_up(group)
            return False
        if is_late or not crash.is_rewound:
            _drop(request, state, crash)
            return True
        if crash.lost and _has_assigned(group, message):
            self._note_repeated(request, crash)
        return False

    async def _crash_at_progress(
        self, request: Request, state: GroupState, group: ClassicGroup | ConsumerGroup
    ) -> None:
        """Drop this commit and start the rebalance, unless the commit covers no records."""
        message, groups = request.message, request.context.groups
        starts = await self._starts(state, request.context)
        if group in self._crashes:  # Another member has committed meanwhile.
            _drop(request, state, self._crashes[group])
            return
        self._reach(group.group_id, Stage.NO_PROGRESS)
        lost = _progress(request, starts | _committed(state))
        if not (lost and _has_assigned(group, message)):
            request.handle()
            return
        self._crashes[group] = Crash(lost)
        self._reach(group.group_id, Stage.DROPPED)
        now_ms, topics = request.context.clock.now_ms(), request.context.controller.image.topics
        changes = [
            Change(name, CommittedOffset(starts[name], NO_EPOCH, "", now_ms, topic.topic_id))
            for name in starts.keys() - state.offsets.partitions()
            if (topic := topics.get(name[0])) is not None
        ]
        identity = _identity(message)
        if isinstance(group, ConsumerGroup):  # An earlier epoch may not commit for other members.
            identity = identity._replace(generation=group.members[identity.member_id].epoch)
        if changes:
            groups.offsets.commit(group.group_id, identity, changes, lambda _: None)
        rebalance(groups, group)
        if isinstance(group, ConsumerGroup):
            self._crashes[group].generation = group.epoch
        _drop(request, state, self._crashes[group])

    async def _starts(self, state: GroupState, context: Context) -> Offsets:
        """Return where the group began to read the partitions that have no committed offset."""
        topics, committed = context.controller.image.topics, state.offsets.partitions()
        wanted = {
            (topics[name].topic_id.hex(), each.index): (name, each)
            for name in state.group.subscribed_topics() or ()
            if name in topics
            for each in topics[name].partitions.values()
            if (name, each.index) not in committed
        }
        clients = _client_ids(state.group)
        rows, began_s = list(self.fetched.values()), self._began_s.get(state.group.group_id) or 0
        for leader in {str(each.leader) for _, each in wanted.values()} & self.peers.keys():
            rows += await asyncio.to_thread(_ask, self.peers[leader])
        return {
            (wanted[topic_id, index][0], index): offset  # The lowest comes last.
            for offset, at_s, client_id, topic_id, index in sorted(rows, reverse=True)
            if at_s >= began_s and client_id in clients and (topic_id, index) in wanted
        }

    def _sync(self, request: Request) -> None:
        """Empty the leader's assignment, until all members have given up their partitions."""
        message: SyncGroupRequest = request.message
        found = self._find_crash(message.group_id, request.context)
        if found is None:
            return
        group, crash = found
        is_due = group.awaits_assignment_from(message.member_id, message.generation_id)
        if not is_due or crash.generation is not None:
            return
        described = group.describe()
        members = described.members
        if crash.is_emptied and not any(_owns_partitions(each) for each in members):
            crash.generation = group.generation
        elif described.protocol_name == STREAMS:
            leaving = [Identity(each.member_id, each.instance_id) for each in members]
            request.context.groups.classic.leave(group.group_id, leaving)
        else:
            for each in message.assignments:
                each.assignment = NO_PARTITIONS
        crash.is_emptied = True

    def _heartbeat(self, request: Request) -> None:
        """End the generation without partitions; begin again if the members have not gone back."""
        found = self._find_crash(request.message.group_id, request.context)
        if found is None:
            return
        group, crash = found
        if crash.is_rewound or not group.describe().is_stable:
            return
        if crash.generation is not None:
            crash.heartbeats += 1
            if crash.heartbeats < PATIENCE_HEARTBEATS * len(group.describe().members):
                return
            if crash.attempt == MAX_ATTEMPTS:
                self._give_up(group)
                return
            self._crashes[group] = Crash(crash.lost, crash.attempt + 1)
        rebalance(request.context.groups, group)

    def _give_up(self, group: AnyGroup) -> None:
        self._crashes[group] = Crash(lost={}, generation=0, is_rewound=True)
        self._reach(group.group_id, Stage.KEPT_POSITION)

    def _offset_fetch(self, request: Request) -> None:
        message: OffsetFetchRequest = request.message
        for group_id in [each.group_id for each in message.groups] or [message.group_id]:
            if self._began_s.get(group_id, 0) is None:
                self._began_s[group_id] = time.time()
            state = self._find(group_id, request.context)
            crash = None if state is None else self._crashes.get(state.group)
            if state is None or crash is None or crash.generation is None or crash.is_rewound:
                continue
            if request.exchange.client_id in _client_ids(state.group, crash.generation):
                crash.is_rewound = True
                self._reach(group_id, Stage.REWOUND)

    def _note_repeated(self, request: Request, crash: Crash) -> None:
        for partition, offset in _requested(request):
            if partition in crash.lost and offset >= crash.lost[partition]:
                del crash.lost[partition]
        if not crash.lost:
            self._reach(request.message.group_id, Stage.REPEATED)


def list_fetched(node: NodeWithPort, body: dict[str, Any]) -> list[Row]:
    """Return the lowest offsets that clients have fetched here during a fault `redeliver`."""
    faults = [each for each in node.faults.values() if isinstance(each, RedeliverFault)]
    return [row for fault in faults for row in fault.fetched.values()]


def _ask(url: str) -> list[Row]:
    """Return `list_fetched` of another node; nothing if it has stopped."""
    try:
        with closing(JsonClient(url, timeout_s=PEER_TIMEOUT_S)) as client:
            return [tuple(row) for row in client.request("GET", "/fetched")]
    except OSError, HTTPException, ValueError:
        return []


def _drop(request: Request, state: GroupState, crash: Crash) -> None:
    """Acknowledge a commit without storing it."""
    if not crash.is_rewound:
        crash.lost |= _progress(request, _committed(state))
    route = request.exchange.route
    success = error_response(
        route.api_key, route.version, request.message, Refusal(ErrorCode.NONE, None)
    )
    request.exchange.answer(success or OffsetCommitResponse(topics=[]))


def _has_assigned(group: ClassicGroup | ConsumerGroup, message: OffsetCommitRequest) -> bool:
    """Return whether a commit is from a member that has received its partitions."""
    if isinstance(group, ClassicGroup):
        return group.has_assigned(_identity(message))
    return not group.check_commit(_identity(message), (), 0)


def _client_ids(group: AnyGroup, since_epoch: int = 0) -> set[str]:
    """Return those of the members; in a consumer group, of those that have reached an epoch."""
    if isinstance(group, ConsumerGroup):
        return {each.client_id for each in group.members.values() if each.epoch >= since_epoch}
    return {member.client_id for member in group.describe().members}


def _committed(state: GroupState) -> Offsets:
    return {partition: each.offset for partition, each in state.offsets.newest().items()}


def _requested(request: Request) -> Iterator[tuple[TopicPartition, int]]:
    """Yield the partitions and offsets of an OffsetCommit request."""
    message: OffsetCommitRequest = request.message
    for topic in message.topics:
        found = find_topic(request.context.controller.image, topic.name, topic.topic_id)
        if isinstance(found, TopicImage):
            for each in topic.partitions:
                yield (found.name, each.partition_index), each.committed_offset


def _progress(request: Request, starts: Offsets) -> Offsets:
    """Return the offsets of a commit that are beyond `starts`."""
    return {
        each: offset for each, offset in _requested(request) if offset > starts.get(each, offset)
    }


def _identity(message: OffsetCommitRequest) -> Identity:
    generation = message.generation_id_or_member_epoch
    return Identity(message.member_id, message.group_instance_id, generation)


def _owns_partitions(member: MemberDescription) -> bool:
    """Return whether a cooperative member has kept partitions through the rebalance (KIP-429)."""
    try:
        subscription = decode_versioned(ConsumerProtocolSubscription, member.subscription)
    except ProtocolError:
        return False
    return any(each.partitions for each in subscription.owned_partitions)
