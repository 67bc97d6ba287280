"""AlterPartition: changes of the ISR, and the refusal of outdated ones."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from minikafka.broker.controller.isr import ANY_EPOCH, alter_partition
from minikafka.broker.metadata.records import BrokerState
from minikafka.protocol.control import AlterPartition, IsrMember, PartitionIsr

from .story import Story, result_of

type Change = Callable[[PartitionIsr], PartitionIsr]

REFUSED: list[tuple[str, Change]] = [
    ("UNKNOWN_TOPIC_ID", lambda isr: replace(isr, topic_id=b"9" * 16)),
    ("UNKNOWN_TOPIC_OR_PARTITION", lambda isr: replace(isr, index=1)),
    ("NOT_CONTROLLER", lambda isr: replace(isr, leader_epoch=2)),
    ("NOT_CONTROLLER", lambda isr: replace(isr, leader_epoch=0, partition_epoch=3)),
    ("FENCED_LEADER_EPOCH", lambda isr: replace(isr, leader_epoch=0, partition_epoch=0)),
    ("INVALID_UPDATE_VERSION", lambda isr: replace(isr, partition_epoch=0)),
    ("INVALID_REQUEST", lambda isr: replace(isr, isr=isr.isr[1:])),
    ("INVALID_REQUEST", lambda isr: replace(isr, isr=isr.isr + isr.isr)),
    ("INVALID_REQUEST", lambda isr: replace(isr, isr=())),
    ("INVALID_REQUEST", lambda isr: replace(isr, isr=(*isr.isr, IsrMember(5, 5)))),
]


def led_by_2() -> Story:
    """Broker 1 has died: 2 leads in epoch 1, and the partition is in epoch 1."""
    story = Story()
    story.play("fence 1")
    return story


@pytest.mark.parametrize(("error", "change"), REFUSED, ids=range(len(REFUSED)))
def test_a_request_for_an_unknown_partition_changes_nothing(error: str, change: Change) -> None:
    story = led_by_2()
    before = story.partition
    assert story.alter(change(story.isr(2, 3)), 2) == error
    assert story.partition == before


def test_only_the_leader_can_change_the_isr() -> None:
    story = led_by_2()
    assert story.alter(story.isr(2, 3), 3) == "INVALID_REQUEST"


def test_a_broker_of_an_older_epoch_is_refused_as_a_whole() -> None:
    story = led_by_2()
    question = AlterPartition(2, 1, (story.isr(2),))
    decision = result_of(alter_partition(story.image, story.config, question))
    assert (decision.error_code.name, decision.records) == ("STALE_BROKER_EPOCH", [])


def test_a_request_can_change_a_partition_only_once() -> None:
    story = led_by_2()
    question = AlterPartition(2, 2, (story.isr(2), story.isr(2, 3)))
    decision = story.commit(result_of(alter_partition(story.image, story.config, question)))
    assert [each.error for each in decision.value.partitions] == ["NONE", "INVALID_REQUEST"]
    assert story.partition.isr == (2,)


def test_the_response_has_the_new_state_of_the_partition() -> None:
    story = led_by_2()
    question = AlterPartition(2, 2, (story.isr(2),))
    (answer,) = result_of(alter_partition(story.image, story.config, question)).value.partitions
    assert (answer.leader, answer.leader_epoch) == (2, 1)
    assert (answer.isr, answer.partition_epoch) == ((2,), 2)


def test_a_duplicate_request_is_refused() -> None:
    """KAFKA-12686, KAFKA-13091: ISR changes that are late or doubled."""
    story = Story()
    late, now = story.isr(1, 2), story.isr(1, 3)
    assert story.alter(now) == "NONE"
    assert story.alter(late) == "INVALID_UPDATE_VERSION"
    assert story.alter(now) == "INVALID_UPDATE_VERSION"
    assert story.partition.isr == (1, 3)


@pytest.mark.parametrize("how", ["crash 3", "restart 3"])
def test_a_fetch_before_a_restart_does_not_count_for_the_isr(how: str) -> None:
    """KAFKA-13916 (KIP-841), KAFKA-14617 (KIP-903): the epoch of the fetch must be the broker's."""
    story = Story()
    story.play("isr 1 2")
    fetched_by = story.image.brokers[3].epoch
    story.play(how)
    members = (*story.isr(1, 2).isr, IsrMember(3, fetched_by))
    assert story.alter(replace(story.isr(), isr=members)) == "INELIGIBLE_REPLICA"
    story.stand(3, BrokerState.UNFENCED)
    assert story.alter(replace(story.isr(), isr=members)) == "INELIGIBLE_REPLICA"
    assert story.alter(story.isr(1, 2, 3)) == "NONE"


def test_a_refused_isr_is_refused_again_later() -> None:
    story = Story()
    story.play("isr 1 2")
    question = story.isr(1, 2, 3)
    story.stand(3, BrokerState.FENCED)
    before = story.partition
    assert story.alter(question) == "INELIGIBLE_REPLICA"
    assert story.partition == replace(before, partition_epoch=before.partition_epoch + 1)
    story.stand(3, BrokerState.UNFENCED)
    assert story.alter(question) == "INVALID_UPDATE_VERSION"
    assert story.alter(story.isr(1, 2, 3)) == "NONE"


def test_a_leader_may_omit_unknown_broker_epochs() -> None:
    story = Story()
    members = (IsrMember(1, 1), IsrMember(2, ANY_EPOCH))
    assert story.alter(replace(story.isr(), isr=members)) == "NONE"
