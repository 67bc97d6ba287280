"""A real node under attack, kind after kind and then all at once, with a limit on its memory.

`make hostile` makes every attack alone and then all of them together, 300 seconds in all
(MINIKAFKA_HOSTILE_SECONDS), and prints a line of figures for each. Without that variable some
seconds of all at once must do. All the while a good client writes and reads twenty times a second.
The node must live, keep below 256 MiB, answer the good client in less than a second (p99, of the
long run alone: a test asserts no time), lose none of its records, and give the memory back: its
live objects may grow by 16 MiB. MINIKAFKA_HOSTILE_KINDS names the attacks to make.

Other work on the machine can delay the good client too. So a row above the limit for the p99 is
repeated once, and only the repetition must keep that limit. A control without an attack comes
first, and shows how slow the machine itself is.
"""

import json
import os
import statistics
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from unittest.mock import Mock

import pytest

from minikafka.protocol.api.create_topics import (
    CreateTopicsRequest,
    CreateTopicsRequestConfig,
    CreateTopicsRequestTopic,
)
from minikafka.protocol.compression import CompressionType
from minikafka.testing.broker import Broker
from minikafka.testing.ports import ReservedPorts

from ..broker.in_process import batch_of, produce_request
from ..support import effort
from ..support.waiting import DEADLINE_S
from . import frames
from .attacker import COMPACTED_TOPIC, DATA_TOPIC, GOOD_TOPIC, OPEN_TOPIC
from .attacks import ATTACKS
from .good_client import GoodClient
from .live_objects import LiveObjects
from .memory import LIMIT_BYTES, MemoryLimit
from .peer import Tally

SECONDS = float(os.environ.get("MINIKAFKA_HOSTILE_SECONDS", "3"))
KINDS = [kind for kind in os.environ.get("MINIKAFKA_HOSTILE_KINDS", "").split(",") if kind]
SEED = effort.seed()
LONG_RUN_S = 60
NOBODY = "nobody"
ALL_AT_ONCE = "all at once"
MIXED = [kind for kind in ATTACKS if kind != "connections"]
"""Too many connections would keep all the others out."""
P99_LIMIT_S = 1.0
ALLOWED_GROWTH_BYTES = 16 << 20
"""The states of 10,000 producers and the recent events stay, and take 8 MiB."""
GRACE_S = 300.0
COLUMNS = "attack connections requests refused closed p50_ms p99_ms worst_ms peak_MiB live_MiB"


@dataclass(frozen=True)
class Row:
    """One kind of attack and what came of it."""

    kind: str
    tally: Tally
    latencies_s: list[float]
    peak_bytes: int
    after_bytes: int
    is_timed: bool = True
    """False for a control, and for a row that was repeated: only their memory is checked."""

    @property
    def is_too_slow(self) -> bool:
        """Whether the p99 counts, and exceeds its limit. A short run has too few samples."""
        return self.is_timed and SECONDS >= LONG_RUN_S and self.p99_s >= P99_LIMIT_S

    @property
    def p99_s(self) -> float:
        """The good client's, during this attack."""
        return statistics.quantiles(self.latencies_s, n=100)[98]

    def __str__(self) -> str:
        p50_ms = statistics.median(self.latencies_s) * 1000
        cells = [self.kind]
        cells += [f"{self.tally[name]:,}" for name in ("connections", "requests")]
        cells += [f"{self.tally[name]:,}" for name in ("refused", "closed")]
        cells += [f"{p50_ms:.1f}", f"{self.p99_s * 1000:.1f}"]
        cells += [f"{max(self.latencies_s) * 1000:.0f}"]
        cells += [f"{size / 2**20:.0f}" for size in (self.peak_bytes, self.after_bytes)]
        return f"| {' | '.join(cells)} |"


class Siege:
    """A node, its good client, and those who attack it."""

    def __init__(self, node: Broker, objects: LiveObjects) -> None:
        self._node, self._objects = node, objects
        address = ("127.0.0.1", node.port)
        _prepare(GoodClient(address, OPEN_TOPIC))
        self.client = GoodClient(address, GOOD_TOPIC)
        self.memory = MemoryLimit(node.pid)
        self.start_bytes = objects.size_bytes(node.pid)
        self.allowed_bytes = self.start_bytes + ALLOWED_GROWTH_BYTES

    def attack(self, name: str, kinds: list[str], seconds: float) -> Row:
        """Attack for so long, and wait until the node has calmed down."""
        self.client.take_latencies_s()
        self.memory.take_peak_bytes()
        command = [sys.executable, "-m", "tests.hostile.attacker"]
        ports = [str(self._node.port), str(self._node.controller_port)]
        command += [*ports, str(seconds), str(SEED), *kinds]
        done = subprocess.run(
            command, stdout=subprocess.PIPE, text=True, timeout=seconds + GRACE_S, check=False
        )
        latencies_s = self.client.take_latencies_s()
        peak_bytes = self.memory.take_peak_bytes()
        exceeded_bytes = self.memory.exceeded_bytes
        assert not exceeded_bytes, f"{name}: killed, {exceeded_bytes} bytes were resident"
        assert not self.client.failure, (name, self.client.failure)
        assert done.returncode == 0, name
        tally = Counter(json.loads(done.stdout))
        return Row(name, tally, latencies_s, peak_bytes, self._calm_bytes())

    def _calm_bytes(self) -> int:
        """The size of the live objects once it is within the limit, or after half a minute."""
        deadline = time.monotonic() + DEADLINE_S
        while (size := self._objects.size_bytes(self._node.pid)) > self.allowed_bytes:
            if time.monotonic() > deadline:
                break
            time.sleep(1)
        return size


