"""Connections to other nodes: checks of the peer, failures and reconnection."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from random import Random
from types import SimpleNamespace
from typing import Any
from unittest.mock import patch

import pytest

from minikafka.broker.raft.link import (
    FIRST_BACKOFF_S,
    LONGEST_BACKOFF_S,
    MAX_IDLE_S,
    MIN_SILENCE_S,
    ControllerUnavailable,
    ForeignCluster,
    Link,
    NoAnswerInTime,
)
from minikafka.broker.raft.messages import (
    EpochAndOffset,
    RaftFetchRequest,
    RaftFetchResponse,
    ReplicaKey,
)
from minikafka.broker.raft.peers import MAX_RAFT_IDLE_S, CannotJoinCluster, Peers, QuorumConfig
from minikafka.protocol.control import (
    NODE_REQUESTS,
    AutoCreateTopics,
    Done,
    Heartbeat,
    VoterAddress,
    Voters,
    WhoVotes,
)
from minikafka.protocol.control_frame import MAX_ANSWER_BYTES, SIZE, decode, encode
from minikafka.protocol.peer_release import PREVIOUS_RELEASE
from minikafka.transport.connector import Connector

from ...sim.loop import run_simulated
from ...support.waiting import DEADLINE_MS
from ..in_process import SteppedLoop, run_stepped

VOTERS = Voters(2, (VoterAddress(1, "h", 1), VoterAddress(2, "h", 2)), release=PREVIOUS_RELEASE)
REQUEST = AutoCreateTopics(("orders",))
type Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]
type Answer = Callable[[Any, asyncio.StreamWriter], Awaitable[None]]


class Far:
    """A node of this test's making: it answers WhoVotes, and the rest as it is told."""

    def __init__(self, answer: Answer) -> None:
        self.cluster_id = "c"
        self.voters = VOTERS
        self.answer = answer
        self.connected = 0
        self.writers: list[asyncio.StreamWriter] = []

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """One connection."""
        self.connected += 1
        self.writers.append(writer)
        try:
            while True:
                (size,) = SIZE.unpack(await reader.readexactly(SIZE.size))
                _, question = decode(await reader.readexactly(size), NODE_REQUESTS)
                if isinstance(question, WhoVotes):
                    writer.write(encode(self.voters, self.cluster_id))
                else:
                    await self.answer(question, writer)
        except EOFError, ConnectionError:
            writer.close()


@asynccontextmanager
async def linked(answer: Answer) -> AsyncIterator[tuple[Link, Far]]:
    """A node, and a link to it."""
    far = Far(answer)
    server = await asyncio.start_server(far.serve, "127.0.0.1", 0)
    address = server.sockets[0].getsockname()[:2]
    link = Link(Connector(), address, lambda: "c", lambda _: None, None, Random(1))
    try:
        yield link, far
    finally:
        link.close()
        server.close()
        for writer in far.writers:
            writer.transport.abort()
        for _ in range(3):
            await asyncio.sleep(0)  # Their tasks end.


async def done(question: Any, writer: asyncio.StreamWriter) -> None:
    """The answer to everything."""
    del question
    writer.write(encode(Done(5), "c"))


async def test_questions_share_a_connection_and_wait_for_their_turn() -> None:
    async with linked(done) as (link, far):
        asked = [link.send_request(REQUEST, DEADLINE_MS) for _ in range(20)]
        assert await asyncio.gather(*asked) == [Done(5)] * 20
        assert far.connected == 1


@pytest.mark.parametrize(
    ("sent", "sentence"),
    [
        (
            SIZE.pack(MAX_ANSWER_BYTES + 1),
            "a frame of 2097153 bytes exceeds the limit of 2097152 bytes",
        ),
        (SIZE.pack(100) + b"half", "the connection was lost"),
        (b"\0\0", "the connection was lost"),
        (SIZE.pack(1) + b"\xc1", "a frame is not valid msgpack"),
    ],
)
async def test_an_invalid_response_closes_the_connection(sent: bytes, sentence: str) -> None:
    async def break_off(question: Any, writer: asyncio.StreamWriter) -> None:
        del question
        writer.write(sent)
        writer.close()

    async with linked(break_off) as (link, far):
        with pytest.raises(ControllerUnavailable, match=sentence):
            await link.send_request(REQUEST, DEADLINE_MS)
        far.answer = done
        assert await link.send_request(REQUEST, DEADLINE_MS) == Done(5)
        assert far.connected == 2


