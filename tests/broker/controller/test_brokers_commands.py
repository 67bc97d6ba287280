"""Commands that register brokers and change their state.

Their effects on partitions are in test_partitions.
"""

import pytest

from minikafka.broker.controller.brokers import (
    change_broker_state,
    check_broker_epoch,
    leads_partitions,
    register_broker,
    unregister_broker,
)
from minikafka.broker.metadata.records import BrokerState
from minikafka.protocol.control import RegisterBroker
from minikafka.protocol.errors import ErrorCode

from .story import Story, result_of


def test_a_repeated_registration_changes_nothing() -> None:
    story = Story()
    again = RegisterBroker(2, story.image.brokers[2].incarnation, "h", 1, is_lossless=False)
    decision = result_of(register_broker(story.image, story.config, again, 99, BrokerState.FENCED))
    assert (decision.records, decision.value) == ([], 2)


def test_a_registration_without_an_incarnation_is_always_new() -> None:
    story = Story((1,))
    nameless = RegisterBroker(1, "", "", 0, is_lossless=True)
    for epoch in (99, 100):
        decision = story.commit(
            result_of(
                register_broker(story.image, story.config, nameless, epoch, BrokerState.UNFENCED)
            )
        )
        assert (len(decision.records), decision.value) == (1, epoch)


@pytest.mark.parametrize(
    ("broker_id", "epoch", "error"),
    [
        (2, 2, ErrorCode.NONE),
        (2, 1, ErrorCode.STALE_BROKER_EPOCH),
        (9, 1, ErrorCode.BROKER_ID_NOT_REGISTERED),
    ],
)
def test_a_broker_is_identified_by_its_epoch(broker_id: int, epoch: int, error: ErrorCode) -> None:
    story = Story()
    assert check_broker_epoch(story.image, broker_id, epoch) is error
    decision = result_of(
        change_broker_state(story.image, story.config, broker_id, epoch, BrokerState.FENCED)
    )
    assert decision.error_code is error
    assert bool(decision.records) == (error is ErrorCode.NONE)


def test_the_current_standing_is_not_committed_again() -> None:
    story = Story()
    assert story.stand(2, BrokerState.UNFENCED).records == []


def test_an_unknown_broker_cannot_be_unregistered() -> None:
    story = Story()
    decision = result_of(unregister_broker(story.image, story.config, 9))
    assert decision.error_code is ErrorCode.BROKER_ID_NOT_REGISTERED
    assert decision.message


def test_the_image_has_the_current_controller() -> None:
    story = Story()
    assert [leads_partitions(story.image, each) for each in (1, 2)] == [True, False]
    story.play("fence 1")
    assert [leads_partitions(story.image, each) for each in (1, 2)] == [False, True]


def test_a_copy_from_before_the_last_registration_is_not_eligible() -> None:
    story = Story()
    old_epoch = story.image.brokers[2].epoch
    for event in ("restart 2", "unfence 2", "isr 1 2", "fence 2"):
        story.play(event)
    assert story.partition.elr == (2,)
    copy = RegisterBroker(2, "copy", "h", 1, is_lossless=True, previous_epoch=old_epoch)
    story.commit(
        result_of(register_broker(story.image, story.config, copy, 99, BrokerState.FENCED))
    )
    assert story.partition.elr == ()


def test_a_clean_shutdown_of_the_first_release_stays_eligible() -> None:
    """Its marker has the end of the metadata log instead of the broker epoch."""
    story = Story()
    for event in ("isr 1 2", "fence 2"):
        story.play(event)
    again = RegisterBroker(2, "again", "h", 1, is_lossless=True, previous_epoch=90)
    story.commit(
        result_of(register_broker(story.image, story.config, again, 99, BrokerState.FENCED))
    )
    assert story.partition.elr == (2,)
