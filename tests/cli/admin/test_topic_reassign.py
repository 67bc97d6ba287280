"""`minikafka topic reassign --throttle` between real brokers."""

import time
from pathlib import Path

import pytest

from minikafka import ConfigChange, ConfigResource, NewTopic
from minikafka.sync import AdminClient, Producer

from ...support.agreement import Cluster, create_topics
from ...support.commands import Command
from ...support.waiting import block_until

pytestmark = pytest.mark.slow

RECORDS, RECORD_BYTES = 300, 10_000
RATE = 1_000_000
THROTTLED_RATE = "follower.replication.throttled.rate"


@pytest.fixture
def cluster(tmp_path: Path):
    with Cluster(nodes=2, data_dir=tmp_path) as cluster:
        yield cluster


def test_a_throttle_limits_the_speed_and_is_removed_at_the_end(
    cluster: Cluster, minikafka: Command
) -> None:
    here = ("-b", cluster.brokers[1].bootstrap_servers)
    create_topics(cluster.bootstrap_servers, NewTopic("slow", replica_assignments={0: [1]}))
    with Producer(bootstrap_servers=cluster.brokers[1].bootstrap_servers) as producer:
        for _ in range(RECORDS):
            producer.send("slow", b"x" * RECORD_BYTES)
        producer.flush()
    began_s = time.monotonic()
    outcome = minikafka(
        "topic", "reassign", "slow", "--brokers", "2", "--throttle", str(RATE), *here
    )
    assert outcome.status == 0, outcome.err
    # The throttle allows a burst of one second, and one response of up to a megabyte in advance.
    assert time.monotonic() - began_s > (RECORDS * RECORD_BYTES - RATE - (1 << 20)) / RATE
    assert (cluster.brokers[2].data_dir / "slow-0").is_dir()
    with AdminClient(bootstrap_servers=cluster.brokers[1].bootstrap_servers) as admin:

        def is_unlimited() -> bool:
            (entries,) = admin.describe_configs([ConfigResource.broker(2)]).values()
            return entries[THROTTLED_RATE].is_default

        # Brokers learn of changes soon after the controller has made them.
        block_until(is_unlimited)
        block_until(lambda: admin.describe_topics(["slow"])[0].partitions[0].replicas == (2,))


def test_a_throttle_restores_the_limit_that_it_found(cluster: Cluster, minikafka: Command) -> None:
    servers, brokers = cluster.brokers[1].bootstrap_servers, ConfigResource.all_brokers()
    create_topics(servers, NewTopic("moved", replica_assignments={0: [1]}))

    def rates() -> set[str | None]:
        found = admin.describe_configs([*map(ConfigResource.broker, (1, 2))])
        return {each[THROTTLED_RATE].value for each in found.values()}

    with AdminClient(bootstrap_servers=servers) as admin:
        admin.incremental_alter_configs({brokers: [ConfigChange(THROTTLED_RATE, "5000000")]})
        block_until(lambda: rates() == {"5000000"})
        move = "topic", "reassign", "moved", "--brokers", "2", "--throttle", str(RATE)
        assert minikafka(*move, "-b", servers).status == 0
        block_until(lambda: rates() == {"5000000"})
