"""Several controllers with real sockets and disks in one process."""

import asyncio
from dataclasses import replace
from pathlib import Path

import pytest

from minikafka.broker.controller.command import CommandResult
from minikafka.broker.log.checkpoints import CorruptCheckpoint
from minikafka.broker.log.files import CorruptLog, Files
from minikafka.broker.log.recovery import Confirmed
from minikafka.broker.metadata.image import Image
from minikafka.broker.metadata.records import ProducerIdsReserved
from minikafka.broker.raft import metadata_log
from minikafka.broker.raft.link import ControllerUnavailable
from minikafka.broker.raft.messages import EpochAndOffset, Request, SendRequest, VoteRequest
from minikafka.broker.raft.metadata_log import METADATA_DIRECTORY
from minikafka.broker.raft.quorum_state import QUORUM_MANIFEST, QUORUM_STATE
from minikafka.broker.raft.raft import Raft
from minikafka.protocol.control import Done, Heartbeat, Refused
from minikafka.protocol.errors import ErrorCode

from ...support.waiting import until
from ..controller.quorum_cluster import (
    ControllerNode,
    Nodes,
    cluster,
    on_unreliable_disks,
    reserving,
)
from ..replica.unreliable_files import BROKEN, FULL, lack_descriptors_once


def log_bytes(node: ControllerNode) -> bytes:
    """The metadata log as it lies on a node's disk."""
    return (node.data_dir / METADATA_DIRECTORY / f"{0:020d}.log").read_bytes()


async def others(nodes: Nodes) -> list[ControllerNode]:
    """Those who follow."""
    leader = await nodes.leader()
    return [each for each in nodes.up if each is not leader]


async def test_three_elect_one_and_make_one_cluster(tmp_path: Path) -> None:
    async with cluster(tmp_path) as nodes:
        leader = await nodes.leader()
        ids = {await each.controller.wait_for_cluster() for each in nodes.up}
        assert len(ids) == 1
        await nodes.settle()
        assert {each.controller.image.controller_id for each in nodes.up} == {leader.id}
        assert leader.events == ["active"]
        assert [each.controller.is_active for each in nodes.up].count(True) == 1


async def test_a_disk_may_hang_while_a_new_node_looks_for_its_cluster(tmp_path: Path) -> None:
    async with cluster(tmp_path, started=False) as nodes:
        await nodes[1].start()
        quorum = nodes[1].controller.quorum
        assert not quorum.voters, "the state machine has not started yet"
        quorum.disk_hangs()
        assert not nodes[1].failures


async def test_committed_records_reach_every_node_with_the_same_offset(tmp_path: Path) -> None:
    async with cluster(tmp_path) as nodes:
        leader = await nodes.leader()
        for _ in range(20):
            decision = await leader.controller.submit(reserving(1))
            assert decision.error_code is ErrorCode.NONE
        await nodes.settle()
        assert {each.controller.image.next_producer_id for each in nodes.up} == {20_000}
        assert [each.heard for each in nodes.up] == [leader.heard] * 3
        assert [at for at, _ in leader.heard] == list(range(leader.controller.end_offset))
        assert len({log_bytes(each) for each in nodes.up}) == 1


async def test_a_leader_outlasts_a_fetch_without_a_descriptor(tmp_path: Path, monkeypatch) -> None:
    async with cluster(tmp_path) as nodes:
        leader = await nodes.leader()
        await nodes.settle()
        errors = lack_descriptors_once(monkeypatch, leader.controller._log, "read")
        assert (await leader.controller.submit(reserving(1))).error_code is ErrorCode.NONE
        await nodes.settle()
        assert (errors, leader.failures) == ([], [])
        assert {each.controller.image.next_producer_id for each in nodes.up} == {1000}


async def test_a_killed_leader_is_replaced_and_comes_back_as_a_follower(tmp_path: Path) -> None:
    async with cluster(tmp_path) as nodes:
        first = await nodes.leader()
        await first.controller.submit(reserving(1))
        await first.kill()
        second = await nodes.leader()
        assert second is not first
        assert second.controller.image.next_producer_id == 1000
        assert (await second.controller.submit(reserving(1))).error_code is ErrorCode.NONE
        await first.start()
        await nodes.settle()
        assert first.controller.image == second.controller.image
        assert log_bytes(first) == log_bytes(second)
        assert not first.controller.is_active


async def test_all_nodes_restart_with_their_data(tmp_path: Path) -> None:
    async with cluster(tmp_path) as nodes:
        leader = await nodes.leader()
        await leader.controller.submit(reserving(1))
        await nodes.settle()
        cluster_id, epoch = leader.controller.cluster_id, leader.controller.epoch
        for node in nodes.up:
            await node.kill()
        for node_id in (1, 2, 3):
            await nodes[node_id].start()
        leader = await nodes.leader()
        assert leader.controller.cluster_id == cluster_id
        assert leader.controller.image.next_producer_id == 1000
        assert leader.controller.epoch > epoch


