"""Each test reproduces a way in which Kafka or this broker has lost replicated records."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

import pytest

from minikafka.broker.controller.command import CommandResult
from minikafka.broker.log.files import StorageError
from minikafka.broker.metadata.records import BrokerState, PartitionChanged
from minikafka.broker.replica import appending, deleting, leading
from minikafka.broker.replica.fetcher import apply_response
from minikafka.protocol.api.fetch import EpochEndOffset, FetchResponsePartition
from minikafka.protocol.errors import ErrorCode

from ...sim.crash import Way
from ...sim.faults import ENOSPC, NO_FAULT, Fault
from ..in_process import batch_of
from .replica_world import MAX_LAG_MS, TOPIC_ID, WALL_MS, World


@pytest.fixture
def world() -> World:
    """Three brokers, all in sync; the first leads, and min.insync.replicas is 2."""
    return World()


def replicate(world: World, *values: bytes) -> None:
    """Write records to the leader and all its followers, and acknowledge them."""
    leader = world.now.leader
    for value in values:
        world.produce(leader, value)
    followers = [each for each in world.now.isr if each != leader]
    world.fetch(*followers, rounds=3)
    world.check()


@contextmanager
def full_disk(world: World, broker_id: int) -> Iterator[None]:
    """Fill a broker's disk during the block."""
    disk = world.brokers[broker_id].disk
    disk.fault = Fault("write", 1, ENOSPC, stays=True)
    yield
    disk.fault = NO_FAULT


def test_acknowledged_records_survive_a_restart_followed_by_an_election(world: World) -> None:
    """KIP-101: the follower truncated to an outdated high watermark, and was then elected."""
    world.produce(1, b"a")
    world.fetch(2, 3)
    world.fetch(2, 3)
    assert [acked.value for acked in world.acked] == [b"a"]
    assert world.partition(2).high_watermark == 0
    world.crash(2)
    world.restart(2)
    world.settled()
    assert world.values(2) == {0: b"a"}
    world.stand(2, BrokerState.UNFENCED)
    world.settled()
    world.fetch(2)
    assert world.change_isr(1) is ErrorCode.NONE
    world.crash(1)
    world.stand(1, BrokerState.FENCED)
    world.settled()
    assert world.now.leader == 2
    assert world.values(2) == {0: b"a"}
    world.check()


def test_logs_that_diverged_in_two_elections_become_equal(world: World) -> None:
    """KIP-279: the follower asked incorrectly about an epoch that the leader did not know."""
    replicate(world, b"a")
    world.produce(1, b"lost in epoch 0", acks=1)
    world.elect(2)
    world.settled()
    world.produce(2, b"lost in epoch 1", acks=1)
    world.elect(3)
    world.settled()
    world.produce(3, b"kept", acks=1)
    world.fetch(1, 2, rounds=2)
    kept = {0: b"a", 1: b"kept"}
    assert [world.values(each) for each in (1, 2, 3)] == [kept] * 3
    epochs = world.partition(3).epochs.entries
    assert [world.partition(each).epochs.entries for each in (1, 2)] == [epochs] * 2
    world.check()


def test_a_fetch_in_another_leader_epoch_is_fenced(world: World) -> None:
    """KIP-320: brokers that had missed an election sent or answered fetches in the wrong epoch."""
    replicate(world, b"a")
    world.produce(1, b"b", acks=1)
    late = world.ask(3)
    world.elect(2)
    world.settled(1)
    assert late is not None
    before = world.partition(1).high_watermark
    assert world.answer(late).error_code == ErrorCode.FENCED_LEADER_EPOCH
    assert world.partition(1).high_watermark == before
    world.settled(3)
    early = world.ask(3, leader_id=2)
    assert early is not None
    assert world.answer(early).error_code == ErrorCode.UNKNOWN_LEADER_EPOCH
    world.settled(2)
    assert world.answer(early).error_code == ErrorCode.NONE
    world.check()


def test_a_response_of_an_earlier_leader_epoch_is_ignored(world: World) -> None:
    replicate(world, b"a")
    world.produce(1, b"b", acks=1)
    question = world.ask(3)
    assert question is not None
    answer = world.answer(question)
    world.elect(2)
    world.settled()
    assert not world.hear(question, answer)
    assert world.values(3) == {0: b"a"}


