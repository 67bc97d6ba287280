"""`minikafka remove-broker` on two nodes of Apache Kafka."""

import pytest

from minikafka import NewTopic
from minikafka.cli.failure import FAILED
from minikafka.sync import AdminClient

from ..cli.admin.test_remove_broker import command_in
from ..support.commands import minikafka as minikafka
from ..support.waiting import block_until
from .apache_kafka import ApacheKafka

pytestmark = pytest.mark.long


@pytest.fixture
def second(empty_kafka, tmp_path):
    node = ApacheKafka(tmp_path, joins=empty_kafka)
    try:
        yield node.start()
    finally:
        node.stop()


def test_each_refusal_leads_to_the_next_step(empty_kafka, second, minikafka):
    def remove(broker_id):
        return minikafka("remove-broker", str(broker_id), "-b", empty_kafka.bootstrap_servers)

    def brokers(**options):
        return sorted(each.id for each in admin.describe_cluster(**options).brokers)

    def refused(broker_id):
        outcome = remove(broker_id)
        assert (outcome.status, outcome.out) == (FAILED, "")
        assert brokers(include_fenced_brokers=True) == [1, 2]
        return outcome.err

    with AdminClient(bootstrap_servers=empty_kafka.bootstrap_servers) as admin:
        block_until(lambda: brokers() == [1, 2])
        admin.create_topics([NewTopic("orders", replica_assignments={0: [2]})])
        assert "voter" in refused(1)
        assert "9" in refused(9)
        assert minikafka(*command_in(refused(2))).status == 0
        assert "stop" in refused(2)

        second.shut_down()
        block_until(lambda: brokers() == [1])
        assert remove(2).status == 0
        block_until(lambda: brokers(include_fenced_brokers=True) == [1])
        assert [each.name for each in admin.describe_topics()] == ["orders"]
