"""Nodes that run out of file descriptors keep running, and neither lose nor repair anything."""

import asyncio
import errno
import logging
from contextlib import suppress
from itertools import count
from random import Random

import pytest

from minikafka import AdminClient, Consumer, KafkaError, NewTopic, Producer, TopicPartition
from minikafka.broker.log.files import OutOfDescriptors
from minikafka.protocol.errors import ErrorCode

from ..queue_sim.environment import simulated_environment
from ..support.parts import parts_of
from .cluster import CLIENT_PORT, DATA_DIR, SimulatedCluster, voters
from .crash import Way
from .shortage import Shortage, at_each_new_place, at_opening

ONCE, LASTING = 0.0, 0.7
"""Durations of a shortage in seconds. The first one fails a single opening."""
SMALL = {"segment.bytes": "300"}
TOPICS = {
    "orders": SMALL,
    "prices": SMALL | {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.01"},
    "clicks": SMALL | {"retention.bytes": "600"},
}
SIGNS_OF_DAMAGE = ("damage", "corrupt", "repair", "rebuilt", "moved /", "does not", "ignoring")
STRIDE = 31


class Loaded(SimulatedCluster, logging.Handler):
    """A cluster whose work opens all kinds of files, and the warnings of its nodes."""

    def __init__(self, nodes, seed=0):
        SimulatedCluster.__init__(self, Random(seed))
        logging.Handler.__init__(self, logging.WARNING)
        self.seed, self.problems, self.warnings = seed, [], []
        self.acknowledged, self.prices, self.numbers = [], {}, count()
        self.loop.set_exception_handler(lambda _, context: self.problems.append(context))
        for node_id in range(nodes):
            machine = self.add_machine(
                Random(seed + node_id),
                **({"voters": voters(nodes)} if nodes > 1 else {}),
                log_retention_check_interval_ms=1000,
                log_cleaner_backoff_ms=1000,
                log_verify_interval_ms=10_000,
                log_flush_offset_checkpoint_interval_ms=1000,
                metadata_log_segment_bytes=1024,
                metadata_log_max_record_bytes_between_snapshots=1024,
                offsets_topic_num_partitions=1,
                offsets_topic_segment_bytes=500,
                transaction_state_log_num_partitions=1,
            )
            machine.on_end = lambda _, why: self.problems.append(why)

    def emit(self, record):
        if not record.name.startswith("minikafka.client"):
            self.warnings.append(record.getMessage())

    def _check_while_waiting(self):
        assert not self.problems

    def play(self, story):
        logging.disable(logging.NOTSET)
        logging.getLogger("minikafka").addHandler(self)
        try:
            with simulated_environment(self.loop, self.seed):
                self.run_client(story(self))
        finally:
            logging.getLogger("minikafka").removeHandler(self)
            assert not self.problems

    async def start(self):
        for machine in self.machines:
            machine.start()
        await self.until(lambda: self.is_in_sync)

    async def create_topics(self):
        async with AdminClient(bootstrap_servers=self.bootstrap) as admin:
            copies = len(self.machines)
            for name, configs in TOPICS.items():
                await retried(admin.create_topics, [NewTopic(name, 1, copies, configs=configs)])

    async def work(self):
        """Do one round of writes, transactions, reads, commits and deletions."""
        options = {"bootstrap_servers": self.bootstrap}
        async with Producer(**options, batch_size_bytes=200) as producer:
            values = [b"%100d" % next(self.numbers) for _ in range(6)]
            for topic in "clicks", "orders":
                await asyncio.gather(*[await producer.send(topic, each) for each in values])
            self.acknowledged += values
        async with Producer(**options, transactional_id="pricing") as producer:
            for key in b"pears", b"plums":
                self.prices[key] = b"%100d" % next(self.numbers)
                async with producer.transaction():
                    await producer.send("prices", self.prices[key], key=key)
                with suppress(InterruptedError):
                    async with producer.transaction():
                        await producer.send_and_wait("prices", b"aborted", key=key)
                        raise InterruptedError
        async with AdminClient(**options) as admin:
            name = f"brief-{next(self.numbers)}"
            await retried(admin.alter_group_offsets, "billing", {TopicPartition("orders", 0): 1})
            await retried(admin.create_topics, [NewTopic(name, 1, len(self.machines))])
            await retried(admin.delete_records, {(name, 0): -1})
            await retried(admin.delete_topics, [name])
        if len(self.machines) > 1:
            await self.make_leader_truncate()
            await self.make_controller_fall_behind()
        assert await self.read("orders") == [(None, each) for each in self.acknowledged]

    async def make_leader_truncate(self):
        """Cut off a leader while it takes records, so that it has to remove them again."""
        image = parts_of(self.machines[0].node).controller.image
        await self.until(lambda: self.is_in_sync)
        leader = self.machine(image.topics["clicks"].partitions[0].leader)
        async with Producer(bootstrap_servers=self.bootstrap, acks=1) as producer:
            await producer.send_and_wait("clicks", b"kept")
            self.cut_off(leader)
            for _ in range(3):
                await producer.send_and_wait("clicks", bytes(200))
        await asyncio.sleep(8)
        self.loop.network.heal_all()
        await asyncio.sleep(2)

    async def make_controller_fall_behind(self):
        """Cut off the controller while it takes a change, until retention has passed its log."""
        await self.until(lambda: self.is_in_sync and self.controller)
        controller = self.controller
        async with AdminClient(bootstrap_servers=f"{controller.host}:{CLIENT_PORT}") as admin:
            self.cut_off(controller)
            with suppress(KafkaError):
                await admin.create_topics([NewTopic("unconfirmed", 1, 1)], timeout_ms=3000)
        async with Producer(bootstrap_servers=self.bootstrap) as producer:
            for _ in range(6):
                await producer.send_and_wait("clicks", bytes(200))
        await asyncio.sleep(3)
        self.loop.network.heal_all()
        await asyncio.sleep(2)

    def cut_off(self, machine):
        for other in self.others(machine):
            self.loop.network.cut(machine.host, other.host)
            self.loop.network.cut(other.host, machine.host)

    async def read(self, topic):
        options = {"auto_offset_reset": "earliest", "isolation_level": "read_committed"}
        async with Consumer(topic, bootstrap_servers=self.bootstrap, **options) as consumer:
            partition, records = TopicPartition(topic, 0), []
            end = (await consumer.end_offsets([partition]))[partition]
            give_up_s = self.loop.now_s + 60
            while await consumer.position(partition) < end:
                assert self.loop.now_s < give_up_s
                records += (await consumer.getmany(100)).get(partition, [])
        return [(each.key, each.value) for each in records]

    def is_tidy(self, machine):
        """Whether retention, compaction and the deletion of files have caught up."""
        replicas = parts_of(machine.node).replicas
        prices = replicas.find("prices", 0)
        return (
            not replicas.unserved
            and replicas.find("clicks", 0).log.size_bytes < 1200
            and prices.cleaned_offset == prices.log.segments[-1].base_offset
            and not any("brief-" in path for path in machine.disk.tree())
        )

    async def check(self):
        """Check that the nodes recover by themselves, and that a power failure loses nothing."""
        await self.until(lambda: self.is_in_sync and all(map(self.is_tidy, self.machines)))
        await self.check_records()
        assert not [e for e in self.warnings if any(sign in e for sign in SIGNS_OF_DAMAGE)]
        for machine in self.machines:
            parts = parts_of(machine.node)
            assert parts.store.repaired_files == parts.replicas.faults.repaired_replicas == 0
            machine.lose_power(Way.NOTHING)
        await self.start()
        await self.check_records()

    async def check_records(self):
        assert await self.read("orders") == [(None, each) for each in self.acknowledged]
        prices = await self.read("prices")
        assert dict(prices) == self.prices
        assert b"aborted" not in [value for _, value in prices]


async def retried(call, *arguments):
    """Repeat a change that a node has refused. One with an unknown result may have been made."""
    for _ in range(50):
        try:
            return await call(*arguments)
        except KafkaError as error:
            if error.code in (ErrorCode.TOPIC_ALREADY_EXISTS, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION):
                return None
            if not error.retriable:
                raise
        await asyncio.sleep(0.5)
    raise AssertionError(f"{call} keeps failing")


def run_short(nodes, seed, duration_s, begins, rounds):
    """Work while the nodes are short of descriptors, and return the number of shortages."""
    world, is_on, shortages = Loaded(nodes, seed), True, []

    async def story(world):
        nonlocal is_on
        await world.start()
        for each in world.machines:
            shortages.append(
                Shortage(world.loop, each, lambda: is_on and begins(), duration_s, Random(seed))
            )
        await world.create_topics()
        for _ in range(rounds):
            await world.work()
        is_on = False
        await world.check()

    world.play(story)
    advice = [each for each in world.warnings if "raise it" in each]
    assert advice or duration_s == ONCE  # A spare descriptor hides some single failures.
    return sum(each.count for each in shortages)


@pytest.mark.long_except("*-1-0", "0.7-3-0")
@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("nodes", [1, 3])
@pytest.mark.parametrize("duration_s", [ONCE, LASTING])
def test_each_place_that_opens_a_file_may_find_no_descriptor(duration_s, nodes, seed):
    assert run_short(nodes, seed, duration_s, at_each_new_place(), 8 if nodes == 1 else 4) > 40


@pytest.mark.long
@pytest.mark.parametrize("nodes", [1, 3])
@pytest.mark.parametrize(("duration_s", "step"), [(ONCE, 1), (LASTING, 5)])
def test_each_opening_in_turn_may_find_no_descriptor(duration_s, step, nodes):
    """Each run fails openings at a regular distance, and begins later than the last run."""
    for first in range(0, STRIDE * step, step):
        assert run_short(nodes, first, duration_s, at_opening(first, STRIDE * step), rounds=1)


def test_a_manifest_that_is_saved_for_a_failed_truncation_does_not_count_as_damaged():
    async def story(world):
        await world.start()
        machine = world.others(world.controller)[0]
        quorum = parts_of(machine.node).controller.quorum
        await machine.process.create_task(quorum.state.before_truncation(quorum._log, 1))
        quorum.write_error = OutOfDescriptors("cannot truncate")
        assert quorum.restore_files() == []
        quorum.write_error = None
        assert quorum.restore_files() == [f"{DATA_DIR}/quorum-manifest"]

    Loaded(3).play(story)


@pytest.mark.long_except("0.7")
@pytest.mark.parametrize("duration_s", [ONCE, LASTING])
def test_a_repair_outlasts_the_lack_of_descriptors(duration_s):
    async def story(world):
        await world.start()
        await world.create_topics()
        await world.work()
        await world.until(lambda: world.is_in_sync)
        machine = world.machine(2)
        log = parts_of(machine.node).replicas.find("orders", 0).log
        path = log.segments[1].path("log")
        intact = machine.disk.tree()[path]
        begins = at_each_new_place()
        shortage = Shortage(
            world.loop, machine, lambda: bool(log.damage) and begins(), duration_s, Random(0)
        )
        machine.disk.flip_bit(path, 8 * 100)
        await world.until(lambda: machine.disk.tree().get(path) == intact and not log.damage)
        assert shortage.count
        await world.check_records()

    Loaded(3).play(story)


def test_a_coordinator_waits_for_a_descriptor_to_import_its_code():
    async def story(world):
        await world.start()
        await world.create_topics()
        groups = parts_of(world.machine(1).node).coordinators.groups
        create, end_s = groups._create, world.loop.now_s + LASTING

        def import_and_create():
            if world.loop.now_s < end_s:
                raise OSError(errno.EMFILE, "Too many open files")
            return create()

        groups._create = import_and_create
        async with AdminClient(bootstrap_servers=world.bootstrap) as admin:
            await admin.alter_group_offsets("billing", {TopicPartition("orders", 0): 0})
        assert world.loop.now_s > end_s

    Loaded(1).play(story)


@pytest.mark.long_except("7")
@pytest.mark.parametrize("stride", [1, 7])
def test_a_start_without_descriptors_leaves_the_files_intact(stride):
    async def story(world):
        await world.start()
        await world.create_topics()
        await world.work()
        (machine,) = world.machines
        machine.on_end = lambda _, why: "Too many" in why or world.problems.append(why)
        for number in count(0, stride):
            machine.kill()
            shortage = Shortage(world.loop, machine, at_opening(number), LASTING, Random(number))
            machine.start()
            await world.until(lambda: machine.is_ready or not machine.is_on)
            if not shortage.count:
                break
        machine.kill()
        await world.start()
        await world.check()

    Loaded(1).play(story)
