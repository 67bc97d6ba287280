"""Chapter 7: a broker stores committed offsets, and manages the members of groups."""

import contextlib
import time
from collections.abc import Callable, Generator, Sequence
from typing import Any, Final

from ...protocol.api.find_coordinator import FindCoordinatorRequest
from ...protocol.api.heartbeat import HeartbeatRequest
from ...protocol.api.join_group import JoinGroupRequest, JoinGroupRequestProtocol
from ...protocol.api.leave_group import LeaveGroupRequest
from ...protocol.api.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
)
from ...protocol.api.offset_fetch import OffsetFetchRequest, OffsetFetchRequestTopic
from ...protocol.api.sync_group import SyncGroupRequest, SyncGroupRequestAssignment
from ...protocol.errors import ErrorCode
from .missing import Missing, expect
from .programs import (
    FOREVER_MS,
    HOST,
    Connection,
    ReaderBroker,
    expect_success,
    require,
    wait_until,
)
from .story import POWER_FAILURE

TOPIC: Final = "fruit"
SHORT_SESSION_MS: Final = 200
JOIN_HINT: Final = (
    "The next generation starts when all current members have joined again, or after the timeout "
    "of the waiting member. It starts once, and then all waiting requests return: start_generation "
    "empties next_members, so the others have to notice that the generation has changed."
)


class Member:
    """A member of a group, with its own connection."""

    def __init__(self, connection: Connection, group: str) -> None:
        self.connection = connection
        self.group = group
        self.id = ""
        self.generation = -1

    def send_join(self, session_ms: int = FOREVER_MS) -> None:
        """Send JoinGroup; `joined` returns the response."""
        request = JoinGroupRequest(
            group_id=self.group,
            session_timeout_ms=session_ms,
            member_id=self.id,
            protocol_type="consumer",
            protocols=[JoinGroupRequestProtocol(name="range", metadata=TOPIC.encode())],
        )
        self.connection.send(request)

    def joined(self) -> Any:
        """Return the response to JoinGroup."""
        try:
            response = self.connection.receive("")
        except Missing as missing:  # A wrong generation often shows as an error in given code.
            raise Missing(missing.problem, f"{JOIN_HINT} {missing.hint}".strip()) from missing
        expect_success(response.error_code, "JoinGroup")
        self.id, self.generation = response.member_id, response.generation_id
        return response

    def send_sync(self, shares: dict[str, bytes]) -> None:
        """Send SyncGroup; only the group leader has shares."""
        assignments = [
            SyncGroupRequestAssignment(member_id=name, assignment=share)
            for name, share in shares.items()
        ]
        request = SyncGroupRequest(
            group_id=self.group,
            generation_id=self.generation,
            member_id=self.id,
            assignments=assignments,
        )
        self.connection.send(request)

    def expect_assignment(self, share: bytes) -> None:
        """Raise Missing unless the response to SyncGroup has this assignment."""
        response = self.connection.receive()
        expect_success(response.error_code, "SyncGroup", "A member of this generation is valid.")
        expect(
            bytes(response.assignment) == share,
            f"SyncGroup returns the assignment {bytes(response.assignment)}, not {share}.",
            "The leader sends an assignment for each member. Return each member its own.",
        )

    def beat(self, generations_ago: int = 0) -> Any:
        """Send a heartbeat, and return its error code."""
        generation = self.generation - generations_ago
        self.connection.send(
            HeartbeatRequest(group_id=self.group, generation_id=generation, member_id=self.id)
        )
        return self.connection.receive().error_code

    def wait_for_rebalance(self, reason: str, hint: str) -> None:
        """Send heartbeats until one says that the member has to join again."""
        problem = f"Heartbeat does not return error 27 (REBALANCING) after {reason}."
        wait_until(lambda: self.beat() == ErrorCode.REBALANCE_IN_PROGRESS, problem, hint)


