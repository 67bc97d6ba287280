"""Loops in a simulated group, with rebalances, seeks, crashes and stalls.

The topic is compacted, and has committed and aborted transactions. The programs acknowledge in
their loops, in tasks that end in random order, or by Kafka's rule.
"""

import asyncio
from collections import Counter

import pytest

from minikafka import KafkaError, KafkaTimeout, NewTopic, Producer, RebalanceListener
from minikafka.client.consume import session
from minikafka.errors import IllegalGeneration, UnknownTopicId, UnknownTopicOrPartition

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
STYLES = {
    "in the loop": {},
    "in tasks": {"max_unacknowledged": 5},
    "by asking for more": {"enable_auto_commit": True},
}
CLEANER_S = 16
"""Longer than log.cleaner.backoff.ms."""


class Story:
    """The records that must be processed, and those that were, by partition and offset."""

    def __init__(self, group: SimulatedGroup, partitions: int) -> None:
        self.group, self.random, self.partitions = group, group.random, partitions
        self.written: set[tuple[int, int]] = set()
        self.done: Counter[tuple[int, int]] = Counter()
        self.runs: list[Run] = []
        self.began_ms = 0
        """Earlier records are from a topic that was deleted."""

    @classmethod
    async def begin(cls, group: SimulatedGroup, partitions: int = PARTITIONS) -> Story:
        await group.admin.create_topics([NewTopic(TOPIC, partitions, configs=COMPACTED)])
        story = cls(group, partitions)
        await story.write()
        return story

    async def create_again(self) -> None:
        """Replace the topic, while the runs may still work on its records."""
        await self.group.admin.delete_topics([TOPIC])
        self.written, self.done, self.began_ms = set(), Counter(), self.group.now_ms
        await self.group.admin.create_topics([NewTopic(TOPIC, self.partitions, configs=COMPACTED)])
        await self.write()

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

    waits_for_jobs = False
    """Whether its listener always waits for the tasks, so that a rebalance repeats nothing."""

    def __init__(self, story: Story, form: str) -> None:
        story.runs.append(self)
        group, self.story, self.form = story.group, story, form
        self.style = story.random.choice(list(STYLES))
        self.fails = self.seeks = False
        self.count = 0
        self.host = f"127.0.3.{len(story.runs)}"
        self.process = group.loop.new_process(self.host, "run")
        self.consumer = group.consumer(
            auto_offset_reset="earliest",
            auto_commit_interval_ms=story.random.choice([10, 5000]),
            max_partition_fetch_bytes=story.random.choice([200, 10_000]),
            **STYLES[self.style],
        )
        self._jobs: set[asyncio.Task[None]] = set()
        self.consumer.subscribe([TOPIC], listener=self)
        self.task = self.process.create_task(self._run())

    async def on_partitions_revoked(self, revoked) -> None:
        if self.waits_for_jobs or self.story.random.random() < 0.5:
            await asyncio.gather(*self._jobs, return_exceptions=True)
        if self.story.random.random() < 0.5:
            await self._commit()

    async def _commit(self, *arguments) -> None:
        try:
            await self.consumer.commit(*arguments)
        except KafkaError:
            return  # It is no member at present, or is closed.

    async def _run(self) -> None:
        story, consumer = self.story, self.consumer
        began_ms, before = story.began_ms, set(story.written)
        async with consumer:
            try:
                await self._read()
                await asyncio.gather(*self._jobs)
            except BaseException:
                await self._commit()
                raise
            mine = {each for each in before if (TOPIC, each[0]) in consumer.assignment()}
            assert mine <= story.done.keys() or began_ms != story.began_ms

    async def _read(self) -> None:
        consumer = self.consumer
        if self.form in ("for", "until_end"):
            async for record in consumer if self.form == "for" else consumer.until_end():
                await self._take([record])
        else:
            size, until_end = self.story.random.choice([3, 20]), self.form in FINITE_FORMS
            async for batch in consumer.batches(size, 3000, until_end=until_end):
                assert 0 < len(batch) <= size
                await self._take(batch)

    async def _take(self, records) -> None:
        if self.seeks:  # It drops the last record, and gets it again.
            self.seeks, last = False, records.pop()
            self.consumer.seek(last[:2], last.offset)
        if self.style == "in the loop":
            self.story.random.shuffle(records)
        for record in records:
            if self.style == "in tasks":
                self._jobs.add(asyncio.create_task(self._process(record)))
            else:
                await self._process(record)

    async def _process(self, record) -> None:
        story = self.story
        self.count += 1
        await asyncio.sleep(story.random.choice([0.01, 0.3, 2 if self._jobs else 0.01]))
        if self.fails and self.style == "in tasks" and story.random.random() < 0.5:
            self.task.cancel()  # The other tasks go on while the consumer closes.
            return
        if self.fails and self.style != "in tasks":
            raise ConnectionError
        assert record.value != b"aborted"
        if record.value == b"kept" and record.timestamp >= story.began_ms:
            story.done[record.partition, record.offset] += 1
        if self.style == "in tasks" and story.random.random() < 0.3:
            await self._commit(record)
        elif self.style != "by asking for more":
            self.consumer.acknowledge(record)

    async def stall(self, duration_s: float) -> None:
        network, node = self.story.group.loop.network, self.story.group.machine(1).host
        network.cut(self.host, node)
        await asyncio.sleep(duration_s)
        network.heal_all()

    def kill(self) -> None:
        self.story.group.loop.kill(self.process)


EXPECTED_ERRORS = ConnectionError | UnknownTopicId | UnknownTopicOrPartition | IllegalGeneration
"""A run fails, a read to the end loses its topic, or a stalled member cannot commit at its end."""
SEEDS = range(effort.rounds("MINIKAFKA_LOOP_SEEDS", 10))