def test_epochs_without_records_are_resolved_in_one_round(world: World) -> None:
    """KAFKA-7415, KAFKA-10706: elections without records caused endless truncations."""
    replicate(world, b"a")
    for leader in (2, 3, 2):
        world.elect(leader)
        world.settled()
        partition = world.partition(leader)
        assert partition.epochs.entries[-1] == (world.now.leader_epoch, 1)
    world.produce(2, b"b", acks=1)
    assert world.partition(3).epochs.entries == [(0, 0), (2, 1)]
    assert world.fetch(3).diverging_epoch == EpochEndOffset(epoch=0, end_offset=1)
    assert world.partition(3).epochs.entries == [(0, 0)]
    world.fetch(1, 3)
    for follower in (1, 3):
        assert world.values(follower) == {0: b"a", 1: b"b"}
        assert world.partition(follower).epochs.entries == [(0, 0), (3, 1)]
    world.check()


@pytest.mark.parametrize("way", [Way.NOTHING, Way.KILLED])
def test_epoch_0_is_known_after_a_crash(world: World, way: Way) -> None:
    """KAFKA-10432: log recovery ignored epoch 0."""
    replicate(world, b"a")
    for each in (1, 2):
        world.crash(each, way)
        world.restart(each)
        world.settled()
        assert world.partition(each).epochs.entries[0] == (0, 0)


def test_the_high_watermark_of_a_diverging_response_is_ignored(world: World) -> None:
    """KAFKA-14704: records that the follower had to truncate seemed to be committed."""
    replicate(world, b"a")
    world.produce(1, b"not committed", acks=1)
    assert world.partition(1).high_watermark == 1
    world.elect(2)
    world.settled()
    world.produce(2, b"b")
    world.produce(2, b"c")
    world.fetch(3, rounds=3)
    assert world.partition(2).high_watermark == 3
    question = world.ask(1)
    assert question is not None
    answer = world.answer(question)
    assert answer.diverging_epoch.epoch == 0
    assert answer.high_watermark == 3
    world.hear(question, answer)
    assert world.partition(1).high_watermark == 1
    assert not world.kept_aside(1)
    world.check()


def test_a_late_first_attempt_is_refused_like_the_second(world: World) -> None:
    """The attempts use two connections; between them the follower was fenced and unfenced."""
    world.stand(3, BrokerState.FENCED)
    world.stand(3, BrokerState.UNFENCED)
    world.settled()
    replicate(world, b"a")
    world.fetch(3, rounds=2)
    proposal = world.propose(1)
    world.stand(3, BrokerState.FENCED)
    assert world.decide_isr(1, proposal) is ErrorCode.INELIGIBLE_REPLICA
    world.hear_isr(1, proposal, ErrorCode.INELIGIBLE_REPLICA)
    world.stand(3, BrokerState.UNFENCED)
    assert world.decide_isr(1, proposal) is ErrorCode.INVALID_UPDATE_VERSION
    world.check()


def test_an_isr_counts_after_all_earlier_decisions(world: World) -> None:
    """min.insync.replicas grows, but the leader learns of a smaller ISR before that."""
    world = World(min_isr=1)
    replicate(world, b"a")
    world.clock.now_ms += MAX_LAG_MS + 1
    world.produce(1, b"b")
    leading.shrink_isr(world.partition(1), world.clock.now_ms)
    world.set_min_isr(2)
    proposal = world.propose(1)
    world.hear_isr(1, proposal, world.decide_isr(1, proposal))
    assert (world.now.isr, world.now.elr) == ((1,), (2, 3))
    assert world.partition(1).high_watermark == 1
    world.check()
    world.settled()
    assert world.partition(1).isr == (1,)
    assert world.partition(1).high_watermark == 1
    world.check()


def test_the_last_remaining_replica_has_all_acknowledged_records(world: World) -> None:
    """KAFKA-15583, KIP-966: below min.insync.replicas nothing is acknowledged, not even later."""
    replicate(world, b"a")
    for each in (2, 3):
        world.crash(each)
        world.stand(each, BrokerState.FENCED)
    world.settled()
    assert (world.now.isr, world.now.elr) == ((1,), (3,))
    assert world.produce(1, b"b").error_code is ErrorCode.NOT_ENOUGH_REPLICAS
    world.produce(1, b"b", acks=1)
    assert world.partition(1).high_watermark == 1
    world.crash(1)
    world.restart(1, wiped=True)
    world.stand(1, BrokerState.UNFENCED)
    assert (world.now.isr, world.now.leader) == ((), -1), "it has lost what it had"
    world.restart(3)
    world.stand(3, BrokerState.UNFENCED)
    world.settled()
    assert world.now.leader == 3
    assert world.values(3) == {0: b"a"}
    world.check()


