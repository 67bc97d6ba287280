"""A member of a share group, with confluent-kafka."""

from multiprocessing.connection import Connection

from confluent_kafka import AcknowledgeType, ShareConsumer


def work(pipe: Connection, bootstrap: str, topic: str) -> None:
    """Accept each record explicitly; send the number of records after each poll."""
    settings = {"bootstrap.servers": bootstrap, "group.id": topic, "log_level": 3}
    consumer = ShareConsumer(settings | {"share.acknowledgement.mode": "explicit"})
    consumer.subscribe([topic])
    while True:
        if messages := consumer.poll(1.0):
            for message in messages:
                consumer.acknowledge(message, AcknowledgeType.ACCEPT)
            pipe.send(len(messages))
