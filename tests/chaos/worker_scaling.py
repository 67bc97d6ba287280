"""A group of workers that grows, shrinks and is killed; and the program of each.

    python -m minikafka.tests.chaos.worker_scaling BOOTSTRAP TOPIC JOURNAL STRATEGY LIFE

A call writes two lines, `begin` and `end`. A job may be repeated only if its last call was cut off
by stop_timeout_s or was in a worker that was killed, and never after its completion was committed.
"""

import asyncio
import sys
import time
import uuid
from pathlib import Path
from random import Random
from typing import Any

from minikafka import AdminClient, Consumer, ConsumerRecord, NewTopic, Producer, Tasks, Worker
from minikafka.worker.partitions.finished import decode_finished

from ..support.waiting import DEADLINE_S

PARTITIONS = 4
STOP_TIMEOUT_S = 1.0
SHORT_S, LONG_S, TOO_LONG_S = 0.002, 0.5, 1.5
JOBS_OF_A_STEP = 100

type Job = tuple[int, int]
"""Partition and offset."""


class Scaling:
    """One run, with a topic and a group of its own."""

    def __init__(self, bootstrap: str, journal: Path, strategy: str, seed: int) -> None:
        journal.touch()
        self._bootstrap, self._journal, self._topic = bootstrap, journal, str(uuid.uuid4())
        self._arguments = [bootstrap, self._topic, str(journal), strategy]
        self._random = Random(seed)
        self._workers: dict[str, asyncio.subprocess.Process] = {}
        self._killed: set[str] = set()
        self._lives = 0
        self._jobs: set[Job] = set()
        self._committed: dict[Job, int] = {}
        """The length of the journal when the job's completion was seen in a commit."""

    async def run(self, rounds: int) -> list[str]:
        """Add two workers, stop one and kill one, so many times; return what is wrong."""
        async with (
            AdminClient(bootstrap_servers=self._bootstrap) as self._admin,
            Producer(bootstrap_servers=self._bootstrap) as self._producer,
        ):
            await self._admin.create_topics([NewTopic(self._topic, PARTITIONS, 1)])
            try:
                await self._add()
                for step in rounds * [self._add, self._add, self._terminate, self._kill]:
                    await self._send()
                    await step()
                await self._wait(lambda: self._committed.keys() >= self._jobs)
            finally:
                for worker in self._workers.values():
                    if worker.returncode is None:
                        worker.kill()
                    await worker.wait()
        return self._judge()

    async def _send(self, count: int = JOBS_OF_A_STEP) -> None:
        """Send jobs, and wait until half as many calls have begun and ended."""
        goal = len(self._lines()) + count
        sent = []
        for seconds in self._random.choices([SHORT_S, LONG_S, TOO_LONG_S], [94, 4, 2], k=count):
            key = b"%d" % self._random.randrange(1000)
            sent.append(await self._producer.send(self._topic, b"%f" % seconds, key))
        self._jobs |= {(each.partition, each.offset) for each in [await one for one in sent]}
        await self._wait(lambda: len(self._lines()) >= goal)

    async def _add(self) -> None:
        self._lives += 1
        life = str(self._lives)
        self._workers[life] = await asyncio.create_subprocess_exec(
            sys.executable, "-m", "minikafka.tests.chaos.worker_scaling", *self._arguments, life
        )
        async with asyncio.timeout(DEADLINE_S):
            while all(line[1] != life for line in self._lines()):
                await self._send(10)

    async def _terminate(self) -> None:
        worker = self._workers.pop(self._random.choice(sorted(self._workers)))
        worker.terminate()
        assert await asyncio.wait_for(worker.wait(), DEADLINE_S) == 0

    async def _kill(self) -> None:
        life = self._random.choice(sorted(self._workers))
        self._killed.add(life)
        worker = self._workers.pop(life)
        worker.kill()
        await worker.wait()

    async def _wait(self, is_reached: Any) -> None:
        async with asyncio.timeout(DEADLINE_S):
            while not is_reached():
                await asyncio.sleep(0.05)
                await self._note_commits()

    async def _note_commits(self) -> None:
        offsets = await self._admin.list_group_offsets(self._topic)
        length = len(self._lines())
        for (_, partition), commit in offsets.items():
            done = set(range(commit.offset))
            if finished := decode_finished(commit, self._topic, partition):
                done.update(*(range(first, last + 1) for _, first, last in finished.spans))
                done.difference_update(finished.unfinished)
            for offset in done:
                self._committed.setdefault((partition, offset), length)

    def _lines(self) -> list[list[str]]:
        whole, _, _ = self._journal.read_text().rpartition("\n")
        return [text.split() for text in whole.splitlines()]

    def _judge(self) -> list[str]:
        wrong: list[str] = []
        calls: dict[Job, list[list[Any]]] = {}
        for number, (event, life, partition, offset, seconds) in enumerate(self._lines()):
            job = int(partition), int(offset)
            if event == "end":
                next(each for each in calls[job][::-1] if each[0] == life)[1] = float(seconds)
                continue
            if number >= self._committed[job]:
                wrong.append(f"{job} ran after its completion was committed")
            calls.setdefault(job, []).append([life, float("inf")])
        for job in sorted(self._jobs):
            if all(seconds == float("inf") for _, seconds in calls.get(job, [])):
                wrong.append(f"{job} is lost")
            for life, seconds in calls.get(job, [])[:-1]:
                if life not in self._killed and seconds < STOP_TIMEOUT_S:
                    wrong.append(f"{job} ran again after worker {life} had finished it")
        return wrong


def main(bootstrap: str, topic: str, journal: str, strategy: Any, life: str) -> None:
    """Work until SIGTERM, or worse."""

    def note(event: str, record: ConsumerRecord, seconds: float) -> None:
        with open(journal, "ab", buffering=0) as file:
            file.write(f"{event} {life} {record.partition} {record.offset} {seconds}\n".encode())

    async def handle(record: ConsumerRecord) -> None:
        began_s = time.monotonic()
        note("begin", record, 0)
        await asyncio.sleep(float(record.value))
        note("end", record, time.monotonic() - began_s)

    consumer = Consumer(
        topic,
        bootstrap_servers=bootstrap,
        group_id=topic,
        auto_offset_reset="earliest",
        partition_assignment_strategy=strategy,
        session_timeout_ms=6000,
    )
    options: dict[str, Any] = {"stop_timeout_s": STOP_TIMEOUT_S, "commit_interval_ms": 50}
    Worker(consumer, handle, concurrency=Tasks(20), **options).run_forever()


if __name__ == "__main__":
    main(*sys.argv[1:])