def test_a_replica_that_lost_its_disk_cannot_join_by_an_earlier_fetch(world: World) -> None:
    """KAFKA-13916, KAFKA-14617, KAFKA-14140: its old offsets say nothing about the new disk."""
    replicate(world, b"a")
    world.stand(3, BrokerState.FENCED)
    world.stand(3, BrokerState.UNFENCED)
    world.settled()
    assert world.now.isr == (1, 2)
    late = world.ask(3)
    assert late is not None
    world.answer(late)
    leader_id, proposal = world.proposals.pop()
    assert (leader_id, proposal.isr) == (1, (1, 2, 3))
    world.crash(3)
    world.restart(3, wiped=True)
    world.stand(3, BrokerState.UNFENCED)
    assert world.decide_isr(1, proposal) is ErrorCode.INELIGIBLE_REPLICA
    world.settled()
    world.hear_isr(1, proposal, world.decide_isr(1, proposal))
    assert world.partition(1).isr_proposal is None
    assert world.answer(late).error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert world.partition(1).isr_proposal is None
    assert world.now.isr == (1, 2)
    world.check()


def test_a_fetch_of_an_earlier_registration_does_not_move_the_high_watermark(world: World) -> None:
    replicate(world, b"a")
    world.produce(1, b"b")
    world.fetch(2)
    late = world.ask(3)
    world.fetch(2, 3)
    again = world.ask(3)
    assert late is not None
    assert again is not None
    world.crash(3)
    world.restart(3, wiped=True)
    world.settled(1)
    assert world.answer(again).error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
    in_sync = world.partition(1).role.in_sync
    assert in_sync is not None
    assert in_sync.followers[3].log_end_offset == 1


def test_waiting_producers_get_an_error_when_leadership_is_lost(world: World) -> None:
    appended = world.produce(1, b"a")
    assert world.partition(1).acks_outcome(appended) is None
    world.elect(2)
    world.settled(1)
    assert world.partition(1).acks_outcome(appended) is ErrorCode.NOT_LEADER_OR_FOLLOWER
    refused = world.produce(1, b"b", acks=1)
    assert refused.error_code is ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert world.acked == []


def test_truncated_records_are_not_acknowledged_after_a_new_election(world: World) -> None:
    """A request for two partitions still waits when one is lost, and may check it much later."""
    replicate(world, b"a")
    lost = world.append(1, b"lost")
    world.brokers[1].waiting.clear()
    world.elect(2)
    world.settled()
    world.produce(2, b"b", acks=1)
    world.fetch(1, 3, rounds=2)
    world.change_isr(2)
    world.settled()
    world.elect(1)
    world.settled()
    replicate(world, b"c")
    assert world.partition(1).high_watermark > lost.next_offset
    assert world.partition(1).acks_outcome(lost) is ErrorCode.NOT_LEADER_OR_FOLLOWER


def test_a_leader_that_stays_in_a_new_epoch_acknowledges_waiting_records(world: World) -> None:
    waiting = world.append(1, b"a")
    world.brokers[1].flush()
    before = world.now
    epochs = {"leader_epoch": before.leader_epoch + 1, "partition_epoch": 1}
    record = PartitionChanged(topic_id=TOPIC_ID, index=0, **epochs)
    world._decide(CommandResult([record]))
    world.settled()
    assert world.partition(1).acks_outcome(waiting) is None
    world.fetch(2, 3, rounds=2)
    assert world.partition(1).acks_outcome(waiting) is ErrorCode.NONE


def test_a_retry_waits_for_the_followers_like_the_first_attempt(world: World) -> None:
    partition, batch = world.partition(1), batch_of(b"a", producer=(7, 0, 0))
    first = appending.append(partition, memoryview(bytearray(batch)), WALL_MS, -1)
    partition.write()
    world.brokers[1].flush()
    retry = appending.append(partition, memoryview(bytearray(batch)), WALL_MS, -1)
    assert (retry.error_code, retry.base_offset) == (0, first.base_offset)
    assert partition.acks_outcome(retry) is None
    world.fetch(2, 3, rounds=2)
    assert partition.acks_outcome(retry) is ErrorCode.NONE
    assert partition.log.log_end_offset == 1