async def test_the_response_to_a_cancelled_request_is_not_taken_for_the_next_one() -> None:
    async def silent(question: Any, writer: asyncio.StreamWriter) -> None:
        del question, writer
        far.answer = done
        asking.cancel()

    async with linked(silent) as (link, far):
        asking = asyncio.create_task(link.send_request(REQUEST, DEADLINE_MS))
        await asyncio.wait([asking])
        assert asking.cancelled()
        far.writers[0].write(encode(Done(4), "c"))
        assert await link.send_request(REQUEST, DEADLINE_MS) == Done(5)


async def test_a_node_of_another_cluster_gets_no_requests(caplog: pytest.LogCaptureFixture) -> None:
    async with linked(done) as (link, far):
        far.cluster_id = "d"
        for _ in range(3):
            with pytest.raises(ForeignCluster, match="'d'"):
                await link.send_request(REQUEST, DEADLINE_MS)
        assert len([each for each in caplog.records if "another cluster" in each.message]) == 1
        far.cluster_id = "c"
        assert await link.send_request(REQUEST, DEADLINE_MS) == Done(5)


def test_an_idle_connection_is_replaced() -> None:
    async def test(loop: SteppedLoop) -> None:
        async with linked(done) as (link, far):
            for elapsed_s, connected in ((0, 1), (MAX_IDLE_S / 2, 1), (MAX_IDLE_S + 1, 2)):
                loop.advance(elapsed_s)
                assert await link.send_request(REQUEST, DEADLINE_MS) == Done(5)
                assert far.connected == connected

    run_stepped(test)


def test_attempts_to_connect_back_off_until_one_succeeds() -> None:
    async def test(loop: SteppedLoop) -> None:
        async with linked(done) as (link, far):
            far.cluster_id = "d"
            for failures in range(8):
                backoff_s = min(FIRST_BACKOFF_S * 2**failures, LONGEST_BACKOFF_S)
                began_s = loop.time()
                with pytest.raises(ForeignCluster):
                    await link.send_request(REQUEST, DEADLINE_MS)
                assert began_s <= link._next_attempt_s - backoff_s <= loop.time()
                loop.advance(2)
            far.cluster_id = "c"
            await link.send_request(REQUEST, DEADLINE_MS)
            assert link._failures == 0

    run_stepped(test)


async def test_peers_keep_the_error_of_a_node_until_it_responds() -> None:
    async with linked(done) as (link, far):
        voters = {1: ("127.0.0.1", 1), 2: link._address}
        peers = Peers(QuorumConfig(1, voters=voters), lambda: "c", Random(1))
        far.cluster_id = "d"
        with pytest.raises(ForeignCluster):
            await peers.send_request(2, REQUEST, DEADLINE_MS)
        assert "no majority of voters 1, 2 is reachable: " in peers.blocked_by(-1)
        assert not peers.blocked_by(2)
        with patch.dict(peers.voters, {3: ("127.0.0.1", 3)}):
            assert "majority" not in peers.blocked_by(-1)
        assert peers.foreign_cluster is None  # One of two is not a majority.
        far.cluster_id = "c"
        assert await peers.send_request(2, REQUEST, DEADLINE_MS) == Done(5)
        assert not peers.errors
        far.voters = Voters(3, VOTERS.voters)
        peers.close()
        with pytest.raises(ControllerUnavailable, match=r"node 3.*node 2"):
            await peers.send_request(2, REQUEST, DEADLINE_MS)
        peers.close()


