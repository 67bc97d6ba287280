"""The image that results from the records of the metadata log."""

import pytest

from minikafka.broker.metadata.image import BrokerImage, PartitionImage
from minikafka.broker.metadata.records import (
    BrokerChanged,
    BrokerConfigsChanged,
    BrokerRegistered,
    BrokerState,
    BrokerUnregistered,
    PartitionChanged,
    ProducerIdsReserved,
    TopicConfigsChanged,
    TopicDeleted,
)
from minikafka.broker.raft.messages import NO_NODE
from minikafka.broker.raft.records import (
    ControllerElected,
    MetadataRecord,
    VoterPinned,
)

from ...support.images import CREATED, ORDERS, image_of


def test_the_image_is_the_result_of_all_records() -> None:
    image = image_of(*CREATED)
    assert image.cluster_id == "c"
    assert image.brokers == {1: BrokerImage(1, 1)}
    topic = image.topics["orders"]
    assert (topic.topic_id, topic.configs) == (ORDERS, {"a": "b"})
    assert topic.partitions == {0: PartitionImage(0, (1,), (1,), 1, 0, 0)}
    assert image.topic_by_id(ORDERS) is topic


def test_a_broker_that_registers_again_has_a_new_epoch() -> None:
    again: MetadataRecord = BrokerRegistered(broker_id=1, epoch=9)
    assert image_of(*CREATED, again).brokers == {1: BrokerImage(1, 9)}


REGISTERED: MetadataRecord = BrokerRegistered(
    broker_id=2, epoch=7, incarnation="i", host="h", port=9092, standing=BrokerState.FENCED
)


def changed(broker_id: int, epoch: int, state: str) -> MetadataRecord:
    """Another state of a broker."""
    return BrokerChanged(broker_id=broker_id, epoch=epoch, standing=BrokerState(state))


def test_a_broker_has_an_address_and_a_state() -> None:
    image = image_of(REGISTERED)
    assert image.brokers[2] == BrokerImage(2, 7, "i", "h", 9092, BrokerState.FENCED)
    assert not image.is_alive(2)
    image.apply(changed(2, 7, "unfenced"))
    assert image.is_alive(2)
    image.apply(changed(2, 7, "leaving"))
    assert image.brokers[2].state is BrokerState.LEAVING
    assert image.is_alive(2)
    image.apply(BrokerUnregistered(broker_id=2))
    assert not image.is_alive(2)


def test_a_change_for_another_broker_epoch_is_refused() -> None:
    with pytest.raises(ValueError, match=r"6, expected 7"):
        image_of(REGISTERED, changed(2, 6, "fenced"))


def test_the_image_has_the_controller_and_the_disks_of_the_voters() -> None:
    image = image_of(*CREATED)
    assert (image.controller_id, image.voters) == (NO_NODE, {})
    image.apply(VoterPinned(voter_id=1, directory_id="d"))
    image.apply(ControllerElected(controller_id=1))
    assert (image.controller_id, image.voters) == (1, {1: "d"})


def test_unknown_fields_of_a_record_are_skipped() -> None:
    image = image_of(*CREATED, BrokerRegistered(**vars(REGISTERED), rack="r"))
    image.apply(PartitionChanged(topic_id=ORDERS, index=0, elr=(1,), shade=1))
    assert image.topics["orders"].partitions[0].elr == (1,)


def test_a_change_of_a_partition_leaves_the_rest_as_it_was() -> None:
    change: MetadataRecord = PartitionChanged(
        topic_id=ORDERS, index=0, leader_epoch=4, partition_epoch=1
    )
    partition = image_of(*CREATED, change).topics["orders"].partitions[0]
    assert partition == PartitionImage(0, (1,), (1,), 1, 4, 1)


def test_a_deleted_topic_is_gone_by_name_and_by_id() -> None:
    image = image_of(*CREATED, TopicDeleted(topic_id=ORDERS))
    assert (image.topics, image.topic_names) == ({}, {})
    assert image.topic_by_id(ORDERS) is None


def test_options_change_one_by_one_and_nil_takes_one_away() -> None:
    changed: MetadataRecord = TopicConfigsChanged(
        topic_id=ORDERS, changes={"a": None, "c": "d", "never set": None}
    )
    of_brokers: list[MetadataRecord] = [
        BrokerConfigsChanged(broker="", changes={"a": "1", "b": "2"}),
        BrokerConfigsChanged(broker="1", changes={"a": "3"}),
        BrokerConfigsChanged(broker="", changes={"b": None}),
    ]
    image = image_of(*CREATED, changed, *of_brokers)
    assert image.topics["orders"].configs == {"c": "d"}
    assert image.broker_configs == {"": {"a": "1"}, "1": {"a": "3"}}
    assert CREATED[2].configs == {"a": "b"}


def test_producer_ids_only_rise() -> None:
    reserved: MetadataRecord = ProducerIdsReserved(broker_id=1, next_producer_id=1000)
    assert image_of(*CREATED, reserved).next_producer_id == 1000


def test_a_record_does_not_share_its_configs_with_the_image() -> None:
    image = image_of(*CREATED)
    image.topics["orders"].configs["a"] = "changed"
    assert CREATED[2].configs == {"a": "b"}