async def test_records_below_the_checkpoint_are_applied_at_the_start(
    tmp_path: Path,
) -> None:
    async with cluster(tmp_path) as nodes:
        await (await nodes.leader()).controller.submit(reserving(1))
        await nodes.settle()
        for node in nodes.up:
            await node.kill()
        await nodes[1].start()
        assert nodes[1].controller.image.next_producer_id == 1000
        assert nodes[1].controller.leader_id == -1
        await nodes[1].kill()
        nodes[1].confirmed = Confirmed()
        await nodes[1].start()
        assert nodes[1].controller.image == Image()


async def test_a_leader_without_followers_ends_pending_commands_and_resigns(tmp_path: Path) -> None:
    async with cluster(tmp_path) as nodes:
        leader = await nodes.leader()
        await nodes.settle()
        for node in await others(nodes):
            await node.kill()
        decision = await leader.controller.submit(reserving(1))
        assert decision.error_code is ErrorCode.REQUEST_TIMED_OUT
        assert leader.events == ["active", "resigned"]
        assert not leader.controller.is_active
        decision = await leader.controller.submit(reserving(1))
        assert decision.error_code is ErrorCode.NOT_CONTROLLER


async def test_a_log_that_diverges_from_the_leader_is_truncated(tmp_path: Path) -> None:
    async with cluster(tmp_path) as nodes:
        first = await nodes.leader()
        await nodes.settle()
        for node in await others(nodes):
            await node.kill()
        answer = asyncio.ensure_future(first.controller.submit(reserving(7)))
        await until(lambda: first.controller.end_offset > first.controller.committed_offset)
        await first.kill()
        await answer
        for node_id in {1, 2, 3} - {first.id}:
            await nodes[node_id].start()
        second = await nodes.leader()
        await second.controller.submit(reserving(1))
        await first.start()
        await nodes.settle()
        assert log_bytes(first) == log_bytes(second)
        assert first.controller.image == second.controller.image


async def test_an_observer_follows_without_a_vote(tmp_path: Path) -> None:
    async with cluster(tmp_path) as nodes:
        observer = nodes.observe(4, 2, 3)
        await observer.start()
        leader = await nodes.leader()
        await leader.controller.submit(reserving(1))
        await nodes.settle()
        assert observer.controller.image == leader.controller.image
        assert observer.controller.cluster_id == leader.controller.cluster_id
        await leader.kill()
        assert (await nodes.leader()).id != 4


async def test_an_observer_waits_for_voters(tmp_path: Path) -> None:
    async with cluster(tmp_path, started=False) as nodes:
        observer = nodes.observe(4, 1)
        await observer.start()
        assert observer.controller.leader_id == -1
        for node_id in (1, 2, 3):
            await nodes[node_id].start()
        await nodes.settle()
        assert observer.controller.cluster_id


async def test_each_voter_is_pinned_to_its_disk(tmp_path: Path) -> None:
    async with cluster(tmp_path) as nodes:
        await nodes.leader()
        disks = {each: f"disk-{each}" for each in (1, 2, 3)}
        await until(lambda: all(each.controller.image.voters == disks for each in nodes.up))
        (follower, _) = await others(nodes)
        await follower.kill()
        for file in (follower.data_dir / METADATA_DIRECTORY).iterdir():
            Files().unlink(str(file))  # The objects of the node still have it open.
        (follower.data_dir / QUORUM_STATE).unlink()
        (follower.data_dir / QUORUM_MANIFEST).unlink()
        follower.confirmed = Confirmed()
        follower.members = replace(follower.members, directory_id="another disk")
        await follower.start()
        await nodes.settle()
        assert isinstance(follower.controller.quorum._raft, Raft)
        assert not follower.controller.quorum._raft.is_voter


async def test_the_active_controller_responds_to_every_node(tmp_path: Path) -> None:
    async def answer(question: Heartbeat, connection: object) -> Done:
        connections.append(connection)
        return Done(question.epoch)

    async with cluster(tmp_path) as nodes:
        leader, (follower, other) = await nodes.leader(), await others(nodes)
        await nodes.settle()
        connections: list[object] = []
        gone: list[object] = []
        leader.controller.on_connection_closed.append(gone.append)
        beat = Heartbeat(1, 5, 0, False)
        refused = await follower.controller.send_request(beat, 5000)
        assert isinstance(refused, Refused)
        assert refused.error == "UNSUPPORTED_VERSION"
        for node in nodes.up:
            node.controller.request_handlers[Heartbeat] = answer
        assert await leader.controller.send_request(beat, 5000) == Done(5)
        for _ in range(3):
            assert await follower.controller.send_request(beat, 5000) == Done(5)
        assert connections[0] is None
        assert connections[1] is connections[3] is not None
        await follower.kill()
        await until(lambda: connections[1] in gone)
        answer_of_follower = await other.controller._peers.send_request(leader.id, beat, 5000)
        assert answer_of_follower == Done(5)