def offsets_are_committed(broker: ReaderBroker) -> None:
    """The last committed offset of a group survives a power failure."""
    require(broker, FindCoordinatorRequest, OffsetCommitRequest, OffsetFetchRequest)
    coordinator = broker.ask(FindCoordinatorRequest(key="kitchen"))
    expect(
        (coordinator.host, coordinator.port) == (HOST, broker.port),
        f"FindCoordinator returns {coordinator.host}:{coordinator.port}, not your address.",
        "Return your own address.",
    )
    commits = [("kitchen", 1), ("kitchen", 3), ("kitchen", 2), ("bar", 4)]
    for group, offset in commits:
        expect_success(_commit(broker, group, offset), "OffsetCommit")
    broker.cut_power()
    broker.start()
    story = [f"The group {group!r} commits offset {at} for fruit-0." for group, at in commits]
    for group, topic, partition, expected in (
        ("kitchen", TOPIC, 0, 2),
        ("kitchen", TOPIC, 1, -1),
        ("kitchen", "nuts", 0, -1),
        ("garden", TOPIC, 0, -1),
    ):
        wanted = OffsetFetchRequestTopic(name=topic, partition_indexes=[partition])
        response = broker.ask(OffsetFetchRequest(group_id=group, topics=[wanted]))
        offsets = [each.committed_offset for topic in response.topics for each in topic.partitions]
        if offsets != [expected]:
            raise Missing(
                f"OffsetFetch for {group!r} and {topic}-{partition} returns {offsets} in the field "
                f"offset, not {[expected]}.",
                "The last commit with the same group, topic and partition counts.",
                [*story, POWER_FAILURE],
            )


def members_share_a_group(broker: ReaderBroker) -> None:
    """Two members share a group, and the second one continues alone."""
    require(broker, JoinGroupRequest, SyncGroupRequest, HeartbeatRequest, LeaveGroupRequest)
    with _two_members(broker, "kitchen") as (ann, ben):
        expect_success(ben.beat(), "Heartbeat in a stable group")
        expect(
            ben.beat(generations_ago=1) == ErrorCode.ILLEGAL_GENERATION,
            "Heartbeat does not return error 22 (ILLEGAL_GENERATION) for an old generation.",
            "Group.check compares the generations, and heartbeat returns its error.",
        )
        response = broker.ask(LeaveGroupRequest(group_id=ann.group, member_id=ann.id))
        expect_success(response.error_code, "LeaveGroup")
        ben.wait_for_rebalance("a member has left", "The others have to join again.")
        ben.send_join()
        _expect_alone(ben.joined())


def all_members_are_awaited(broker: ReaderBroker) -> None:
    """A rebalance waits for each member of the group."""
    with _two_members(broker, "grocery") as (ann, ben), Connection(broker) as third:
        cat = Member(third, ann.group)
        cat.send_join()
        ann.wait_for_rebalance("a join", JOIN_HINT)
        ann.send_join()
        broker.ask(FindCoordinatorRequest(key=ann.group))  # The broker has time to read her join.
        expect(
            ben.beat() == ErrorCode.REBALANCE_IN_PROGRESS,
            "The next generation starts when only one of two members has joined again.",
            JOIN_HINT,
        )
        ben.send_join()
        expect(
            max(len(each.joined().members) for each in (ann, ben, cat)) == 3,
            "Three members that join at the same time are not in the same generation.",
            JOIN_HINT,
        )


def silent_members_are_removed(broker: ReaderBroker) -> None:
    """A member that fails is removed, and cannot commit any more."""
    with _two_members(broker, "bakery", SHORT_SESSION_MS) as (ann, ben):
        hint = "Each call of Group.check removes all members that were silent for their timeout_s."
        ben.wait_for_rebalance("another member's session timeout", hint)
        expect(
            ann.beat() == ErrorCode.UNKNOWN_MEMBER_ID,
            "Heartbeat does not return error 25 (UNKNOWN_MEMBER) to a member that was removed.",
            "This error of Group.check comes before REBALANCING.",
        )
        expect(
            _commit(broker, ann.group, 1, ann) != 0,
            "OffsetCommit accepts the offset of a member that was removed.",
            "It could overwrite the offset of its successor. Return the error of Group.check.",
        )