def test_a_starting_node_with_old_metadata_starts_no_epoch(world: World) -> None:
    """The log may have lost its end: no epoch starts there, and the next leader knows better."""
    replicate(world, b"a")
    led = replace(world.now, leader_epoch=5)
    partition = world.partition(2)
    partition.lead(led, {}, 0, is_suspended=True)
    assert partition.epochs.entries == [(0, 0)]
    partition.suspend(False)
    assert partition.epochs.entries == [(0, 0), (5, 1)]


def test_a_sole_leader_advances_the_high_watermark_when_it_may_serve_again(world: World) -> None:
    partition = world.partition(1)
    alone = replace(world.now, replicas=(1,), isr=(1,), leader_epoch=5)
    world.produce(1, b"a")
    partition.lead(alone, {}, 0, is_suspended=True)
    assert partition.high_watermark == 0
    partition.suspend(False)
    assert partition.high_watermark == 1


def test_a_leader_without_a_lease_serves_no_client(world: World) -> None:
    replicate(world, b"a")
    waiting = world.produce(1, b"b")
    partition = world.partition(1)
    partition.suspend(True)
    assert partition.acks_outcome(waiting) is ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert partition.refuse_as_leader(0) is ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert world.fetch(2).error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
    partition.suspend(False)
    assert partition.refuse_as_leader(0) is ErrorCode.NONE
    world.fetch(2, 3, rounds=2)
    assert partition.high_watermark == 2


def test_followers_continue_after_a_small_read_below_the_high_watermark(world: World) -> None:
    """For example, the metrics read one batch to find the age of a group's next record."""
    replicate(world, b"a")
    world.produce(1, b"b")
    world.fetch(2, 3)
    assert world.partition(1).read(0, 1, True) is not None
    world.produce(1, b"c")
    world.fetch(2, 3, rounds=2)
    assert [acked.value for acked in world.acked] == [b"a", b"b", b"c"]


def test_a_new_leader_first_has_to_learn_the_high_watermark(world: World) -> None:
    world.produce(1, b"a")
    world.fetch(2, 3)
    world.fetch(2, 3)
    assert world.partition(2).high_watermark == 0
    world.elect(2)
    world.settled()
    partition = world.partition(2)
    assert not partition.is_high_watermark_known
    assert partition.high_watermark == 0
    world.fetch(3)
    assert partition.is_high_watermark_known
    assert partition.high_watermark == 1


def test_a_follower_below_the_leaders_log_start_restarts_there(world: World) -> None:
    replicate(world, b"a", b"b")
    world.crash(3)
    world.stand(3, BrokerState.FENCED)
    world.settled()
    replicate(world, b"c", b"d")
    assert deleting.delete_records(world.partition(1), 3) is ErrorCode.NONE
    world.brokers[3].save_checkpoints()
    world.restart(3)
    world.stand(3, BrokerState.UNFENCED)
    world.settled()
    answer = world.fetch(3)
    assert answer.error_code == ErrorCode.OFFSET_OUT_OF_RANGE
    follower = world.partition(3)
    assert (follower.log.log_start_offset, follower.log.log_end_offset) == (3, 3)
    world.fetch(3)
    assert world.values(3) == {3: b"d"}
    assert follower.epochs.entries == [(0, 3)]
    world.brokers[3].save_checkpoints()
    world.crash(3)
    world.restart(3)
    assert world.values(3) == {3: b"d"}


def test_a_compacted_follower_removes_only_the_epochs_that_the_cluster_lost(world: World) -> None:
    replicate(world, b"a")
    for leader in 2, 3:
        world.elect(leader)
        world.settled()
        world.produce(leader, b"forgotten", acks=1)
        world.fetch(*{1, 2, 3} - {leader}, rounds=3)
    follower = world.partition(1)
    follower.leader_epoch, follower.cleaned_offset = 1, 3
    answer = FetchResponsePartition(
        partition_index=0, error_code=ErrorCode.OFFSET_OUT_OF_RANGE, high_watermark=-1, records=b""
    )
    while apply_response(follower, answer, world.brokers[1].replicas.files, WALL_MS, 1, None):
        pass
    assert world.values(1) == {0: b"a"}