async def test_only_the_active_controller_accepts_requests(
    tmp_path: Path,
) -> None:
    async with cluster(tmp_path) as nodes:
        leader, (follower, other) = await nodes.leader(), await others(nodes)
        await nodes.settle()
        assert other.controller._peers is not None
        refused = await other.controller._peers.send_request(
            follower.id, Heartbeat(1, 5, 0, False), 5000
        )
        assert isinstance(refused, Refused)
        assert refused.error == "NOT_CONTROLLER"
        await leader.kill()
        await other.kill()
        with pytest.raises(ControllerUnavailable):
            await follower.controller.send_request(Heartbeat(1, 5, 0, False), 200)


async def test_a_slow_request_delays_neither_other_requests_nor_raft(tmp_path: Path) -> None:
    gate = asyncio.Event()

    async def answer(question: Heartbeat, connection: object) -> Done:
        if question.broker_id == 1:
            await gate.wait()
        return Done(0)

    async with cluster(tmp_path) as nodes:
        leader, (follower, other) = await nodes.leader(), await others(nodes)
        await nodes.settle()
        leader.controller.request_handlers[Heartbeat] = answer
        waits = asyncio.ensure_future(
            follower.controller.send_request(Heartbeat(1, 0, 0, False), 20_000)
        )
        assert await other.controller.send_request(Heartbeat(2, 0, 0, False), 5000) == Done(0)
        assert (await leader.controller.submit(reserving(1))).error_code is ErrorCode.NONE
        gate.set()
        assert await waits == Done(0)


async def test_a_torn_write_is_truncated_and_fetched_again(tmp_path: Path) -> None:
    async with cluster(tmp_path) as nodes:
        leader, (follower, _) = await nodes.leader(), await others(nodes)
        await nodes.settle()
        follower.confirmed = follower.controller.confirmed
        confirmed = follower.controller.confirmed
        manifest = (follower.data_dir / QUORUM_MANIFEST).read_bytes()
        await leader.controller.submit(reserving(1))
        await nodes.settle()
        await follower.kill()
        follower.confirmed = confirmed
        path = follower.data_dir / METADATA_DIRECTORY / f"{0:020d}.log"
        path.write_bytes(path.read_bytes()[:-5])
        (follower.data_dir / QUORUM_MANIFEST).write_bytes(manifest)
        await follower.start()
        await nodes.settle()
        assert log_bytes(follower) == log_bytes(leader)


async def test_a_committed_record_that_is_damaged_halts_the_node(tmp_path: Path) -> None:
    async with cluster(tmp_path) as nodes:
        follower, _ = await others(nodes)
        await nodes.settle()
        await follower.kill()
        path = follower.data_dir / METADATA_DIRECTORY / f"{0:020d}.log"
        data = bytearray(path.read_bytes())
        data[100] ^= 1
        path.write_bytes(data)
        with pytest.raises(CorruptLog):
            await follower.start()
        assert path.read_bytes() == data


async def test_a_vote_that_cannot_be_read_is_one_clear_error(tmp_path: Path) -> None:
    async with cluster(tmp_path) as nodes:
        follower, _ = await others(nodes)
        await follower.kill()
        (follower.data_dir / QUORUM_STATE).write_bytes(b"{}")
        (follower.data_dir / QUORUM_MANIFEST).unlink()
        with pytest.raises(CorruptCheckpoint, match=rf"cannot use .*{QUORUM_STATE}"):
            await follower.start()


async def test_a_leader_with_a_full_disk_refuses_commands_until_there_is_space(
    tmp_path: Path,
) -> None:
    async with cluster(tmp_path, started=False) as nodes:
        disks, leader = await on_unreliable_disks(nodes)
        end_offset = leader.controller.end_offset
        disks[leader.id].append_error = FULL
        decision = await leader.controller.submit(reserving(1))
        assert decision.error_code is ErrorCode.KAFKA_STORAGE_ERROR
        assert leader.controller.end_offset == end_offset
        disks[leader.id].append_error = None
        assert (await leader.controller.submit(reserving(1))).error_code is ErrorCode.NONE


