"""How long tests wait for the brokers of the test kit."""

import subprocess
import tempfile
from functools import partial
from pathlib import Path
from typing import Final

from ..cluster import Cluster
from ..jobs import throwaway
from ..process import DEADLINE_S, Meter, call
from ..suite import Case, Effort, Rounds, Suite
from ..targets import Target, installed

TESTS: Final = """
import pytest
from confluent_kafka import Producer

@pytest.mark.parametrize("number", range({count}))
def test_small(kafka_broker, number):
    producer = Producer({{"bootstrap.servers": kafka_broker.bootstrap_servers}})
    producer.produce("orders", b"apples")
    assert producer.flush(30) == 0
"""


def _brokers(cluster: Cluster, effort: Effort) -> Rounds:
    while True:
        yield call(cluster.target.python, throwaway.measure, effort.count(20))


def _pytest(cluster: Cluster, effort: Effort) -> Rounds:
    python = cluster.target.python
    with tempfile.TemporaryDirectory(prefix="benchmarks-") as directory:
        Path(directory, "test_small.py").write_text(TESTS.format(count=effort.count(200)))
        while True:
            with Meter([]) as meter:
                subprocess.run(
                    [python.executable, "-m", "pytest", "-q", "-p", "no:asyncio"],
                    cwd=directory,
                    env=python.environment,
                    stdout=subprocess.DEVNULL,
                    timeout=DEADLINE_S,
                    check=True,
                )
            yield {"s": meter.seconds}


SUITE: Final = Suite(
    "throwaway",
    [Target("minikafka", None, partial(installed, "minikafka"), has_versions=True)],
    [
        Case("`Broker()`", _brokers, warm_up_s=None),
        Case("200 pytest tests that each need an empty broker", _pytest, warm_up_s=None),
    ],
)
