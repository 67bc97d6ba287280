"""`until_end` and `batches` in a simulated group, with rebalances, crashes and stalls.

The topic is compacted, and has committed and aborted transactions.
"""

import asyncio
from collections import Counter

import pytest

from minikafka import KafkaError, KafkaTimeout, NewTopic, Producer, RebalanceListener

from ...sim.quiet import quiet as quiet
from ...support import effort
from .simulated_group import KINDS, METADATA_AGE_S, SimulatedGroup

pytestmark = [pytest.mark.slow, pytest.mark.parametrize("kind", KINDS)]

TOPIC, PARTITIONS = "c", 3
COMPACTED = {
    "cleanup.policy": "compact",
    "segment.ms": "1000",
    "min.cleanable.dirty.ratio": "0",
    "delete.retention.ms": "0",
}
FINITE_FORMS = ["until_end", "batches to the end"]
CLEANER_S = 16
"""Longer than log.cleaner.backoff.ms."""


class Story:
    """The records that must be processed, and those that were, by partition and offset."""

    def __init__(self, group: SimulatedGroup, partitions: int) -> None:
        self.group, self.random, self.partitions = group, group.random, partitions
        self.written: set[tuple[int, int]] = set()
        self.done: Counter[tuple[int, int]] = Counter()
        self.runs: list[Run] = []

    @classmethod
    async def begin(cls, group: SimulatedGroup, partitions: int = PARTITIONS) -> Story:
        await group.admin.create_topics([NewTopic(TOPIC, partitions, configs=COMPACTED)])
        story = cls(group, partitions)
        await story.write()
        return story

    async def write(self) -> None:
        """Write records that stay, and end each partition with some that no reader gets."""
        group = self.group
        options = group.options() | {"wall_clock": lambda: group.now_ms / 1000}
        async with Producer(**options, transactional_id="writer") as producer:
            for partition in range(self.partitions):
                async with producer.transaction():
                    await self._send(producer, partition)
                await self._send(group.producer, partition)
                for value in (b"replaced", None):
                    await group.producer.send_and_wait(TOPIC, value, b"same", partition=partition)
                if self.random.random() < 0.5:
                    await producer.begin_transaction()
                    await producer.send_and_wait(TOPIC, b"aborted", b"other", partition=partition)
                    await producer.abort_transaction()

    async def _send(self, producer: Producer, partition: int) -> None:
        for _ in range(self.random.randint(1, 6)):
            key = b"%d" % len(self.written)
            stored = await producer.send_and_wait(TOPIC, b"kept", key, partition=partition)
            self.written.add((partition, stored.offset))

    async def check_commits(self) -> None:
        for name, commit in (await self.group.admin.list_group_offsets("g")).items():
            covered = {each for each in self.written if (name[1], 0) <= each < (name[1], commit[0])}
            assert covered <= self.done.keys()

    async def finish(self) -> None:
        """Let a last run read all that is left."""
        await asyncio.gather(Run(self, self.random.choice(FINITE_FORMS)).task)
        assert self.written == self.done.keys()


class Run(RebalanceListener):
    """A process that reads the topic in one of the forms, with `commit()` in the worst places."""

    def __init__(self, story: Story, form: str, **options) -> None:
        story.runs.append(self)
        group, self.story, self.form = story.group, story, form
        self.fails = False
        self.count = 0
        self.host = f"127.0.3.{len(story.runs)}"
        self.process = group.loop.new_process(self.host, "run")
        self.consumer = group.consumer(
            auto_offset_reset="earliest",
            auto_commit_interval_ms=story.random.choice([10, 5000]),
            max_partition_fetch_bytes=story.random.choice([200, 10_000]),
            **options,
        )
        self.consumer.subscribe([TOPIC], listener=self)
        self.task = self.process.create_task(self._run())

    async def on_partitions_revoked(self, revoked) -> None:
        if self.story.random.random() < 0.5:
            await self._commit()

    async def _commit(self) -> None:
        try:
            await self.consumer.commit()
        except KafkaError:
            return  # It is no member at present.

    async def _run(self) -> None:
        consumer, random, before = self.consumer, self.story.random, set(self.story.written)
        async with consumer:
            try:
                if self.form == "until_end":
                    async for record in consumer.until_end():
                        await self._process([record])
                else:
                    size, until_end = random.choice([3, 20]), self.form in FINITE_FORMS
                    async for batch in consumer.batches(size, 3000, until_end=until_end):
                        assert 0 < len(batch) <= size
                        await self._process(batch)
            except BaseException:
                await self._commit()
                raise
            mine = {each for each in before if (TOPIC, each[0]) in consumer.assignment()}
            assert mine <= self.story.done.keys()

    async def _process(self, records) -> None:
        for record in records:
            self.count += 1
            await asyncio.sleep(self.story.random.choice([0.01, 0.3]))
            if self.fails:
                raise ConnectionError
            assert record.value != b"aborted"
            if record.value == b"kept":
                self.story.done[record.partition, record.offset] += 1

    async def stall(self, duration_s: float) -> None:
        network, node = self.story.group.loop.network, self.story.group.machine(1).host
        network.cut(self.host, node)
        await asyncio.sleep(duration_s)
        network.heal_all()

    def kill(self) -> None:
        self.story.group.loop.kill(self.process)


SEEDS = range(effort.rounds("MINIKAFKA_LOOP_SEEDS", 10))