async def test_a_disk_that_fails_ends_the_node_and_the_others_go_on(tmp_path: Path) -> None:
    async with cluster(tmp_path, started=False) as nodes:
        disks, leader = await on_unreliable_disks(nodes)
        disks[leader.id].flush_error = BROKEN
        with pytest.raises(type(BROKEN)):
            await leader.controller.submit(reserving(1))
        assert leader.failures == [BROKEN]
        leader.is_up = False
        await leader.cut_off()
        second = await nodes.leader()
        assert (await second.controller.submit(reserving(1))).error_code is ErrorCode.NONE


async def test_voters_with_different_configurations_refuse_each_other(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    async with cluster(tmp_path, started=False) as nodes:
        members = nodes[3].members
        voters = {each: members.voters[each] for each in (2, 3)}
        nodes[3].members = replace(members, voters=voters)
        await nodes[3].start()
        await nodes[2].start()
        await until(lambda: "with voters [2, 3], this node with [1, 2, 3]" in caplog.text)
        await until(lambda: "with voters [1, 2, 3], this node with [2, 3]" in caplog.text)
        assert [each.controller.leader_id for each in nodes.up] == [-1, -1]


async def test_too_many_changes_at_once_are_refused(tmp_path: Path) -> None:
    async with cluster(tmp_path, count=1) as nodes:
        record = ProducerIdsReserved(broker_id=1, next_producer_id=5, note="x" * 1000)
        large = CommandResult([record] * 2000)
        decision = await nodes[1].controller.submit(lambda image: large)
        assert decision.error_code is ErrorCode.POLICY_VIOLATION


async def test_a_long_log_is_fetched_in_several_responses(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(metadata_log, "MAX_BATCHES_READ", 50)
    async with cluster(tmp_path) as nodes:
        leader, (follower, _) = await nodes.leader(), await others(nodes)
        await follower.kill()
        record = ProducerIdsReserved(broker_id=1, next_producer_id=5, note="x" * 1000)
        large = CommandResult([record] * 700)
        for _ in range(4):
            assert (await leader.controller.submit(lambda image: large)).error_code == 0
        for _ in range(60):
            await leader.controller.submit(reserving(1))
        await follower.start()
        await nodes.settle()
        assert log_bytes(follower) == log_bytes(leader)


async def test_the_leader_reports_the_progress_of_every_node(tmp_path: Path) -> None:
    async with cluster(tmp_path) as nodes:
        await nodes.observe(4, 1).start()
        leader, (follower, *_) = await nodes.leader(), await others(nodes)
        await nodes.settle()
        await leader.controller.submit(reserving(1))
        await nodes.settle()
        quorum, end_offset = leader.controller.quorum, leader.controller.end_offset
        await until(lambda: [each.end_offset for _, each in quorum.progress()] == [end_offset] * 3)
        assert {node.node_id for node, _ in quorum.progress()} == {1, 2, 3, 4} - {leader.id}
        assert [node.node_id for node, _ in quorum.progress() if not quorum.is_voter(node)] == [4]
        assert all(each.caught_up_ms > 0 for _, each in quorum.progress())
        assert quorum.high_watermark == end_offset
        assert sorted(leader.controller.voters) == list(quorum.voters) == [1, 2, 3]
        assert follower.controller.quorum.progress() == []


@pytest.mark.parametrize("is_outdated", [False, True])
async def test_the_latest_waiting_request_is_sent_unless_its_epoch_is_over(
    tmp_path: Path, is_outdated: bool
) -> None:
    sent: list[Request] = []
    gate = asyncio.Event()

    async def send_to_node(node_id: int, request: Request, on_progress: object) -> None:
        if node_id == 9:  # The state machine itself sends nothing there.
            sent.append(request)
            await gate.wait()

    async with cluster(tmp_path) as nodes:
        leader, followers = await nodes.leader(), await others(nodes)
        await nodes.settle()
        for node in followers:
            await node.kill()
        quorum, end = leader.controller.quorum, EpochAndOffset(0, 0)
        quorum._send_to_node = send_to_node
        first, replaced, latest = (
            VoteRequest(quorum.epoch, quorum.me, EpochAndOffset(1, offset), is_pre_vote=True)
            for offset in range(3)
        )
        quorum._send(SendRequest(-1, 9, first))
        await until(lambda: sent)
        quorum._send(SendRequest(-2, 9, replaced))
        quorum._send(SendRequest(-3, 9, latest))
        if is_outdated:
            voter = followers[0].controller.quorum.me
            await quorum.handle_request(VoteRequest(first.epoch + 1, voter, end, is_pre_vote=False))
            assert quorum.epoch > latest.epoch
        gate.set()
        await quorum._sent[9, VoteRequest]
        assert sent == ([first] if is_outdated else [first, latest])
