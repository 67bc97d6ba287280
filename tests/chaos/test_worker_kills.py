"""`kill -9` of workers at random moments, and of the processes in which their handlers run.

At least once: in the end each record was handled. In order: whoever looks at one key in one life of
the worker sees number after number, and where a life begins, none was passed over. (A number may
come twice: its handler was killed between its work and its answer.) A share group has no order.

worker_faults has faults around the workers: of nodes, clocks, and the workers' own topics.

MINIKAFKA_WORKER_KILLS sets how often the worker is killed (`make kills`: twenty times each).
"""

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from random import Random

import pytest

from minikafka import AdminClient, DeadLetterTopic, NewTopic, Producer, TopicPartition
from minikafka.testing import Cluster

from ..support import effort
from ..support.waiting import DEADLINE_S, block_until
from .worker_faults import ALL, SHORT, FaultTrial
from .worker_life import CONCURRENCIES, DEAD_LETTER_TOPIC, GROUP, POISON
from .worker_scaling import Scaling

KILLS = int(os.environ.get("MINIKAFKA_WORKER_KILLS", "2"))
SEED = effort.seed()
PARTITIONS, KEYS = 4, 25
NUMBERS = 20 * (KILLS + 2)
"""Of each key."""
MOST_LINES_OF_A_LIFE = 400
MAX_DELAY_S = 0.05


class Line:
    """A line of the sink."""

    def __init__(self, text: str) -> None:
        life, process, key, number = text.split()
        self.life, self.process, self.key, self.number = life, int(process), key, int(number)


class Trial:
    """A worker that is killed and started again and again."""

    def __init__(
        self,
        bootstrap: str,
        topic: str,
        sink: Path,
        concurrency: str,
        kind: str = "classic",
        numbers: int = NUMBERS,
    ) -> None:
        sink.touch()
        self._sink = sink
        self._arguments = [bootstrap, topic, str(sink), concurrency, kind]
        self._has_processes = concurrency == "processes"
        self._random = Random(SEED)
        self._lives = 0
        self._records = KEYS * numbers
        self._most_lines = MOST_LINES_OF_A_LIFE * numbers // NUMBERS

    def run(self) -> list[Line]:
        """Kill it so many times, let it come to its end, and return what it did."""
        for _ in range(KILLS):
            worker = self._begin()
            try:
                self._work_for_a_while()
                if self._has_processes:
                    self._kill_a_handler()
            finally:
                worker.kill()
                worker.wait()
        worker = self._begin()
        try:
            self._wait(lambda: len({(e.key, e.number) for e in self._lines()}) == self._records)
            worker.send_signal(signal.SIGTERM)
            assert worker.wait(DEADLINE_S) == 0
        finally:
            worker.kill()
        return self._lines()

    def run_until(self, is_over: Callable[[list[Line]], bool]) -> int:
        """Start it again whenever it dies, until `is_over`; return the number of its deaths."""
        while True:
            worker = self._begin()
            try:
                self._wait(lambda life=worker: life.poll() is not None or is_over(self._lines()))
                if worker.poll() is None:
                    return self._lives - 1
                assert worker.returncode == -signal.SIGKILL
            finally:
                worker.kill()
                worker.wait()

    def _begin(self) -> subprocess.Popen[bytes]:
        self._lives += 1
        module = "minikafka.tests.chaos.worker_life"
        return subprocess.Popen([sys.executable, "-m", module, *self._arguments, str(self._lives)])

    def _work_for_a_while(self) -> None:
        """Until it has written some lines, and then some milliseconds; or all there are."""
        goal = len(self._lines()) + self._random.randint(1, self._most_lines)
        goal = min(goal, self._records - 1)
        self._wait(lambda: len(self._lines()) >= goal)
        time.sleep(self._random.random() * MAX_DELAY_S)

    def _kill_a_handler(self) -> None:
        """Kill the process that wrote the last line, and see that the work goes on."""
        before = self._lines()
        if before[-1].life != str(self._lives):
            return  # An earlier life, whose processes have ended, did all the work.
        os.kill(before[-1].process, signal.SIGKILL)
        self._wait(lambda: len(self._lines()) > len(before) or self._has_all())
        time.sleep(self._random.random() * MAX_DELAY_S)

    def _has_all(self) -> bool:
        return len(self._lines()) >= self._records

    def _wait(self, is_reached: Callable[[], bool]) -> None:
        block_until(is_reached, lambda: f"no progress in life {self._lives}")

    def _lines(self) -> list[Line]:
        whole, _, _ = self._sink.read_text().rpartition("\n")
        return [Line(text) for text in whole.splitlines()]


def judge(lines: list[Line]) -> list[str]:
    """What is wrong: records that were lost, and those that came before their turn."""
    wrong: list[str] = []
    highest: dict[str, int] = {}
    last: dict[tuple[str, str], int] = {}
    for line in lines:
        before = last.get((line.life, line.key))
        in_turn = (
            line.number <= highest.get(line.key, -1) + 1
            if before is None
            else before <= line.number <= before + 1
        )
        if not in_turn:
            wrong.append(f"life {line.life}: {line.key}/{line.number} after {before}")
        last[line.life, line.key] = line.number
        highest[line.key] = max(line.number, highest.get(line.key, -1))
    seen = {(line.key, line.number) for line in lines}
    expected = [(f"key-{key}", number) for key in range(KEYS) for number in range(NUMBERS)]
    return wrong + [
        f"lost: {key}/{number}" for key, number in expected if (key, number) not in seen
    ]


