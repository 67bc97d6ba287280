"""Metadata images for tests."""

from minikafka.broker.metadata.image import Image
from minikafka.broker.metadata.records import BrokerRegistered, PartitionCreated, TopicCreated
from minikafka.broker.raft.records import ClusterCreated, MetadataRecord

ORDERS = b"\x01" * 16
CREATED: list[MetadataRecord] = [
    ClusterCreated(cluster_id="c", broker_id=1),
    BrokerRegistered(broker_id=1, epoch=1),
    TopicCreated(topic_id=ORDERS, name="orders", configs={"a": "b"}),
    PartitionCreated(
        topic_id=ORDERS,
        index=0,
        replicas=(1,),
        isr=(1,),
        leader=1,
        leader_epoch=0,
        partition_epoch=0,
    ),
]


def image_of(*records: MetadataRecord) -> Image:
    """The sum of the records."""
    image = Image()
    for record in records:
        image.apply(record)
    return image
