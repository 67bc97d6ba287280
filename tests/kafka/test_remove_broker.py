"""`minikafka remove-broker` on two nodes of Apache Kafka."""

import pytest

from minikafka import NewTopic
from minikafka.sync import AdminClient

from ..cli.admin.test_remove_broker import broker_ids, follow_refusals
from ..support.commands import minikafka as minikafka
from ..support.waiting import block_until

pytestmark = pytest.mark.long


def test_each_refusal_leads_to_the_next_step(empty_kafka, second_broker, minikafka):
    with AdminClient(bootstrap_servers=empty_kafka.bootstrap_servers) as admin:
        block_until(lambda: broker_ids(admin) == [1, 2])
        admin.create_topics([NewTopic("orders", replica_assignments={0: [2]})])
        follow_refusals(minikafka, admin, empty_kafka.bootstrap_servers, second_broker.shut_down)
        block_until(lambda: broker_ids(admin, include_fenced_brokers=True) == [1])
        assert [each.name for each in admin.describe_topics()] == ["orders"]