def test_a_log_start_within_a_batch_is_replicated(world: World) -> None:
    world.produce(1, b"a", b"b", b"c")
    world.fetch(2, rounds=2)
    world.fetch(3, rounds=1)
    world.crash(3)
    world.restart(3, wiped=True)
    world.stand(3, BrokerState.UNFENCED)
    world.settled()
    world.fetch(2, rounds=2)
    assert deleting.delete_records(world.partition(1), 2) is ErrorCode.NONE
    world.fetch(3, rounds=3)
    follower = world.partition(3)
    assert (follower.log.log_start_offset, follower.log.log_end_offset) == (2, 3)
    assert follower.log.segments[0].base_offset == 0


def test_a_new_replica_copies_a_log_that_starts_within_a_batch_after_a_full_disk(
    world: World,
) -> None:
    world.produce(1, b"a", b"b", b"c")
    world.fetch(2, 3, rounds=2)
    assert deleting.delete_records(world.partition(1), 1) is ErrorCode.NONE
    world.crash(3)
    world.restart(3, wiped=True)
    world.stand(3, BrokerState.UNFENCED)
    world.settled()
    world.fetch(3)
    with full_disk(world, 3):
        world.fetch(3)
    assert world.values(3) == {}
    world.fetch(3, rounds=2)
    log = world.partition(3).log
    assert (log.log_start_offset, log.log_end_offset) == (1, 3)


@pytest.mark.parametrize("is_down", [False, True])
def test_after_an_unclean_election_a_replica_takes_over_the_leaders_log(is_down: bool) -> None:
    world = World(min_isr=1)
    replicate(world, b"a")
    world.stand(2, BrokerState.FENCED)
    world.stand(3, BrokerState.FENCED)
    world.settled()
    world.produce(1, b"b")
    assert world.partition(1).high_watermark == 2
    world.brokers[1].save_checkpoints()
    if is_down:
        world.crash(1)
    world.stand(1, BrokerState.FENCED)
    world.stand(2, BrokerState.UNFENCED)
    world.elect_unclean()
    world.settled()
    world.produce(2, b"c")
    if is_down:
        world.restart(1)
    world.settled()
    world.fetch(1, rounds=3)
    assert world.values(1) == {0: b"a", 1: b"c"}
    assert list(world.kept_aside(1).values()) == [[b"b"]]


def test_a_truncation_first_lowers_the_checkpoints_on_disk(world: World) -> None:
    replicate(world, b"a")
    world.produce(1, b"b", b"c", acks=1)
    world.brokers[1].save_checkpoints()
    world.elect(2)
    world.settled()
    world.fetch(1)
    assert world.values(1) == {0: b"a"}
    world.crash(1, Way.KILLED)
    world.restart(1)
    assert world.values(1) == {0: b"a"}


def test_truncated_records_do_not_return_after_a_crash(world: World) -> None:
    replicate(world, b"a")
    world.produce(1, b"b", acks=1)
    world.produce(1, b"c", acks=1)
    world.fetch(2)
    world.elect(3)
    world.settled()
    world.produce(3, b"x", acks=1)
    world.elect(2)
    world.settled()
    world.fetch(3)
    assert world.values(3) == {0: b"a"}
    world.crash(3, Way.NOTHING)
    world.restart(3)
    world.settled()
    assert world.values(3) == {0: b"a"}
    world.fetch(3, rounds=2)
    assert world.values(3) == {0: b"a", 1: b"b", 2: b"c"}


def test_producer_state_follows_the_leaders_log(world: World) -> None:
    def send(leader: int, sequence: int) -> ErrorCode:
        batch = batch_of(b"v%d" % sequence, producer=(9, 0, sequence))
        appended = appending.append(world.partition(leader), memoryview(batch), WALL_MS, 1)
        world.partition(leader).write()
        world.brokers[leader].flush()
        return appended.error_code

    for sequence in range(3):
        assert send(1, sequence) is ErrorCode.NONE
        if sequence < 2:
            world.fetch(2, 3, rounds=2)
    world.elect(2)
    world.settled()
    assert send(2, 2) is ErrorCode.NONE, "a retry of what was lost is taken"
    assert send(2, 2) is ErrorCode.NONE
    assert world.partition(2).log.log_end_offset == 3, "and is a duplicate then"
    world.fetch(1, rounds=2)
    ours, theirs = (dict(world.partition(each).producers.items()) for each in (1, 2))
    assert [batch[:4] for batch in ours[9].batches] == [batch[:4] for batch in theirs[9].batches]