@pytest.mark.parametrize("number", SEEDS)
def test_no_interruption_skips_a_record(kind, number):
    async def tell(group):
        story, random = await Story.begin(group), group.random
        for _ in range(10):
            living = [e for e in story.runs if not (e.task.done() or e.process.is_dead)]
            step = random.choice(
                ["join", "join", "cancel", "fail", "crash", "stall", "seek", "anew"]
            )
            if step == "join" or not living:
                await story.write()
                Run(story, random.choice([*FINITE_FORMS, "for", "batches"]))
            elif step == "stall":
                await random.choice(living).stall(random.choice([2, 15]))
            elif step == "seek":
                random.choice(living).seeks = True
            elif step == "anew":
                await story.create_again()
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
                assert isinstance(run.task.exception(), EXPECTED_ERRORS | None)
            run.kill()
        await story.finish()

    SimulatedGroup(kind, effort.seed() + number).run(tell)


@pytest.mark.parametrize("number", SEEDS)
def test_natural_ends_repeat_no_record(kind, number):
    async def tell(group):
        story, random = await Story.begin(group), group.random
        for _ in range(4):
            run = Run(story, random.choice(FINITE_FORMS))
            run.waits_for_jobs = True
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
        options = {"enable_auto_commit": True}
        options |= {"default_api_timeout_ms": 8000, "max_partition_fetch_bytes": 1}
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


def test_a_read_waits_for_room_until_a_record_seems_forgotten(kind):
    async def tell(group):
        await Story.begin(group, 1)
        options = {"default_api_timeout_ms": 8000, "max_poll_interval_ms": 30_000}
        options |= {"auto_offset_reset": "earliest", "max_partition_fetch_bytes": 1}
        async with group.consumer(**options, max_unacknowledged=1) as consumer:
            consumer.subscribe([TOPIC])
            records = consumer.until_end()
            for _ in range(3):  # This wait is no lack of progress, and costs no partition.
                group.loop.call_later(20, consumer.acknowledge, await anext(records))
            last, since_ms = await anext(records), group.now_ms
            with pytest.raises(RuntimeError, match=f"offset {last.offset} within 30000 ms"):
                await anext(records)
            assert 30_000 <= group.now_ms - since_ms < 31_000

    SimulatedGroup(kind).run(tell)


@pytest.mark.parametrize("first_job_s", [7, 100])
def test_a_rebalance_waits_some_time_for_the_jobs_of_a_pool(kind, first_job_s, monkeypatch):
    warnings: list[str] = []
    monkeypatch.setattr(session.log, "warning", lambda text, *_: warnings.append(text))

    async def tell(group):
        story = await Story.begin(group, 2)
        counts = Counter[tuple[int, int]]()

        async def work(consumer, job_s: float) -> None:
            consumer.subscribe([TOPIC])
            async for record in consumer:
                counts[record.partition, record.offset] += 1
                group.loop.call_later(0 if record.offset else job_s, consumer.acknowledge, record)

        options = {"auto_offset_reset": "earliest", "max_unacknowledged": 5}
        async with group.consumer(**options) as first:
            tasks = [asyncio.create_task(work(first, first_job_s))]
            while not story.written <= counts.keys():
                await asyncio.sleep(0.1)
            async with group.consumer(**options) as second:
                tasks.append(asyncio.create_task(work(second, 0)))
                await asyncio.sleep(40)
                assert len(first.assignment()) == len(second.assignment()) == 1
                is_warned = any("will get records again" in each for each in warnings)
                for task in tasks:
                    task.cancel()
        assert (max(counts.values()), is_warned) == ((1, False) if first_job_s < 10 else (2, True))

    SimulatedGroup(kind).run(tell)


def test_an_open_record_of_a_deleted_topic_holds_back_no_commit(kind):
    async def tell(group):
        async with group.consumer(auto_offset_reset="earliest", max_unacknowledged=9) as consumer:
            await consumer.getone()
            await group.admin.delete_topics(["t"])
            await group.admin.create_topics([NewTopic("t", 2)])
            await group.write()
            await asyncio.sleep(2 * METADATA_AGE_S)
            consumer.acknowledge([await consumer.getone() for _ in range(2)])
        committed = await group.admin.list_group_offsets("g")
        assert [each.offset for each in committed.values()] == [1, 1]

    SimulatedGroup(kind).run(tell)


def test_a_former_member_tries_no_automatic_commit(kind, caplog):
    async def tell(group):
        options = {"auto_offset_reset": "earliest", "max_poll_interval_ms": 10_000}
        async with group.consumer(**options) as consumer:
            record = await consumer.getone()
            await asyncio.sleep(20)
            consumer.acknowledge(record)
            await asyncio.sleep(20)
            assert "max_poll_interval_ms" in caplog.text
            assert "auto-commit failed" not in caplog.text

    caplog.set_level("WARNING", "minikafka")  # `quiet` has turned logging off.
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
        async with group.consumer(
            auto_offset_reset="earliest", enable_auto_commit=True
        ) as consumer:
            records = consumer.until_end()
            await anext(records)
            await group.admin.delete_topics(["t"])
            await group.admin.create_topics([NewTopic("t", 2)])
            for _ in range(3):
                await group.write()
            await asyncio.sleep(2 * METADATA_AGE_S)
            with pytest.raises(UnknownTopicId):
                await anext(records)
            records = consumer.until_end()
            assert {(each[:2], each.offset) async for each in records} == group.written

    SimulatedGroup(kind).run(tell)


def test_a_fetch_from_beyond_the_end_leaves_no_gap(kind):
    async def tell(group):
        options = {"auto_offset_reset": "earliest", "fetch_max_wait_ms": 10_000}
        async with group.consumer(**options, enable_auto_commit=True) as consumer:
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
