"""Random damage on several nodes, together with other faults: `make sim-damage`.

Damage is limited per batch, not per node. Any committed batch may break on any node, as long as one
copy of it survives. Of the compacted topic, one whole replica survives. Deleted batches may
break on all nodes, and also on the only replica. Each seed checks that

    no node gives up an intact, committed batch (see `ledger`)
    a consumer that checks no checksums, and look-ups by time, get the right answer or an error
    no node reports damage in a log that has had none
    after the faults, every replica is whole again without an operator, and takes records
"""

import asyncio
import logging
import re
from contextlib import suppress
from functools import partial
from random import Random

from minikafka import ConfigChange, ConfigResource, KafkaError, NewTopic, TopicPartition
from minikafka.broker.log.offset_checkpoints import OffsetCheckpoints
from minikafka.broker.log.recovery import Confirmed
from minikafka.client.consumer import Consumer
from minikafka.client.producer import Producer
from minikafka.protocol.batch import CRC_END, MAGIC, read_header
from minikafka.protocol.records import iterate

from ..sim.cluster import DATA_DIR
from ..sim.crash import Way, crash
from ..sim.files import SimulatedFiles
from ..sim.machine import EPOCH_MS, Machine
from ..sim.runner import checking, new_parser, search
from ..support.parts import parts_of
from .cases import METADATA
from .cluster import Cluster
from .ledger import Ledger, batches_from, segments_of

PLAIN, KEYS = TopicPartition("plain", 0), TopicPartition("keys", 0)
QUEUE = TopicPartition("queue", 0)
QUEUED = 4
"""The number of records in `queue` that are not deleted."""
STEPS = 14
FIRST_RECORDS = 12
EPOCH_BYTES = range(12, 16)
COMPACTED = {
    "cleanup.policy": "compact",
    "delete.retention.ms": "500",
    "min.cleanable.dirty.ratio": "0.1",
}
log = logging.getLogger("minikafka.seed")