def test_an_epoch_not_saved_on_a_full_disk_is_read_from_the_log(world: World) -> None:
    replicate(world, b"a")
    world.elect(2)
    world.settled()
    world.produce(2, b"b", acks=1)
    with full_disk(world, 2), pytest.raises(StorageError):
        world.brokers[2].save_checkpoints()
    world.crash(2, Way.NOTHING)
    world.restart(2)
    assert world.partition(2).epochs.entries == [(0, 0), (1, 1)]


def test_truncation_removes_epochs_from_the_disk(world: World) -> None:
    replicate(world, b"a")
    world.elect(2)
    world.settled()
    world.produce(2, b"lost", acks=1)
    world.brokers[2].save_checkpoints()
    world.elect(3)
    world.settled()
    world.produce(3, b"b", acks=1)
    world.fetch(2, rounds=3)
    assert world.values(2) == {0: b"a", 1: b"b"}
    for way in (Way.KILLED, Way.NOTHING):
        world.crash(2, way)
        world.restart(2)
        assert world.partition(2).epochs.entries == [(0, 0), (2, 1)]


def test_an_epoch_is_saved_before_its_records_are_confirmed(world: World) -> None:
    replicate(world, b"a")
    for each in (2, 3):
        world.crash(each, Way.KILLED)
        world.restart(each)
        world.stand(each, BrokerState.UNFENCED)
        world.settled()
        world.fetch(each, rounds=2)
        assert world.change_isr(1) is ErrorCode.NONE
        world.settled()
    world.elect(2)
    world.settled()
    world.produce(2, b"b", acks=1)
    world.fetch(3, rounds=2)
    for each in (2, 3):
        world.brokers[each].save_checkpoints()
        world.crash(each, Way.NOTHING)
        world.restart(each)
        assert world.values(each) == {0: b"a", 1: b"b"}
        assert world.partition(each).epochs.entries == [(0, 0), (1, 1)]


def test_truncation_waits_for_disk_space_for_the_checkpoints(world: World) -> None:
    replicate(world, b"a")
    batch = batch_of(b"lost", producer=(9, 0, 0))
    appending.append(world.partition(1), memoryview(batch), WALL_MS, 1)
    world.partition(1).write()
    world.brokers[1].flush()
    world.brokers[1].save_checkpoints()
    world.elect(2)
    world.settled()
    world.produce(2, b"b", acks=1)
    with full_disk(world, 1):
        for _ in range(2):
            with pytest.raises(StorageError):
                world.fetch(1)
    assert world.values(1) == {0: b"a", 1: b"lost"}
    assert len(world.partition(1).producers) == 1
    world.fetch(1)
    assert world.values(1) == {0: b"a"}
    assert len(world.partition(1).producers) == 0


def test_a_stopped_follower_leaves_the_isr_and_rejoins(world: World) -> None:
    replicate(world, b"a")
    leader = world.partition(1)
    world.clock.now_ms += MAX_LAG_MS // 2
    world.fetch(2)
    leading.shrink_isr(leader, world.clock.now_ms)
    assert leader.isr_proposal is None
    world.produce(1, b"b")
    world.clock.now_ms += MAX_LAG_MS // 2 + 1
    world.fetch(2, rounds=2)
    leading.shrink_isr(leader, world.clock.now_ms)
    assert world.propose(1).isr == (1, 2)
    assert leader.high_watermark == 1, "it is proposed, not committed"
    world.change_isr(1)
    assert world.now.isr == (1, 2)
    assert leader.high_watermark == 2
    world.fetch(3, rounds=2)
    assert world.propose(1).isr == (1, 2, 3)
    world.change_isr(1)
    assert world.now.isr == (1, 2, 3)
    world.settled()
    world.check()


def test_the_high_watermark_survives_a_new_epoch(world: World) -> None:
    replicate(world, b"a", b"b")
    before = world.partition(2).high_watermark
    world.elect(2)
    world.settled()
    assert world.partition(2).high_watermark == before
