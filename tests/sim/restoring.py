"""The fault `restore`: all nodes go back to one backup, twice, while clients keep running.

A restore takes back acknowledged records, which all other checks forbid. So it comes after them, on
the data that the other faults have left, and has its own:

- Each record that is acknowledged after a restore is stored once, whichever producer has sent it.
- After `mark-restored`, the leader epochs are above all earlier ones, and a consumer that has kept
  running reads all these records.
"""

import asyncio
from collections.abc import Generator
from contextlib import closing, contextmanager, nullcontext, suppress
from itertools import count
from random import Random
from typing import Any

from minikafka import AdminClient, Consumer, KafkaError, NewTopic, Producer
from minikafka.broker.log import checkpoints
from minikafka.broker.node.restore_marker import write_marker
from minikafka.broker.node.stored_metadata import StoredMetadata

from ..support.parts import parts_of
from .cluster import DATA_DIR
from .crash import Way, crash
from .disk import SimulatedDisk
from .files import SimulatedFiles
from .machine import Machine

OLD_TOPIC, NEW_TOPIC = "in-the-backup", "after-the-backup"
RESTORE_S = 10.0


@contextmanager
def stored_metadata(machine: Machine) -> Generator[StoredMetadata]:
    """Open the directory of a machine that is off, as a command does."""
    files, path = SimulatedFiles(machine.disk), f"{DATA_DIR}/{checkpoints.META_PROPERTIES}"
    owner = checkpoints.load(files, path, checkpoints.decode_meta_properties)
    with closing(StoredMetadata(files, DATA_DIR, owner, machine.clock)) as stored:
        yield stored


class Restores:
    """Backs up a healthy `World` and restores it; `is_marked` says whether by the manual."""

    def __init__(self, world: Any, random: Random, *, is_marked: bool) -> None:
        self._world, self._random, self._is_marked = world, random, is_marked
        self._producers: list[tuple[Producer, str | None]] = []
        self._values = (b"%d" % number for number in count())
        self._read: set[bytes] = set()

    async def run(self) -> None:
        """Run in the process of a client; raises AssertionError if a check fails."""
        world = self._world
        world.loop.after_turn = lambda _: None
        await self._create(OLD_TOPIC)
        await world.shut_down(*world.machines)
        backup = [self._copy(each.disk) for each in world.machines]
        await self._start()
        reading = asyncio.create_task(self._keep_reading())
        await self._use()
        for _ in range(2):
            before = self._epochs()
            await self._restore(backup)
            await self._use()
            if self._is_marked:
                after = self._epochs()
                assert all(after[name] > before[name] for name in before), (before, after)
        reading.cancel()

    async def _restore(self, backup: list[SimulatedDisk]) -> None:
        for machine, disk in zip(self._world.machines, backup, strict=True):
            machine.kill()
            machine.disk = self._copy(disk)
        await asyncio.sleep(RESTORE_S)
        for machine in self._world.machines:
            if self._is_marked:
                with stored_metadata(machine) as stored:
                    write_marker(stored)
            machine.start()
        await asyncio.sleep(self._random.random() ** 4)  # Often within the start.
        self._random.choice(self._world.machines).kill()
        await self._start()

    async def _use(self) -> None:
        """Let two new producers write in turn with all earlier ones, which may fail."""
        await self._create(NEW_TOPIC)
        old = self._producers
        new = [await self._new_producer(each) for each in (None, "restored")]
        self._producers = new + old
        acknowledged: list[bytes] = []
        for producer in new * (1 + len(old)) + old + new:  # The new ones get ahead first.
            with suppress(KafkaError) if producer in old else nullcontext():
                acknowledged.append(await self._send(*producer))
        await self._world.until(self._world._are_transactions_over)
        records = await self._world._read_topic(OLD_TOPIC, 1, "read_committed")
        stored = [each.value for each in records if each.value in acknowledged]
        assert stored == acknowledged, f"{acknowledged} were acknowledged, but {stored} are stored"
        if self._is_marked:
            await self._world.until(
                lambda: self._read >= set(stored), lambda: f"unread: {set(stored) - self._read}"
            )

    async def _new_producer(self, transactional_id: str | None) -> tuple[Producer, str | None]:
        options = self._world._client_options(f"restored-{len(self._producers)}")
        producer = Producer(transactional_id=transactional_id, **options)
        await producer.start()
        return producer, transactional_id

    async def _send(self, producer: Producer, transactional_id: str | None) -> bytes:
        value = next(self._values)
        async with producer.transaction() if transactional_id else nullcontext():
            await producer.send_and_wait(OLD_TOPIC, value, timestamp_ms=self._world.now_ms)
        return value

    async def _keep_reading(self) -> None:
        options = self._world._client_options("survivor")
        consumer = Consumer(
            auto_offset_reset="earliest", isolation_level="read_uncommitted", **options
        )
        consumer.assign([(OLD_TOPIC, 0)])
        async with consumer:
            async for record in consumer:
                self._read.add(record.value)

    async def _create(self, name: str) -> None:
        async def create(admin: AdminClient) -> None:
            await admin.create_topics([NewTopic(name, 1, self._world.setup.replication_factor)])

        await self._world._prepare(create)

    async def _start(self) -> None:
        await self._world._until(self._world._is_healthy, "the restored cluster is healthy")

    def _epochs(self) -> dict[str, int]:
        topics = parts_of(self._world.controller.node).controller.image.topics
        return {name: topics[name].partitions[0].leader_epoch for name in (OLD_TOPIC, NEW_TOPIC)}

    def _copy(self, disk: SimulatedDisk) -> SimulatedDisk:
        return crash(disk, Way.KILLED, self._random)