@pytest.mark.parametrize("number", SEEDS)
def test_no_interruption_skips_a_record(kind, number):
    async def tell(group):
        story, random = await Story.begin(group), group.random
        for _ in range(8):
            living = [e for e in story.runs if not (e.task.done() or e.process.is_dead)]
            step = random.choice(["join", "join", "cancel", "fail", "crash", "stall"])
            if step == "join" or not living:
                await story.write()
                Run(story, random.choice([*FINITE_FORMS, "batches"]))
            elif step == "stall":
                await random.choice(living).stall(random.choice([2, 15]))
            elif step == "crash":
                random.choice(living).kill()
            elif step == "cancel":
                random.choice(living).task.cancel()
            else:
                random.choice(living).fails = True
            await asyncio.sleep(random.choice([0.1, 1, 1, 4, CLEANER_S]))
            await story.check_commits()
        for run in story.runs:
            if run.task.done() and not run.task.cancelled():
                assert isinstance(run.task.exception(), ConnectionError | None)
            run.kill()
        await story.finish()

    SimulatedGroup(kind, effort.seed() + number).run(tell)


@pytest.mark.parametrize("number", SEEDS)
def test_natural_ends_repeat_no_record(kind, number):
    async def tell(group):
        story, random = await Story.begin(group), group.random
        for _ in range(4):
            run = Run(story, random.choice(FINITE_FORMS))
            await asyncio.sleep(random.choice([0.1, 1, 4, CLEANER_S]))
            await run.stall(random.choice([0, 2]))
            await story.write()
        await asyncio.gather(*(each.task for each in story.runs))
        await story.finish()
        assert set(story.done.values()) == {1}

    SimulatedGroup(kind, effort.seed() + number).run(tell)


@pytest.mark.parametrize("partitions", [1, PARTITIONS])
def test_a_run_after_a_crash_waits_for_the_partitions(kind, partitions):
    async def tell(group):
        story = await Story.begin(group, partitions)
        crashed = Run(story, "until_end")
        group.check_every_s = 0.005
        await group.until(lambda: crashed.count)
        crashed.kill()
        await story.finish()

    SimulatedGroup(kind).run(tell)


def test_a_run_passes_the_gaps_of_compaction(kind):
    async def tell(group):
        story = await Story.begin(group, 1)
        await asyncio.sleep(2)
        await story.write()
        await asyncio.sleep(3 * CLEANER_S)
        run = Run(story, "until_end")
        await run.task
        assert run.count < len(story.written) + 4
        assert story.written == story.done.keys()

    SimulatedGroup(kind).run(tell)


@pytest.mark.parametrize("reason", ["no records arrive from c-", "has paused c-0"])
def test_a_run_without_progress_says_why(kind, reason):
    async def tell(group):
        await Story.begin(group, 1)
        options = {"default_api_timeout_ms": 8000, "max_partition_fetch_bytes": 1}
        async with group.consumer(auto_offset_reset="earliest", **options) as consumer:
            consumer.subscribe([TOPIC])
            records = consumer.until_end()
            await anext(records)
            if "paused" in reason:
                consumer.pause((TOPIC, 0))
            else:
                await group.shut_down(group.machine(1))
            with pytest.raises(KafkaTimeout, match=f"no progress for 8000 ms.*{reason}"):
                [each async for each in records]

    SimulatedGroup(kind).run(tell)


def test_a_batch_whose_time_ends_in_a_rebalance_waits_for_it(kind):
    class SlowListener(RebalanceListener):
        async def on_partitions_revoked(self, revoked) -> None:
            await asyncio.sleep(30)
            await self.consumer.commit()

    async def tell(group):
        async def join() -> None:
            await group.until(first.assignment)
            async with group.consumer(enable_auto_commit=False) as second:
                while True:
                    await second.getmany(1000)

        first = listener.consumer = group.consumer(auto_offset_reset="earliest")
        first.subscribe(["t"], listener=listener)
        async with first:
            joining = asyncio.create_task(join())
            batch = await anext(first.batches(100, 20_000))
            assert {each[:2] for each in batch} <= first.assignment()
            await asyncio.sleep(30)
            committed = await group.admin.list_group_offsets("g")
            first.subscribe(["t"])
            joining.cancel()
            await asyncio.wait([joining])
        assert [committed["t", each.partition].offset for each in batch] == [0] * len(batch)

    listener = SlowListener()
    SimulatedGroup(kind).run(tell)


def test_the_time_of_a_batch_counts_from_its_first_record(kind):
    async def tell(group):
        async with group.consumer() as consumer:
            collecting = asyncio.ensure_future(anext(consumer.batches(100, 10_000)))
            for _ in range(4):
                await asyncio.sleep(7)
                await group.write()
            assert len(await collecting) == 4

    SimulatedGroup(kind).run(tell)


def test_a_topic_that_is_created_again_gets_a_new_end(kind):
    async def tell(group):
        async with group.consumer(auto_offset_reset="earliest") as consumer:
            records = consumer.until_end()
            await anext(records)
            await group.admin.delete_topics(["t"])
            await group.admin.create_topics([NewTopic("t", 2)])
            for _ in range(3):
                await group.write()
            await asyncio.sleep(2 * METADATA_AGE_S)
            assert {(each[:2], each.offset) async for each in records} == group.written

    SimulatedGroup(kind).run(tell)


def test_a_fetch_from_beyond_the_end_leaves_no_gap(kind):
    async def tell(group):
        options = {"auto_offset_reset": "earliest", "fetch_max_wait_ms": 10_000}
        async with group.consumer(**options) as consumer:
            records = consumer.until_end()
            got = [await anext(records), await consumer.getone()]
            for _ in range(2):
                await group.write()
            await asyncio.sleep(1)  # The consumer fetches these records, and waits for more.
            got += [each async for each in records]
            reading = asyncio.ensure_future(anext(consumer.batches(8 - len(got), 60_000)))
            await group.write()
            got += await reading
        assert sorted(each.offset for each in got) == [0, 0, 1, 1, 2, 2, 3, 3]

    SimulatedGroup(kind).run(tell)
