"""Elections for many partitions, and the balance of leaders."""

from random import Random

import pytest

from minikafka.broker.controller import elections
from minikafka.broker.controller.elections import balance, elect_leaders
from minikafka.broker.controller.partitions import Election
from minikafka.broker.controller.topics import NewTopic, create_topic
from minikafka.broker.metadata.records import PartitionChanged
from minikafka.broker.raft.messages import NO_NODE
from minikafka.protocol.control import EpochEnd, EpochStart, LogDetails
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.primitives import NO_EPOCH

from .story import Story, result_of


def two_topics() -> Story:
    """Broker 2 leads both: `orders`, which prefers broker 1, and `news`, which prefers 2."""
    story = Story()
    assignments = {0: (2, 1)}
    topic = NewTopic("news", -1, -1, assignments)
    story.commit(create_topic(story.image, story.config, topic, Random(2)))
    for line in ("fence 1", "unfence 1", "isr 1 2 3"):
        story.play(line)
    assert story.partition.leader == 2
    return story


def test_an_election_for_all_partitions_reports_only_the_necessary_ones() -> None:
    story = two_topics()
    decision = result_of(
        elect_leaders(story.image, story.config, None, Election.PREFERRED, story.log_ends)
    )
    assert decision.value == {("orders", 0): ErrorCode.NONE}
    story.commit(decision)
    assert story.partition.leader == 1


def test_each_partition_that_is_named_has_an_outcome() -> None:
    story = two_topics()
    named = [("news", 0), ("orders", 0), ("orders", 7), ("none", 0), ("orders", 0)]
    decision = result_of(
        elect_leaders(story.image, story.config, named, Election.PREFERRED, story.log_ends)
    )
    assert decision.value == {
        ("news", 0): ErrorCode.ELECTION_NOT_NEEDED,
        ("orders", 0): ErrorCode.NONE,
        ("orders", 7): ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ("none", 0): ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    }
    assert len(decision.records) == 1


def test_the_balance_restores_the_preferred_leaders() -> None:
    story = two_topics()
    assert (
        len(story.commit(result_of(balance(story.image, story.config, story.log_ends))).records)
        == 1
    )
    assert story.partition.leader == 1
    assert result_of(balance(story.image, story.config, story.log_ends)).records == []


def test_the_balance_elects_only_in_sync_replicas() -> None:
    story = Story()
    for line in ("fence 1", "unfence 1"):
        story.play(line)
    assert result_of(balance(story.image, story.config, story.log_ends)).records == []


