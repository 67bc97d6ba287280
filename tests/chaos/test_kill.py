"""`kill -9` at random moments, again and again, while producers write.

Each test says one line of figures. MINIKAFKA_KILLS sets how often the first of them kills the node
(`make kills`: a hundred times) and the variants half as often; MINIKAFKA_SEED repeats the moments
of an earlier run as far as a machine can repeat them.
"""

import logging
import os
import time
from collections.abc import Callable
from random import Random

import pytest

from minikafka.testing.broker import Broker

from ..support import effort
from ..support.adapters.confluent_client import ConfluentClient
from .load import Load
from .producers import IMPATIENT, PARTITIONS

KILLS = int(os.environ.get("MINIKAFKA_KILLS", "5"))
VARIANT_KILLS = (KILLS + 1) // 2
SEED = effort.seed()

TOPIC = "killed"
MAX_ACKNOWLEDGED_BETWEEN_KILLS = 3_000
MAX_DELAY_S = 0.05
KILLED_WHEN_EVERYBODY_IS_BACK = 0.5  # the others also hit producers that find their way back
KILLED_WHILE_IT_STARTS = 0.2  # the share of kills that also hit the recovery from the last one
MAX_START_S = 0.5

type Tell = Callable[[str], None]

SMALL_SEGMENTS = {"segment.bytes": "65536", "index.interval.bytes": "1024"}
"""So that kills hit the rolling of segments."""

# kafka-python leaves the sockets of failed connections to the garbage collector, which gets them in
# the end of a trial if no captured log record holds on to them: see `quiet`.
pytestmark = pytest.mark.filterwarnings("ignore::ResourceWarning")


def kill_once(node: Broker, load: Load, random: Random) -> None:
    """Wait for some records and then some milliseconds, kill, start."""
    if random.random() < KILLED_WHEN_EVERYBODY_IS_BACK:
        load.wait_for_progress()
    goal = load.acknowledged() + random.randrange(MAX_ACKNOWLEDGED_BETWEEN_KILLS)
    load.wait(lambda: load.acknowledged() >= goal)
    time.sleep(random.random() * MAX_DELAY_S)
    node.kill()
    if random.random() < KILLED_WHILE_IT_STARTS:
        node.launch()
        time.sleep(random.random() * MAX_START_S)
        node.kill()
    node.start()


@pytest.fixture(autouse=True)
def quiet(caplog: pytest.LogCaptureFixture) -> None:
    """Nobody needs to hear each time that a connection was refused."""
    caplog.set_level(logging.CRITICAL, "kafka")


@pytest.fixture
def tell(capsys: pytest.CaptureFixture[str]) -> Tell:
    """Print a line that is seen even when the test passes."""

    def print_line(line: str) -> None:
        with capsys.disabled():
            print(f"\n{line}")

    return print_line


@pytest.mark.long_except("page cache")
@pytest.mark.parametrize(
    ("kills", "flush", "is_idempotent", "configs"),
    [
        (KILLS, "fsync", True, {}),
        (VARIANT_KILLS, "os", True, SMALL_SEGMENTS),
        (VARIANT_KILLS, "fsync", False, SMALL_SEGMENTS),
    ],
    ids=["defaults", "page cache", "not idempotent"],
)
def test_kill_9_loses_duplicates_and_reorders_nothing(
    tmp_path, tell, request, kills, flush, is_idempotent, configs
):
    """Without idempotence, producers may write a record twice and late."""
    began_s = time.monotonic()
    with Broker("--flush", flush, data_dir=tmp_path / "node-1") as node:
        ConfluentClient(node.bootstrap_servers).create_topic(TOPIC, PARTITIONS, configs)
        load = Load(node.bootstrap_servers, TOPIC, IMPATIENT, is_idempotent)
        random = Random(SEED)
        try:
            for _ in range(kills):
                kill_once(node, load, random)
            load.wait_for_progress()
        finally:
            load.stop()
        faults = load.faults()
    tell(
        f"{request.node.name}: {kills} kills, {load.acknowledged()} records acknowledged, "
        f"{sum(each.read_count for each in load.ledgers.values())} read, {len(faults)} faults, "
        f"{time.monotonic() - began_s:.1f} s, seed {SEED}"
    )
    assert not faults