def heartbeats_keep_a_member(broker: ReaderBroker) -> None:
    """A member that sends heartbeats stays. A rebalance does not wait for one that has failed."""
    with Connection(broker) as first, Connection(broker) as second:
        ann, ben = Member(first, "dairy"), Member(second, "dairy")
        began_s = sent_s = time.monotonic()
        ann.send_join(SHORT_SESSION_MS)
        ann.joined()
        while time.monotonic() - began_s < 2 * SHORT_SESSION_MS / 1000:
            before_s, sent_s = sent_s, time.monotonic()
            is_removed = ann.beat() == ErrorCode.UNKNOWN_MEMBER_ID
            if time.monotonic() - before_s > SHORT_SESSION_MS / 1000:
                break  # This machine was too slow, so the broker may remove her.
            expect(
                not is_removed,
                "A member is removed although it sends heartbeats.",
                "The session timeout counts from its last request, last_seen_s.",
            )
            time.sleep(SHORT_SESSION_MS / 1000 / 10)
        ben.send_join(SHORT_SESSION_MS)
        _expect_alone(ben.joined())


@contextlib.contextmanager
def _two_members(
    broker: ReaderBroker, group: str, session_ms: int = FOREVER_MS
) -> Generator[tuple[Member, Member]]:
    """Let two members join one after the other. The first one ends up with this session timeout."""
    with Connection(broker) as first, Connection(broker) as second:
        ann, ben = Member(first, group), Member(second, group)
        ann.send_join()
        _expect_alone(ann.joined())
        ann.send_sync({ann.id: b"everything"})
        ann.expect_assignment(b"everything")

        ben.send_join()
        problem = "A new member does not wait until the current one has joined again."
        hint = "A join starts a rebalance, in which the group is not stable."

        def is_told() -> bool:
            error = ann.beat()
            expect(error != ErrorCode.UNKNOWN_MEMBER_ID, problem, JOIN_HINT)
            return error == ErrorCode.REBALANCE_IN_PROGRESS

        wait_until(is_told, "Heartbeat does not return error 27 (REBALANCING) after a join.", hint)
        ann.send_join(session_ms)
        responses = ann.joined(), ben.joined()
        expect(
            ann.generation == ben.generation and max(len(each.members) for each in responses) == 2,
            "Two members that join at the same time are not in the same generation.",
            JOIN_HINT,
        )
        if session_ms == FOREVER_MS:  # A short session could end before the assignment.
            shares = {ann.id: b"partition 0", ben.id: b"partition 1"}
            pair = (ben, ann) if responses[0].leader == ann.id else (ann, ben)
            pair[0].send_sync({})  # It waits for the leader's assignment.
            pair[1].send_sync(shares)
            for member in pair:
                member.expect_assignment(shares[member.id])
        yield ann, ben


def _expect_alone(response: Any) -> None:
    expect(
        response.member_id and response.leader == response.member_id and len(response.members) == 1,
        "JoinGroup does not make the only member of a group its leader.",
        JOIN_HINT,
    )


def _commit(broker: ReaderBroker, group: str, offset: int, member: Member | None = None) -> int:
    """Commit an offset for partition 0, and return the error code."""
    partition = OffsetCommitRequestPartition(
        partition_index=0, committed_offset=offset, committed_metadata=""
    )
    request = OffsetCommitRequest(
        group_id=group,
        generation_id_or_member_epoch=member.generation if member else -1,
        member_id=member.id if member else "",
        topics=[OffsetCommitRequestTopic(name=TOPIC, partitions=[partition])],
    )
    topics = broker.ask(request).topics
    return max((each.error_code for topic in topics for each in topic.partitions), default=-1)


CHECKS: Final[Sequence[Callable[[ReaderBroker], None]]] = (
    offsets_are_committed,
    members_share_a_group,
    all_members_are_awaited,
    silent_members_are_removed,
    heartbeats_keep_a_member,
)