async def test_a_joining_node_asks_one_node_after_the_other_for_the_voters() -> None:
    async with linked(done) as (link, far):
        nowhere = ("127.0.0.1", 1)
        peers = Peers(QuorumConfig(4, join=(nowhere, link._address)), lambda: "", Random(1))
        await peers.find_voters(DEADLINE_MS)
        assert peers.voters == {1: ("h", 1), 2: ("h", 2)}
        peers = Peers(QuorumConfig(2, join=(link._address,)), lambda: "", Random(1))
        with pytest.raises(CannotJoinCluster, match=r"node 2 .*voter"):
            await peers.find_voters(DEADLINE_MS)
        far.cluster_id = "d"
        peers = Peers(QuorumConfig(4, join=(link._address,)), lambda: "c", Random(1))
        with pytest.raises(ControllerUnavailable):
            await peers.find_voters(DEADLINE_MS)
        foreign = peers.foreign_cluster
        assert foreign is not None
        assert "another cluster, 'c'" in foreign
        assert "belong to 'd'" in foreign


async def test_a_joining_node_that_skips_a_release_needs_an_upgraded_cluster() -> None:
    async with linked(done) as (link, far):
        far.voters = Voters(2, VOTERS.voters, release="0.12.0")
        config = QuorumConfig(4, join=(link._address,))
        peers = Peers(config, lambda: "c", Random(1))
        with pytest.raises(ControllerUnavailable, match=r"from 0\.12\.0 skips a release"):
            await peers.find_voters(DEADLINE_MS)
        assert peers.release_error is not None
        far.voters = VOTERS
        peers = Peers(config, lambda: "c", Random(1))
        await peers.find_voters(DEADLINE_MS)
        assert (sorted(peers.voters), peers.release_error) == ([1, 2], None)


@pytest.mark.parametrize(
    ("message", "name"),
    [
        (RaftFetchRequest(1, ReplicaKey(1, "d"), EpochAndOffset(0, 0), 0), "FetchRequest"),
        (RaftFetchResponse(1, ReplicaKey(1, "d"), 1), "FetchResponse"),
    ],
)
def test_raft_messages_keep_their_names_in_frames(message: Any, name: str) -> None:
    """Nodes are upgraded one by one, so earlier releases must understand these frames."""
    _, decoded = decode(encode(message, "c")[SIZE.size :], {name: type(message)})
    assert decoded == message


def test_the_names_of_all_voters_are_looked_up_before_an_election_needs_them() -> None:
    async def test() -> list[str]:
        names, connector = asyncio.get_running_loop().names, Connector()
        names.addresses["voter-2"] = ["127.0.0.2"]
        voters = {each: (f"voter-{each}", 9093) for each in (1, 2, 3)}
        config = QuorumConfig(1, voters=voters, connector=connector)
        Peers(config, lambda: "c", Random(1)).note_leader(1, 2)
        await asyncio.sleep(2)
        names.are_dead = True
        return await connector.resolver.remembered("voter-2")

    assert run_simulated(test()) == ["127.0.0.2"]


class SlowNode:
    """A connector and its connection, for simulated time; each round trip takes `round_trip_s`."""

    def __init__(self, round_trip_s: float) -> None:
        self.round_trip_s = round_trip_s
        self.attempts = 0
        self.resolver = SimpleNamespace(prepare=lambda hosts: None)
        self.is_closed = True
        self.link = Link(self, ("h", 2), lambda: "c", lambda _: None, None, Random(1))
        self.link._dead_after_s = 3600  # This connection sends no keep-alives.

    async def connect_control(self, *_: object) -> SlowNode:
        self.attempts += 1
        await asyncio.sleep(self.round_trip_s)
        self.is_closed = False
        return self

    async def exchange(self, request: Any, *_: object) -> tuple[str, Any]:
        try:
            await asyncio.sleep(self.round_trip_s)
        except asyncio.CancelledError:
            self.close()
            raise
        return "c", VOTERS if isinstance(request, WhoVotes) else Done(5)

    def close(self) -> None:
        self.is_closed = True


@pytest.mark.parametrize(("round_trip_s", "timeout_ms"), [(0.9 * MIN_SILENCE_S, 500), (4, 5000)])
def test_a_timeout_limits_each_round_trip_to_a_slow_node(round_trip_s, timeout_ms) -> None:
    async def test() -> None:
        node = SlowNode(round_trip_s)
        for _ in range(3):
            assert await node.link.send_request(REQUEST, timeout_ms) == Done(5)
        assert node.attempts == 1

    run_simulated(test())