def test_one_balance_moves_a_bounded_number(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(elections, "MAX_ELECTIONS", 2)
    story = Story()
    topic = NewTopic("many", -1, -1, dict.fromkeys(range(5), (1, 2)))
    story.commit(create_topic(story.image, story.config, topic, Random(2)))
    story.play("move 2 3 1")
    story.commit(
        result_of(
            elect_leaders(story.image, story.config, None, Election.PREFERRED, story.log_ends)
        )
    )
    for name in ("many", "orders"):
        for index, partition in story.image.topics[name].partitions.items():
            change = {"topic_id": story.image.topics[name].topic_id, "index": index}
            record = PartitionChanged(**change, leader=partition.replicas[1])
            story.image.apply(record)
    moved = [
        len(story.commit(result_of(balance(story.image, story.config, story.log_ends))).records)
        for _ in range(4)
    ]
    assert moved == [2, 2, 2, 0]


def test_the_balance_elects_uncleanly_where_that_was_allowed_too_late() -> None:
    story = Story()
    for line in ("isr 1", "fence 1", "fence 2", "crash 3", "unfence 3"):
        story.play(line)
    assert story.partition.leader == NO_NODE
    assert result_of(balance(story.image, story.config, story.log_ends)).records == []
    story.image.topics["orders"].configs["unclean.leader.election.enable"] = "true"
    story.commit(result_of(balance(story.image, story.config, story.log_ends)))
    assert story.partition.leader == 3


@pytest.mark.parametrize(("end_offset", "leader"), [(8, 2), (9, 3), (10, 3)])
def test_a_later_last_epoch_beats_an_eligible_log_only_if_it_reaches_its_end(
    end_offset: int, leader: int
) -> None:
    """A flipped bit may have raised the epoch of a replica that lacks acknowledged records."""
    story = Story()
    for line in ("fence 3", "fence 2", "crash 1"):
        story.play(line)
    story.register(2, has_crashed=True)
    for line in ("unfence 1", "unfence 2", "unfence 3", "log 1 0 5", "log 2 0 9"):
        story.play(line)
    assert (story.partition.leader, story.partition.elr) == (NO_NODE, (2,))
    story.report(3, last_epoch=1, end_offset=end_offset)
    assert story.partition.leader == leader


@pytest.mark.parametrize(("is_empty", "leader"), [(True, 3), (False, 2)])
def test_the_only_batch_of_an_epoch_beats_an_eligible_log_only_if_that_is_empty(
    is_empty: bool, leader: int
) -> None:
    """An empty log knows the epoch of a batch that it has lost, and has no record to defend."""
    story = after_crashes(Story())
    story.report(2, last_epoch=1, end_offset=9, details=(LogDetails(1, is_empty),))
    story.report(3, last_epoch=1, end_offset=10, details=(LogDetails(0),))
    assert story.partition.leader == leader


@pytest.mark.parametrize(
    ("start", "leader"),
    [
        pytest.param(EpochStart(1, 5, 77, False), 3, id="the same beginning"),
        pytest.param(EpochStart(1, 5, 78, False), 2, id="another batch"),
        pytest.param(EpochStart(1, 4, 78, True), 2, id="an earlier beginning"),
        pytest.param(EpochStart(1, 6, 78, False), 2, id="a later beginning"),
        pytest.param(EpochStart(1, 6, 78, True), 3, id="a deleted beginning"),
        pytest.param(EpochStart(2, 9, 78, False), 3, id="a later epoch after the end"),
        pytest.param(EpochStart(2, 8, 78, False), 2, id="a later epoch before the end"),
        pytest.param(EpochStart(2, 8, 78, True), 2, id="a later epoch at the log start"),
    ],
)
def test_a_longer_log_beats_an_eligible_one_only_if_their_epochs_agree(
    start: EpochStart, leader: int
) -> None:
    assert leader_among(start, EpochStart(1, 5, 77, False)) == leader


def test_an_eligible_log_may_have_deleted_the_beginning_of_an_epoch() -> None:
    eligible = EpochStart(1, 6, 78, True)
    assert leader_among(EpochStart(1, 5, 77, False), eligible) == 3


@pytest.mark.parametrize(("eligible_crc", "longer_crc"), [(77, -1), (-1, 77)])
def test_a_damaged_first_batch_of_an_epoch_does_not_cost_the_end_of_the_longer_log(
    eligible_crc: int, longer_crc: int
) -> None:
    """The eligible log may have lost acknowledged records, and the damage can be repaired."""
    eligible = EpochStart(1, 5, eligible_crc, False)
    assert leader_among(EpochStart(1, 5, longer_crc, False), eligible) == 3


@pytest.mark.parametrize(("offset", "leader"), [(8, 2), (9, 3)])
def test_an_eligible_log_without_epoch_starts_is_compared_by_its_end(
    offset: int, leader: int
) -> None:
    assert leader_among(EpochStart(2, offset, 78, False)) == leader


@pytest.mark.parametrize(("last_epoch", "leader"), [(0, 2), (1, 3)])
def test_a_log_gives_way_only_to_replicas_that_were_in_sync_after_its_last_epoch(
    last_epoch: int, leader: int
) -> None:
    """Broker 3 has left the ISR first. With a record of epoch 1, it has copied more since."""
    story = Story()
    for line in ("fence 3", "fence 1", "unfence 1", "isr 1 2", "crash 1", "crash 2"):
        story.play(line)
    for line in ("unfence 1", "unfence 2", "unfence 3"):
        story.play(line)
    story.report(1, last_epoch=0, end_offset=5)
    story.report(
        2,
        last_epoch=0,
        end_offset=9,
        details=(LogDetails(0, False, (EpochStart(0, 0, 77, False),)),),
    )
    story.report(
        3,
        last_epoch=last_epoch,
        end_offset=12,
        details=(LogDetails(last_epoch, False, (EpochStart(0, 0, 78, False),)),),
    )
    assert story.partition.leader == leader


@pytest.mark.parametrize(("crc", "leader"), [(77, 3), (70, 2)])
def test_the_last_batch_of_an_eligible_log_is_compared_with_the_end_of_the_same_epoch(
    crc: int, leader: int
) -> None:
    story, earlier = after_crashes(Story()), EpochEnd(epoch=0, offset=4, crc=70)
    eligible = LogDetails(1, epoch_ends=(earlier, EpochEnd(epoch=1, offset=8, crc=77)))
    longer = LogDetails(2, epoch_ends=(earlier, EpochEnd(epoch=1, offset=8, crc=crc)))
    story.report(2, last_epoch=1, end_offset=9, details=(eligible,))
    story.report(3, last_epoch=2, end_offset=12, details=(longer,))
    assert story.partition.leader == leader


def test_a_longer_log_is_not_elected_if_its_broker_was_fenced_after_its_report() -> None:
    story = after_crashes(Story())
    for line in ("log 3 0 12", "fence 3", "log 2 0 9"):
        story.play(line)
    assert story.partition.leader == 2


@pytest.mark.parametrize(("end_offset", "leader"), [(9, 2), (0, 3)])
def test_an_eligible_log_without_a_known_epoch_gives_way_only_if_it_is_empty(
    end_offset: int, leader: int
) -> None:
    story = after_crashes(Story())
    story.report(2, last_epoch=NO_EPOCH, end_offset=end_offset)
    story.report(3, last_epoch=0, end_offset=12)
    assert story.partition.leader == leader


@pytest.mark.parametrize(("last_epoch", "leader"), [(1, 2), (2, 3)])
def test_an_eligible_log_gives_way_only_if_it_has_an_epoch_since_the_last_unclean_election(
    last_epoch: int, leader: int
) -> None:
    """Otherwise the longer log may end with records that the unclean election has discarded."""
    story = Story()
    for line in ("fence 3", "fence 2", "fence 1", "unfence 3", "log 3 0 5", "elect unclean"):
        story.play(line)
    for line in ("unfence 1", "unfence 2", "isr 1 2 3", "elect preferred"):
        story.play(line)
    assert after_crashes(story).partition.unclean_epoch == 2
    story.report(2, last_epoch, end_offset=9)
    story.report(3, last_epoch, end_offset=12)
    assert story.partition.leader == leader


def after_crashes(story: Story) -> Story:
    """Leave the partition without a leader. Only broker 2 is eligible, and it has crashed.

    Broker 1 has reported 5 records, and the reports of brokers 2 and 3 are still missing.
    """
    for line in ("fence 3", "fence 2", "crash 1"):
        story.play(line)
    story.register(2, has_crashed=True)
    for line in ("unfence 1", "unfence 2", "unfence 3", "log 1 0 5"):
        story.play(line)
    return story


def leader_among(longer: EpochStart, eligible: EpochStart | None = None) -> int:
    """Return the leader if the eligible broker 2 has 9 records, and broker 3 has 12."""
    story = after_crashes(Story())
    details = (LogDetails(1, epoch_starts=(eligible,) if eligible else ()),)
    story.report(2, last_epoch=1, end_offset=9, details=details)
    details = (LogDetails(longer.epoch, epoch_starts=(longer,)),)
    story.report(3, last_epoch=longer.epoch, end_offset=12, details=details)
    return story.partition.leader
