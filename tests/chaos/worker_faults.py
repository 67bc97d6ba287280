"""Two workers with plain, delayed and rejected jobs, and one fault after the other around them.

    vanished node               it stops without closing a connection; the only node just pauses
    wrong clock                 that of one worker is an hour behind, then ahead, then right
    deleted delay topic         the jobs in it are gone, but no later one
    deleted dead letter topic   likewise
    killed worker               another one starts

After each fault, every job that was sent has run or has its dead letter. No worker ends by itself,
and the topics that have come back are as durable as before.
"""

import asyncio
import contextlib
import os
import signal
import subprocess
import sys
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable, Mapping
from itertools import count
from pathlib import Path
from random import Random

from minikafka import AdminClient, ConfigResource, DeadLetterTopic, KafkaError, NewTopic, Producer
from minikafka.client.delay.steps import delay_topic_of

from ..support.waiting import DEADLINE_S, LOOK_EVERY_S
from .worker_life import DEAD_LETTER_TOPIC, REJECTED, WrongClock

SHORT = ("vanished node", "wrong clock", "deleted delay topic", "deleted dead letter topic")
ALL = (*SHORT, "killed worker")
TOPIC = "jobs-with-faults"
DELAY_TOPIC = delay_topic_of(TOPIC)
JOBS_OF_EACH_KIND = 6
MAX_DELAY_S = 1.0
FAULT_S = 1.2
"""How long a fault lasts if the jobs cannot finish meanwhile: until clients find it late."""


class FaultTrial:
    """One trial; `nodes` has the process id of each node, by its address."""

    def __init__(self, nodes: Mapping[str, int], directory: Path, kind: str, seed: int) -> None:
        self._nodes = nodes
        self._servers = list(nodes)
        """The nodes that respond."""
        self._sink = directory / "sink"
        self._clocks = [WrongClock(directory / f"clock-{index}") for index in range(2)]
        self._kind = kind
        self._random = Random(seed)
        self._workers: dict[WrongClock, subprocess.Popen[bytes]] = {}
        self._numbers = count()
        self._jobs: set[int] = set()
        self._letters: set[int] = set()
        self._admin = AdminClient(bootstrap_servers=self._servers)
        self._producer = Producer(bootstrap_servers=self._servers)

    async def run(self, faults: Iterable[str]) -> Counter[int]:
        """Cause these faults; return how often each job has run."""
        self._sink.touch()
        try:
            async with self._admin, self._producer:
                await self._admin.create_topics([NewTopic(TOPIC, 4, len(self._nodes))])
                for clock in self._clocks:
                    clock.set(0)
                    self._start_worker(clock)
                await self._send()
                await self._finish()
                for fault in faults:
                    await getattr(self, "_" + fault.replace(" ", "_"))()
                    await self._send()
                    await self._finish()
                    await self._check_topics()
            for worker in self._workers.values():
                worker.terminate()
            assert [each.wait(DEADLINE_S) for each in self._workers.values()] == [0, 0]
        finally:
            for worker in self._workers.values():
                worker.kill()
                worker.wait()
        return self._runs()

    async def _vanished_node(self) -> None:
        await self._send()
        server = self._random.choice(self._servers)
        self._servers.remove(server)
        os.kill(self._nodes[server], signal.SIGSTOP)
        try:
            if self._servers:
                await self._send()
                await self._finish()
            else:
                await asyncio.sleep(FAULT_S)
        finally:
            os.kill(self._nodes[server], signal.SIGCONT)
            self._servers.append(server)

        async def is_back() -> bool:
            [topic] = await self._admin.describe_topics([TOPIC])
            return all(len(each.in_sync_replicas) == len(self._nodes) for each in topic.partitions)

        await self._until(is_back)

    async def _wrong_clock(self) -> None:
        clock = self._random.choice(self._clocks)
        for ahead_s in (-3600, 3600):
            clock.set(ahead_s)
            await self._send()
            await asyncio.sleep(FAULT_S / 2)
        clock.set(0)

    async def _deleted_delay_topic(self) -> None:
        for delay_s in (0.1, 0.3, 3600):
            await (await self._producer.send_later(TOPIC, b"-1", b"key", delay_s=delay_s))
        await self._delete(DELAY_TOPIC)

    async def _deleted_dead_letter_topic(self) -> None:
        self._letters.clear()
        await self._delete(DEAD_LETTER_TOPIC)

    async def _killed_worker(self) -> None:
        await self._send()
        await asyncio.sleep(self._random.random() * MAX_DELAY_S)
        clock = self._random.choice(self._clocks)
        self._workers[clock].kill()
        self._workers[clock].wait()
        self._start_worker(clock)

    def _start_worker(self, clock: WrongClock) -> None:
        command = [sys.executable, "-m", "minikafka.tests.chaos.worker_life", ",".join(self._nodes)]
        arguments = [TOPIC, self._sink, "pool", self._kind, clock.path.name, clock.path]
        self._workers[clock] = subprocess.Popen([*command, *arguments])

    async def _delete(self, topic: str) -> None:
        """Wait until no node has the topic: it might accept a record just before it deletes it."""
        [old] = await self._admin.describe_topics([topic])
        await self._admin.delete_topics([topic])
        for server in self._servers:
            async with AdminClient(bootstrap_servers=server) as admin:
                with contextlib.suppress(KafkaError):
                    while topic in await admin.list_topics():
                        if (await admin.describe_topics([topic]))[0].id != old.id:
                            break

    async def _send(self) -> None:
        deliveries = []
        for index in range(JOBS_OF_EACH_KIND):
            for key, expected in ((b"key-%d" % index, self._jobs), (REJECTED, self._letters)):
                now, later = next(self._numbers), next(self._numbers)
                expected |= {now, later}
                delay_s = self._random.random() * MAX_DELAY_S
                deliveries += (
                    await self._producer.send(TOPIC, b"%d" % now, key),
                    await self._producer.send_later(TOPIC, b"%d" % later, key, delay_s=delay_s),
                )
        await asyncio.gather(*deliveries)

    async def _finish(self) -> None:
        """Wait until each job has run or has its dead letter."""

        async def have_run() -> bool:
            return self._jobs <= self._runs().keys()

        async def have_letters() -> bool:
            topic = DeadLetterTopic(DEAD_LETTER_TOPIC, bootstrap_servers=self._servers)
            with contextlib.suppress(KafkaError):  # It may not exist yet.
                return self._letters <= {int(each.value) async for each in topic.letters()}
            return False

        await self._until(have_run)
        await self._until(have_letters)

    async def _check_topics(self) -> None:
        for topic in await self._admin.describe_topics([DELAY_TOPIC, DEAD_LETTER_TOPIC]):
            resource = ConfigResource.topic(topic.name)
            configs = (await self._admin.describe_configs([resource]))[resource]
            assert configs["retention.ms"].value == "-1", topic.name
            assert len(topic.partitions[0].replicas) == len(self._nodes), topic.name

    async def _until(self, condition: Callable[[], Awaitable[bool]]) -> None:
        async with asyncio.timeout(DEADLINE_S):
            while not await condition():
                assert [each.poll() for each in self._workers.values()] == [None, None]
                await asyncio.sleep(LOOK_EVERY_S)

    def _runs(self) -> Counter[int]:
        whole, _, _ = self._sink.read_text().rpartition("\n")
        numbers = (int(line.split()[-1]) for line in whole.splitlines())
        return Counter(number for number in numbers if number >= 0)
