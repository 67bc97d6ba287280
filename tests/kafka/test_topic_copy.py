"""A topic moves completely from minikafka to Apache Kafka, and in the other direction."""

import pytest

from ..cli.copying.moves import Move, delayed_records, inherited_retention, open_transaction
from ..support.commands import minikafka  # noqa: F401
from ..support.waiting import until_complete

pytestmark = pytest.mark.long


@pytest.mark.parametrize("check", [inherited_retention, open_transaction, delayed_records])
@pytest.mark.parametrize("kafka_is", ["destination", "source"])
def test_a_final_copy_is_complete(minikafka, broker, apache_kafka, kafka_is, check):  # noqa: F811
    sides = broker.bootstrap_servers, apache_kafka.bootstrap_servers
    with Move(minikafka, *(sides if kafka_is == "destination" else reversed(sides))) as move:
        check(move)


def test_kafka_keeps_how_far_the_source_is_checked(minikafka, broker, apache_kafka):  # noqa: F811
    """That distance is stored as a commit's leader epoch, here one that the partition never had."""
    with Move(minikafka, broker.bootstrap_servers, apache_kafka.bootstrap_servers) as move:
        producer = move.new_producer(transactional_id=move.topic)
        with producer.transaction():
            producer.send(move.topic, b"record")
        until_complete(move.source, move.topic)
        assert move.copy()[::2] == (0, "")
        move.source.delete_records({(move.topic, 0): 2})  # The marker is no lost record.
        assert move.copy()[::2] == (0, "")