class Seed(Cluster):
    """One run. Record n of `plain` has the offset n, and a timestamp of n ms after EPOCH_MS."""

    check_every_s = 0.25

    def __init__(self, seed: int) -> None:
        super().__init__(
            3,
            log_verify_interval_ms=3000,
            log_cleaner_backoff_ms=1500,
            log_cleaner_enable=True,
            log_flush_offset_checkpoint_interval_ms=2000,
            replica_lag_time_max_ms=3000,
        )
        self._random = random = Random(seed)
        self._plain = Ledger("plain-0", random.sample(self.machines, random.choice((2, 3))))
        self._ledgers = [self._plain, Ledger(METADATA, self.machines)]
        self._keeper = random.choice(self.machines)
        """Its replica of the compacted topic stays intact."""
        self._damaged: set[tuple[str, str]] = set()
        self._tasks: list[asyncio.Task[None]] = []
        self._table: dict[bytes, bytes | None] = {}
        self._count = 0
        self._has_new_disk = self._is_over = False
        self._options = {"bootstrap_servers": self.bootstrap, "random": Random(seed)}

    def check(self) -> None:
        """Run the seed; raises AssertionError."""
        self.run(self._main())

    async def _main(self) -> None:
        self.start()
        await self.until_whole()
        await self._create_topics()
        self._tasks = [
            asyncio.create_task(each) for each in (self._write(), self._read(), self._use_queue())
        ]
        await self.until(lambda: self._count >= FIRST_RECORDS)
        faults = [self._flip] * 6 + [self._flip_compacted, self._lose_file, self._turn_off] * 2
        faults += [self._restart, self._restart, self._lag, self._replace_disk, self._fill_disk]
        faults += [self._hang, self._crash_in_repair, self._change_policy]
        faults += [self._flip_deleted] * 4
        for _ in range(STEPS):
            self._check_while_waiting()
            fault, machine = self._random.choice(faults), self._random.choice(self.machines)
            log.info("%s %s", fault.__name__, machine.name)
            fault(machine)
            self._excuse(machine)
            await asyncio.sleep(self._random.choice((0, 0.01, 0.3, 2)))
        self._is_over = True
        for machine in self.machines:
            self._recover(machine)
        await self.until(lambda: not self._unhealed(), self._unhealed)

    def _check_while_waiting(self) -> None:
        super()._check_while_waiting()
        for task in self._tasks:
            if task.done():
                task.result()
        for ledger in self._ledgers:
            ledger.check()
        for machine in self.machines:
            if machine.is_ready:
                parts = parts_of(machine.node)
                for topic, index in parts.replicas.damaged():
                    assert (machine.name, f"{topic}-{index}") in self._damaged, "a false alarm"
        alarms = re.findall(r"([\w-]+)/\d+\.log is corrupt", " ".join(self._alarms()))
        assert set(alarms) <= {folder for _, folder in self._damaged}, "a false alarm"

    def _alarms(self) -> list[str]:
        return [each for each in self.messages if "log recovery" not in each]

    def _excuse(self, machine: Machine) -> None:
        for ledger in self._ledgers:
            if machine in ledger.machines:
                ledger.excuse(machine)

    def _unhealed(self) -> list[str]:
        self.start()
        self._check_while_waiting()
        problems = self._faults() + [name for each in self._ledgers for name in each.incomplete()]
        problems += [each.get_coro().__name__ for each in self._tasks if not each.done()]
        table = {key: value for key, value in self._table.items() if value}
        return problems or [
            f"keys on {each.name}" for each in self.machines if _table_on(each) != table
        ]

    # Clients

    async def _create_topics(self) -> None:
        configs = {"segment.bytes": "400", "min.insync.replicas": self._random.choice("12")}
        replicas = [each.config.node_id for each in self._plain.machines]
        plain = NewTopic(PLAIN.topic, configs=configs, replica_assignments={0: replicas})
        async with self.clients.admin() as admin:
            await admin.create_topics([plain, NewTopic(KEYS.topic, 1, 3, configs | COMPACTED)])
            await admin.create_topics([NewTopic(QUEUE.topic, 1, self._random.choice((1, 3)))])

    async def _write(self) -> None:
        options = {
            "delivery_timeout_ms": 600_000,
            "request_timeout_ms": 3000,
            "retry_backoff_ms": 400,
        }
        async with Producer(**self._options, **options) as producer:
            is_last = False
            while not is_last:
                is_last, value, time_ms = self._is_over, b"%d" % self._count, EPOCH_MS + self._count
                sent = await producer.send_and_wait(PLAIN.topic, value, timestamp_ms=time_ms)
                assert sent.offset == self._count, f"record {self._count} got offset {sent.offset}"
                key, value = (
                    b"%d" % self._random.randrange(8),
                    self._random.choice((value, value, None)),
                )
                await producer.send_and_wait(KEYS.topic, value, key=key, timestamp_ms=time_ms)
                self._table[key], self._count = value, self._count + 1
                await asyncio.sleep(0.5 * (self._count > FIRST_RECORDS))

    async def _read(self) -> None:
        """Read `plain` again and again, for the last time after the faults."""
        options = {"check_crcs": False, "request_timeout_ms": 3000, "retry_backoff_ms": 400}
        async with Consumer(**self._options, **options) as consumer:
            consumer.assign([PLAIN])
            is_last = False
            while not is_last:
                await asyncio.sleep(1.5)
                is_last, offset, count = self._is_over, 0, self._count
                number = self._random.randrange(count or 1)
                with suppress(KafkaError):
                    found = (await consumer.offsets_for_times({PLAIN: EPOCH_MS + number}))[PLAIN]
                    assert not count or (found and found.offset == number), f"{number}: {found}"
                consumer.seek(PLAIN, 0)
                while offset < count:
                    for record in (await consumer.getmany(1000)).get(PLAIN, ()):
                        got = record.offset, record.value, record.timestamp
                        assert got == (offset, b"%d" % offset, EPOCH_MS + offset), (
                            f"{offset}: {got}"
                        )
                        offset += 1

    async def _use_queue(self) -> None:
        """Write records and delete the older ones, within one segment; then read the rest."""
        options = self._options | {"request_timeout_ms": 3000, "retry_backoff_ms": 400}
        async with (
            Producer(**options, delivery_timeout_ms=600_000) as producer,
            self.clients.admin() as admin,
        ):
            is_last = False
            while not is_last:
                is_last = self._is_over
                for _ in range(QUEUED):
                    sent = await producer.send_and_wait(QUEUE.topic, b"job", timestamp_ms=EPOCH_MS)
                live = range(sent.offset + 1 - QUEUED, sent.offset + 1)
                with suppress(KafkaError):
                    await admin.delete_records({QUEUE: live.start})
                await asyncio.sleep(2 * (live.start > 0))
        async with Consumer(**options) as consumer:
            consumer.assign([QUEUE])
            consumer.seek(QUEUE, live.start)
            assert [(await consumer.getone()).offset for _ in live] == list(live)

    # Damage

    def _flip_deleted(self, machine: Machine) -> None:
        """Damage a batch below the log start on each node, and perhaps restart one of them."""
        for each in self.machines:
            start_offset = _checkpoint_on(each, "queue-0").log_start_offset
            contents = segments_of(each.disk, "queue-0").values()
            batches = [batch for content in contents for batch in batches_from(content)]
            deleted = [one for one in batches if read_header(one).next_offset <= start_offset]
            self._flip_one_of(each, "queue-0", deleted)
        if self._random.random() < 0.5:
            self._restart(machine)

    def _flip(self, machine: Machine) -> None:
        ledger = self._random.choice([self._plain, *self._ledgers])
        self._flip_one_of(machine, ledger.folder, ledger.spare_on(machine))

    def _flip_compacted(self, machine: Machine) -> None:
        if machine is not self._keeper:
            end_offset = _confirmed_on(self._keeper, "keys-0")
            contents = segments_of(machine.disk, "keys-0").values()
            batches = [each for content in contents for each in batches_from(content)]
            spare = [each for each in batches if read_header(each).next_offset <= end_offset]
            self._flip_one_of(machine, "keys-0", spare, first_byte=8)  # It could move within a gap.

    def _flip_one_of(
        self, machine: Machine, folder: str, batches: list[bytes], first_byte: int = 0
    ) -> None:
        random, segments = self._random, segments_of(machine.disk, folder)
        places = [
            (path, each)
            for path, content in segments.items()
            for each in batches
            if each in content
        ]
        if not places or any(path.endswith(".swap") for path in segments):
            return
        path, batch = random.choice(places)
        byte = random.randrange(first_byte, random.choice((CRC_END, len(batch), len(batch))))
        if byte in EPOCH_BYTES and read_header(batch).next_offset > _confirmed_on(machine, folder):
            return  # After a crash, nothing but the batch itself would have its epoch.
        content = bytearray(segments[path])
        content[content.index(batch) + byte] ^= 1 << random.randrange(8)
        log.info("%s: %d+%d", path, read_header(batch).base_offset, byte)
        machine.disk.overwrite(path, bytes(content))
        self._damaged.add((machine.name, folder))

    def _lose_file(self, machine: Machine) -> None:
        """Remove or shorten a closed segment below the checkpoints."""
        folder = self._random.choice(("plain-0", "keys-0"))
        segments, end_offset = segments_of(machine.disk, folder), _confirmed_on(machine, folder)
        if folder == "keys-0":
            end_offset = (
                0
                if machine is self._keeper
                else min(end_offset, _confirmed_on(self._keeper, folder))
            )
        begun = [path for path in segments if int(re.findall(r"\d{20}", path)[0]) <= end_offset]
        if len(begun) < 2 or any(path.endswith(".swap") for path in segments):
            return
        path = self._random.choice(begun[:-1])
        if any(
            each in segments[path]
            for each in {*self._plain.batches} - {*self._plain.spare_on(machine)}
        ):
            return
        log.info("%s is lost", path)
        if self._random.random() < 0.5:
            machine.disk.lose(path)
        else:
            machine.disk.overwrite(path, segments[path][: self._random.randrange(200)])
        self._damaged.add((machine.name, folder))

    # Other faults

    def _turn_off(self, machine: Machine) -> None:
        self._random.choice((machine.kill, machine.lose_power, machine.stop))()
        self._recover_later(machine)

    def _restart(self, machine: Machine) -> None:
        machine.kill()
        machine.start()

    def _lag(self, machine: Machine) -> None:
        machine.pause()
        self._recover_later(machine)

    def _hang(self, machine: Machine) -> None:
        machine.hang_disk(only_records=self._random.random() < 0.5)
        self._recover_later(machine)

    def _fill_disk(self, machine: Machine) -> None:
        """Leave room for single records, but not for a segment."""
        machine.fill_disk(is_full=True, min_bytes=250)
        self._recover_later(machine)

    def _replace_disk(self, machine: Machine) -> None:
        is_spare = all(each.spare_on(machine) == each.batches for each in self._ledgers)
        has_keys = (
            self._keeper.is_ready
            and (kept := parts_of(self._keeper.node).replicas.find(*KEYS))
            and kept.log.recovery_point >= self._count
        )
        if is_spare and has_keys and machine is not self._keeper and not self._has_new_disk:
            self._has_new_disk = True
            machine.replace_disk()
            self._recover_later(machine)

    def _crash_in_repair(self, machine: Machine) -> None:
        """Damage a node, and cut its power a few disk operations into its next rewrite."""
        disk, left = machine.disk, self._random.randrange(1, 20)

        def count() -> None:
            nonlocal left
            if any(path.endswith((".cleaned", ".swap")) for path in disk.tree()):
                left -= 1
            if not left or self._is_over:
                disk.on_operation = lambda: None
                due.set()

        async def cut_power() -> None:
            with suppress(TimeoutError):
                await asyncio.wait_for(due.wait(), 4)
                self._check_while_waiting()
                machine.lose_power()
                self._excuse(machine)
                machine.start()
            disk.on_operation = lambda: None

        due, disk.on_operation = asyncio.Event(), count
        self._tasks.append(asyncio.create_task(cut_power()))
        self._flip(machine)

    def _change_policy(self, machine: Machine) -> None:
        async def change() -> None:
            policy = ConfigChange(
                "cleanup.policy", self._random.choice(("delete", "compact,delete"))
            )
            with suppress(KafkaError):
                async with self.clients.admin() as admin:
                    await admin.incremental_alter_configs({ConfigResource.topic("keys"): [policy]})

        self._tasks.append(asyncio.create_task(change()))

    def _recover_later(self, machine: Machine) -> None:
        self.loop.call_later(self._random.uniform(0, 6), self._recover, machine)

    def _recover(self, machine: Machine) -> None:
        machine.fill_disk(is_full=False)
        machine.release_disk()
        machine.resume()
        if not machine.is_on:
            machine.start()


def _confirmed_on(machine: Machine, folder: str) -> int:
    return _checkpoint_on(machine, folder).high_watermark


def _checkpoint_on(machine: Machine, folder: str) -> Confirmed:
    """Return a log's row in the checkpoints that would survive a power failure."""
    files = SimulatedFiles(crash(machine.disk, Way.NOTHING, Random(0)))
    return OffsetCheckpoints(files, DATA_DIR).find((folder.removesuffix("-0"), 0))


def _table_on(machine: Machine) -> dict[bytes, bytes] | None:
    """Return the keys that are not deleted in a replica of `keys`; None if it is damaged."""
    content = b"".join(segments_of(machine.disk, "keys-0").values())
    batches = [each for each in batches_from(content) if read_header(each).magic == MAGIC]
    if sum(map(len, batches)) < len(content) or parts_of(machine.node).replicas.damaged():
        return None
    table = {
        each.key: each.value for batch in batches for each in iterate(batch, read_header(batch))
    }
    return {key: value for key, value in table.items() if value}


if __name__ == "__main__":
    options = new_parser("Simulates random damage on several nodes.").parse_args()
    raise SystemExit(search("sim-damage", partial(checking, Seed), options))