def test_a_pause_of_the_asking_process_is_not_the_other_nodes_silence() -> None:
    async def test() -> None:
        loop, node = asyncio.get_running_loop(), SlowNode(0)
        process = loop.new_process("127.0.0.1", "asking")
        await node.link.get_voters(500)
        node.round_trip_s = 11
        asking = process.create_task(node.link.send_request(REQUEST, 500))
        loop.call_later(0.1, process.block, 10)
        assert await asking == Done(5)

    run_simulated(test())


@pytest.mark.parametrize("was_connected", [False, True])
def test_a_silent_connection_is_replaced(was_connected: bool) -> None:
    async def test() -> None:
        node = SlowNode(0)
        if was_connected:
            await node.link.get_voters(500)
        node.round_trip_s = 3600
        with pytest.raises(NoAnswerInTime):
            await node.link.send_request(REQUEST, 500)
        assert MIN_SILENCE_S <= asyncio.get_running_loop().time() < 1.2 * MIN_SILENCE_S
        node.round_trip_s = 0
        assert await node.link.send_request(REQUEST, 500) == Done(5)
        assert node.attempts == 2

    run_simulated(test())


def test_a_request_waits_for_an_earlier_one_only_until_its_own_timeout() -> None:
    async def test() -> None:
        node = SlowNode(0)
        await node.link.get_voters(500)
        node.round_trip_s = 10
        earlier = asyncio.create_task(node.link.send_request(REQUEST, 60_000))
        await asyncio.sleep(1)
        with pytest.raises(NoAnswerInTime):
            await node.link.send_request(REQUEST, 5000)
        assert await earlier == Done(5)

    run_simulated(test())


@pytest.mark.parametrize(("leader_id", "is_closed"), [(2, False), (1, True)])
def test_a_heartbeat_to_a_former_controller_ends_with_the_election(leader_id, is_closed) -> None:
    async def test() -> None:
        node, voters = SlowNode(0), {1: ("h", 1), 2: ("h", 2)}
        peers = Peers(QuorumConfig(1, voters=voters, connector=node), lambda: "c", Random(1))
        peers.note_leader(1, 2)
        await peers.send_request(2, Heartbeat(1, 0, 0, False), 500)
        peers.note_leader(2, leader_id)
        assert node.is_closed == is_closed

    run_simulated(test())


@pytest.mark.parametrize(
    ("message", "idle_s"),
    [
        (RaftFetchRequest(1, ReplicaKey(1, "d"), EpochAndOffset(0, 0), 0), MAX_RAFT_IDLE_S - 1),
        (Heartbeat(1, 0, 0, False), MAX_IDLE_S - 1),
    ],
)
def test_a_connection_is_kept_while_it_is_used_often_enough(message: Any, idle_s: float) -> None:
    """The controller would take the end of a session's connection for a crash."""

    async def test() -> None:
        node, voters = SlowNode(0), {1: ("h", 1), 2: ("h", 2)}
        peers = Peers(QuorumConfig(1, voters=voters, connector=node), lambda: "c", Random(1))
        for _ in range(4):
            await asyncio.sleep(idle_s)
            await peers.send_request(2, message, 500)
        assert node.attempts == 1

    run_simulated(test())


def test_closing_a_link_ends_its_handshake() -> None:
    async def test() -> None:
        node = SlowNode(1)
        asyncio.get_running_loop().call_later(0.5, node.link.close)
        with pytest.raises(ControllerUnavailable, match="was closed"):
            await node.link.get_voters(DEADLINE_MS)
        await asyncio.sleep(10)
        assert node.is_closed

    run_simulated(test())


def test_a_node_joins_through_a_slow_node() -> None:
    async def test() -> None:
        node = SlowNode(0.9 * MIN_SILENCE_S)
        peers = Peers(QuorumConfig(4, join=(("h", 2),), connector=node), lambda: "", Random(1))
        await asyncio.wait_for(peers.wait_for_voters(), 60)
        assert (sorted(peers.voters), node.attempts, node.is_closed) == ([1, 2], 1, True)

    run_simulated(test())