async def write(
    bootstrap: str, topic: str, partitions: int = PARTITIONS, numbers: int = NUMBERS
) -> None:
    """Each key's numbers, one key after the other in turns."""
    async with AdminClient(bootstrap_servers=bootstrap) as admin:
        await admin.create_topics([NewTopic(topic, partitions, 1)])
    async with Producer(bootstrap_servers=bootstrap) as producer:
        for number in range(numbers):
            for key in range(KEYS):
                await producer.send(topic, b"%d" % number, key=b"key-%d" % key)


@pytest.mark.parametrize("concurrency", effort.variants(CONCURRENCIES, "processes"))
async def test_kill_9_of_a_worker_loses_no_record_and_no_order(
    broker, tmp_path, concurrency, capsys
):
    began_s = time.monotonic()
    await write(broker.bootstrap_servers, "numbers")
    lines = Trial(broker.bootstrap_servers, "numbers", tmp_path / "sink", concurrency).run()
    wrong = judge(lines)
    with capsys.disabled():
        print(
            f"\n{concurrency}: {KILLS} kills, {KEYS * NUMBERS} records, "
            f"{len(lines) - KEYS * NUMBERS} handled again, {len(wrong)} lost or out of order, "
            f"{time.monotonic() - began_s:.1f} s, seed {SEED}"
        )
    assert not wrong
    async with AdminClient(bootstrap_servers=broker.bootstrap_servers) as admin:
        committed = await admin.list_group_offsets(GROUP)
    assert sum(each.offset for each in committed.values()) == KEYS * NUMBERS
    assert set(committed) <= {TopicPartition("numbers", index) for index in range(PARTITIONS)}


@pytest.mark.parametrize("concurrency", CONCURRENCIES if KILLS > 2 else ["pool"])
async def test_kill_9_of_a_worker_in_a_share_group_loses_no_record(broker, tmp_path, concurrency):
    servers, numbers = broker.bootstrap_servers, NUMBERS // 10
    # With more partitions, a killed member would keep some until its session ends.
    await write(servers, "numbers", 1, numbers)
    lines = Trial(servers, "numbers", tmp_path / "sink", concurrency, "share", numbers).run()
    expected = {(f"key-{key}", number) for key in range(KEYS) for number in range(numbers)}
    assert {(each.key, each.number) for each in lines} == expected, f"seed {SEED}"
    assert broker.records(DEAD_LETTER_TOPIC) == [], f"seed {SEED}"


async def test_only_the_job_that_kills_its_workers_becomes_a_dead_letter(broker, tmp_path):
    servers, dead = broker.bootstrap_servers, DEAD_LETTER_TOPIC
    broker.create_topic("jobs", 1)
    async with Producer(bootstrap_servers=servers, linger_ms=1000) as producer:
        for value in (b"0", POISON, *(b"%d" % number for number in range(1, 9))):
            await producer.send("jobs", value, key=b"key")

    def is_over(lines: list[Line]) -> bool:
        return len({each.number for each in lines}) == 9 and bool(broker.records(dead))

    assert Trial(servers, "jobs", tmp_path / "sink", "pool", "share").run_until(is_over) == 4
    letters = [each async for each in DeadLetterTopic(dead, bootstrap_servers=servers).letters()]
    assert [(each.value, each.attempts) for each in letters] == [(POISON, 4)]
    assert letters[0].error.startswith("TooManyDeliveries")


@pytest.mark.long
@pytest.mark.parametrize("strategy", ["cooperative-sticky", "range"][: 1 if KILLS <= 2 else 2])
async def test_scaling_sigterm_and_kill_9_repeat_no_finished_record(broker, tmp_path, strategy):
    scaling = Scaling(broker.bootstrap_servers, tmp_path / "journal", strategy, SEED)
    assert await scaling.run(rounds=max(KILLS // 2, 1)) == [], f"seed {SEED}"


async def test_faults_around_the_workers_lose_no_job(broker, tmp_path):
    await FaultTrial({broker.bootstrap_servers: broker.pid}, tmp_path, "classic", SEED).run(SHORT)


@pytest.mark.long
@pytest.mark.parametrize("kind", ["classic", "consumer", "share"])
async def test_faults_around_the_workers_of_a_cluster_lose_no_job(tmp_path, kind, capsys):
    faults = list(ALL) * max(KILLS // 10, 1)
    Random(SEED).shuffle(faults)
    sessions = [
        f"-cgroup.{each}.{name}.timeout.ms=10000"
        for each in ("consumer", "share")
        for name in ("min.session", "session")
    ]
    with Cluster(*sessions, data_dir=tmp_path / "nodes") as cluster:
        nodes = {each.bootstrap_servers: each.pid for each in cluster.brokers.values()}
        runs = await FaultTrial(nodes, tmp_path, kind, SEED).run(faults)
    with capsys.disabled():
        print(
            f"\n{kind}: {len(faults)} faults, {len(runs)} jobs, {runs.total()} runs, "
            f"at most {max(runs.values())} of one, seed {SEED}"
        )


def test_the_judge_sees_what_is_lost_and_what_is_out_of_order():
    good = [Line(f"1 7 key-{key} {number}") for number in range(NUMBERS) for key in range(KEYS)]
    assert judge(good) == []
    assert judge([*good, Line("2 8 key-0 3"), Line("2 8 key-0 3"), Line("2 8 key-0 4")]) == []
    assert judge(good[:-1]) == [f"lost: key-{KEYS - 1}/{NUMBERS - 1}"]
    swapped = [Line("1 7 key-0 1"), Line("1 7 key-0 0"), *good[KEYS:]]
    assert any("key-0/1 after None" in each for each in judge(swapped))
    assert judge([*good, Line("2 8 key-0 3"), Line("2 8 key-0 5")])