def test_a_node_outlives_every_attack_and_good_clients_hardly_notice(tmp_path, capsys):
    def tell(line: str) -> None:
        with capsys.disabled():
            print(line, flush=True)

    reserved, objects = ReservedPorts(1), LiveObjects(tmp_path)
    node = Broker(
        data_dir=tmp_path / "node-1",
        controller_port=reserved.numbers[0],
        environment=objects.environment,
    ).start()
    siege = Siege(node, objects)
    try:
        siege.client.start()
        rows = list(_rows(siege, tell))
        siege.client.stop()
        assert siege.client.read_all() == siege.client.acknowledged
    finally:
        siege.memory.stop()
        siege.client.close()
        node.kill()
    for row in rows:
        assert not row.is_too_slow, str(row)
        assert row.peak_bytes < LIMIT_BYTES, row
        assert row.after_bytes < siege.allowed_bytes, row
    assert "Traceback" not in node.log


def _rows(siege: Siege, tell: Callable[[str], None]) -> Iterator[Row]:
    names = COLUMNS.replace("_", "-").split()
    tell(f"\nseed {SEED}, {SECONDS:.0f} s, {siege.start_bytes >> 20} MiB live at the start")
    tell(f"| {' | '.join(names)} |")
    everything = [NOBODY, *ATTACKS, ALL_AT_ONCE] if SECONDS >= LONG_RUN_S else [ALL_AT_ONCE]
    kinds = KINDS or everything
    for kind in kinds:
        for row in _measure(siege, kind, SECONDS / len(kinds)):
            tell(str(row))
            yield row


def _measure(siege: Siege, kind: str, seconds: float) -> Iterator[Row]:
    attacks = {NOBODY: [], ALL_AT_ONCE: MIXED}.get(kind, [kind])
    row = siege.attack(kind, attacks, seconds)
    if row.is_too_slow:
        yield replace(row, is_timed=False)
        yield replace(siege.attack(f"{NOBODY} (control)", [], seconds), is_timed=False)
        row = siege.attack(f"{kind} (repeated)", attacks, seconds)
    yield row


@pytest.mark.parametrize("kept", ["bytes(20 << 20)", "[[each] for each in range(250_000)]"])
def test_a_leak_of_one_large_object_or_of_many_small_ones_is_measured(tmp_path, kept):
    objects = LiveObjects(tmp_path)
    # If the signal arrives just before a sleep begins, Python runs its handler only afterwards.
    sleep = f"for _ in range({DEADLINE_S * 100}): time.sleep(0.01)"
    program = f"import time; kept = {kept}; print(flush=True)\n{sleep}"
    command, variables = [sys.executable, "-c", program], os.environ | objects.environment
    with subprocess.Popen(command, stdout=subprocess.PIPE, env=variables) as process:
        process.stdout.readline()
        size_bytes = objects.size_bytes(process.pid)
        process.kill()
    assert ALLOWED_GROWTH_BYTES < size_bytes < 2 * ALLOWED_GROWTH_BYTES


@pytest.mark.parametrize(
    ("p99s_s", "fails"),
    [([0.5], False), ([2, 2, 0.5], False), ([2, 0.5, 2], True), ([2, 2, 2], True)],
)
def test_a_slow_row_is_repeated_once_after_a_control(monkeypatch, p99s_s, fails):
    monkeypatch.setitem(globals(), "SECONDS", LONG_RUN_S)
    attack = Mock(side_effect=[Row("", Counter(), [each] * 100, 0, 0) for each in p99s_s])
    rows = list(_measure(Mock(attack=attack), ALL_AT_ONCE, 1))
    assert [call.args[1] for call in attack.mock_calls] == [MIXED, [], MIXED][: len(p99s_s)]
    assert any(row.is_too_slow for row in rows) == fails
    assert [row.p99_s for row in rows] == p99s_s  # The memory of every row is checked.


def _prepare(client: GoodClient) -> None:
    """The topics that the attacks need, one of them with some megabytes in it.

    A node loads what serves an API when it is first asked for, so each is asked for once: memory
    that this takes is not an attack's.
    """
    kept = [CreateTopicsRequestConfig(name="retention.ms", value="-1")]
    compacted = [CreateTopicsRequestConfig(name="cleanup.policy", value="compact")]
    topics = [
        CreateTopicsRequestTopic(
            name=name,
            num_partitions=1,
            replication_factor=1,
            configs=compacted if name == COMPACTED_TOPIC else kept,
        )
        for name in (GOOD_TOPIC, DATA_TOPIC, OPEN_TOPIC, COMPACTED_TOPIC)
    ]
    client.call(CreateTopicsRequest(topics=topics, timeout_ms=30_000), 5)
    for _ in range(8):
        client.call(produce_request(DATA_TOPIC, batch_of(b"x" * 1_000_000)), 9)
    for topic in (OPEN_TOPIC, COMPACTED_TOPIC):
        client.call(produce_request(topic, batch_of(b"x", compression=CompressionType.zstd)), 9)
    for frame in (
        frames.ALL_TOPICS,
        frames.PRODUCER_ID,
        frames.fetch(DATA_TOPIC),
        frames.offset_for_time(OPEN_TOPIC, 1),
        frames.create_topics(["gone"]),
        frames.delete_topics(["gone"]),
    ):
        client.send(frame)
    client.close()
