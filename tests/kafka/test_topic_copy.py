"""A topic moves completely from minikafka to Apache Kafka, and in the other direction."""

import pytest

from ..copying.moves import Move, delayed_records, inherited_retention, open_transaction
from ..support.commands import minikafka  # noqa: F401

pytestmark = pytest.mark.long


@pytest.mark.parametrize("check", [inherited_retention, open_transaction, delayed_records])
@pytest.mark.parametrize("kafka_is", ["destination", "source"])
def test_a_final_copy_is_complete(minikafka, broker, apache_kafka, kafka_is, check):  # noqa: F811
    sides = broker.bootstrap_servers, apache_kafka.bootstrap_servers
    with Move(minikafka, *(sides if kafka_is == "destination" else reversed(sides))) as move:
        check(move)
