"""A cluster enters storage format 2 with its last node; until then, a replaced disk has no vote."""

import asyncio
import json
import shutil
from pathlib import Path
from urllib.request import urlopen

import pytest

from minikafka.testing.broker import BrokerFailed

from ..broker.in_process import listing
from ..broker.metrics.pages import Samples
from ..support.agreement import Cluster
from ..support.commands import run_process
from ..support.releases import unpack
from ..support.waiting import block_until
from ..ui.pages import open_page

LAST_RELEASE_OF_FORMAT_1 = "0.2.0"


def missing_votes(cluster):
    """Return the warnings of `cluster-info`, and the count in the metrics."""
    outcome = run_process("cluster-info", "-o", "json", "-b", cluster.bootstrap_servers)
    count = 0
    for node in cluster.brokers.values():
        with urlopen(f"http://{node.metrics_address}/metrics") as response:
            samples = Samples(response.read().decode())
        if (name := "kafka_controller_kafkacontroller_missingvotecount") in samples.families:
            count += samples.value(name)
    return len(json.loads(outcome.out)["warnings"]), count


def restart(node, environment):
    assert node.stop() == 0
    node.environment = environment
    node.start()


async def shown_in_the_ui(cluster):
    async with open_page(cluster.bootstrap_servers) as page:
        found = await page.wait_for("/api/cluster", lambda found: found["missing_votes"])
    return found["missing_votes"]


@pytest.mark.long
def test_the_vote_returns_and_the_way_back_ends_with_the_last_upgrade(tmp_path):
    release = {"PYTHONPATH": str(unpack(LAST_RELEASE_OF_FORMAT_1, tmp_path / "release"))}
    with Cluster(data_dir=tmp_path, nodes=4, environment=release, has_metrics=True) as cluster:
        one, two, three, observer = cluster.brokers.values()
        for node in (one, two, three):
            restart(node, {})
        restart(one, release)
        restart(one, {})
        three.stop()
        shutil.rmtree(three.data_dir)
        three.start()
        block_until(lambda: missing_votes(cluster) == (1, 1))
        assert "node 3 has no vote" in run_process("doctor", "-b", one.bootstrap_servers).out
        assert asyncio.run(shown_in_the_ui(cluster)) == [3]

        restart(observer, {})
        block_until(lambda: missing_votes(cluster) == (0, 0))
        assert one.stop() == 0
        cluster.create_topic("with-the-vote-of-node-3", 1, replicas=2)
        before = listing(Path(one.data_dir))
        one.environment = release
        with pytest.raises(BrokerFailed, match="FormatUpgraded"):
            one.start()
        assert listing(Path(one.data_dir)) == before
