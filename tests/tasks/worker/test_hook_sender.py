"""A sender enqueues each missed hook once. The broker and the time are simulated."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from types import SimpleNamespace
from unittest import mock

import pytest

from minikafka import AdminClient, ConsumerRecord, KafkaError, NewTopic, Producer, ProducerRecord
from minikafka.protocol.errors import ErrorCode
from minikafka.tasks import Job, Queue
from minikafka.tasks.formats.hook_log import CHECKPOINT_KEY
from minikafka.tasks.worker.hook_sender import LOOK_EVERY_S, MARK_WITHIN_S, HookSender
from minikafka.tasks.worker.topic_writer import TopicWriter
from minikafka.worker.dead_letters.letter import DeadLetter, Failure, copies_of, parse_letter
from minikafka.worker.supervisor import Supervisor

from ...queue_sim.environment import simulated_environment
from ...queue_sim.stage import QUEUE, Setup, Stage
from ...sim.quiet import quiet as quiet

ROUND_S = LOOK_EVERY_S + MARK_WITHIN_S + 1


class World(Stage):
    """A broker, and a queue with a hook but without workers."""

    def __init__(self) -> None:
        super().__init__(Setup())
        self.queue = Queue(QUEUE, bootstrap_servers=self.bootstrap, partitions=1)
        self.queue.on_dead(print)
        self.letters: list[ProducerRecord] = []
        self.count_failure = mock.Mock()

    @property
    def sent(self) -> list[str]:
        """The text of each hook's job."""
        return [Job.parse(each).args[0] for each in self.values(self.names.topic)]

    @asynccontextmanager
    async def sender(self, must_wait=lambda: False) -> AsyncIterator[HookSender]:
        """Run a sender, and wait until it has begun its first look at the letters."""
        letters = SimpleNamespace(supervisor=Supervisor(self.count_failure, remedy=str))
        async with self.admin() as admin:
            sender = HookSender(self.queue, admin, letters, must_wait)
            async with sender.running():
                await asyncio.sleep(1)
                yield sender

    async def catch_up(self) -> None:
        """Start a sender, and stop it when it has checked all letters."""
        async with self.sender():
            await asyncio.sleep(MARK_WITHIN_S)

    def add_hook(self) -> None:
        """Give the task a hook, beside that of the queue."""
        self.queue.task(name="work")(lambda text: None).on_dead(print)

    async def write_letter(self, text: str, age_s: float = 0) -> DeadLetter:
        """Write a dead letter as a worker without hooks does."""
        envelope = Job.create("work", [text]).envelope
        job = ConsumerRecord(self.names.topic, 0, 0, 0, 0, None, envelope, (), 0)
        [letter] = copies_of(self.names.dead_letter_topic, job, Failure("Reject", 1))
        self.letters.append(letter._replace(timestamp_ms=self.now_ms - round(age_s * 1000)))
        await self.write(self.letters[-1])
        return parse_letter(job._replace(headers=letter.headers))

    async def copy_letters(self) -> None:
        """Put the letters into a topic with another id, as MirrorMaker does."""
        await self.make_empty(self.names.dead_letter_topic)
        await self.write(*self.letters)

    async def write(self, *records: ProducerRecord) -> None:
        async with Producer(**self.queue._cluster.options) as producer:
            for each in records:
                await producer.send(**each._asdict())

    async def make_empty(self, topic: str) -> None:
        """Create a topic, or create it again."""
        if self.topic_ids(topic):
            await self.delete(topic)
        async with self.admin() as admin:
            await admin.create_topics([NewTopic(topic, 1, 1)])

    async def delete(self, topic: str) -> None:
        async with self.admin() as admin:
            await admin.delete_topics([topic])


def simulated(story: Callable[[World], Awaitable[None]]) -> Callable[[], None]:
    """Turn a story into a test."""

    async def play(world: World) -> None:
        await world.heal()
        await world.make_empty(world.names.dead_letter_topic)
        await story(world)

    def test() -> None:
        world = World()
        with simulated_environment(world.loop, seed=0):
            world.run_client(play(world))

    return test


def failing_job(text: str, code: ErrorCode):
    """During a `with` block, the hook's job with this text cannot be written."""

    async def write(writer, topic, value, *key, write=TopicWriter.write, **options) -> None:
        if text.encode() in value:
            raise KafkaError.of(code)
        await write(writer, topic, value, *key, **options)

    return mock.patch.object(TopicWriter, "write", write)


@simulated
async def test_two_letters_of_one_job_get_one_hook(world):
    async with world.sender():
        await world.write_letter("twice")
        await world.write(*world.letters)
    await world.catch_up()
    assert world.sent == ["twice"]


@simulated
async def test_the_writer_of_a_letter_gets_time_to_send_its_hook(world):
    async with world.sender() as writer:
        letter = await world.write_letter("slow")
        async with world.sender():
            await writer.after_letter(letter)
            assert world.sent == ["slow"]
            await asyncio.sleep(MARK_WITHIN_S)
    assert world.sent == ["slow"]


@simulated
async def test_a_refused_job_holds_back_no_other_and_is_sent_later(world):
    async with world.sender():
        for text in "large", "small":
            await world.write_letter(text)
    with failing_job("large", ErrorCode.MESSAGE_TOO_LARGE):
        await world.catch_up()
    await world.catch_up()
    assert world.sent == ["small", "large"]


@simulated
async def test_hooks_keep_their_order_through_an_outage(world):
    async with world.sender():
        for text in "earlier", "later":
            await world.write_letter(text)
    with failing_job("earlier", ErrorCode.REQUEST_TIMED_OUT):
        await world.catch_up()
    await world.catch_up()
    assert world.sent == ["earlier", "later"]


@simulated
async def test_a_sender_does_not_start_before_it_has_stored_its_hooks(world):
    outage = KafkaError.of(ErrorCode.REQUEST_TIMED_OUT)
    with mock.patch.object(TopicWriter, "write", side_effect=outage), pytest.raises(KafkaError):
        await world.catch_up()


@simulated
async def test_a_sender_that_must_wait_sends_the_missed_hooks_afterwards(world):
    async with world.sender():
        await world.write_letter("missed")
    world.add_hook()  # So the stored checkpoint is not that of the next sender.
    async with world.sender(must_wait := mock.Mock(return_value=True)):
        assert world.sent == []
        must_wait.return_value = False
        await asyncio.sleep(LOOK_EVERY_S)
    assert world.sent == ["missed"]


@simulated
async def test_a_hook_that_is_imported_later_applies_from_the_next_look(world):
    async with world.sender():
        world.add_hook()
        await asyncio.sleep(ROUND_S)
    await world.write_letter("for both hooks")
    await world.catch_up()
    assert world.sent == ["for both hooks"] * 2


@simulated
async def test_a_hook_that_is_imported_later_repeats_no_other(world):
    async with world.sender() as sender:
        world.add_hook()
        letter = await world.write_letter("for both hooks")
        await asyncio.sleep(LOOK_EVERY_S)
        await sender.after_letter(letter)
    assert world.sent == ["for both hooks"] * 2


@simulated
async def test_a_running_sender_skips_no_letter_after_the_loss_of_its_checkpoints(world):
    async with world.sender():
        await world.delete(world.names.hook_topic)
        await world.write_letter("missed")
        await asyncio.sleep(ROUND_S)
    assert world.sent == ["missed"]


@simulated
async def test_a_running_sender_repeats_no_hook_after_the_loss_of_its_checkpoints(world):
    async with world.sender() as sender:
        await world.make_empty(world.names.hook_topic)
        await sender.after_letter(await world.write_letter("marked"))
        await world.write_letter("missed")
        await asyncio.sleep(ROUND_S)
    assert world.sent == ["marked", "missed"]


@simulated
async def test_checkpoints_that_cannot_be_read_do_not_count_as_missing(world):
    async def describe(admin, names, describe=AdminClient.describe_topics):
        if names == [world.names.hook_topic]:
            raise KafkaError.of(ErrorCode.TOPIC_AUTHORIZATION_FAILED)
        return await describe(admin, names)

    async with world.sender():
        await world.write_letter("missed")
    with mock.patch.object(AdminClient, "describe_topics", describe):
        await world.catch_up()
    await world.catch_up()
    assert world.sent == ["missed"]


@simulated
async def test_an_invalid_checkpoint_is_skipped(world):
    async with world.sender():
        await world.write_letter("missed")
    await world.write(ProducerRecord(world.names.hook_topic, b"{", CHECKPOINT_KEY))
    await world.catch_up()
    assert world.sent == ["missed"]


@simulated
async def test_the_first_letter_gets_its_hook_although_its_clock_is_far_behind(world):
    await world.delete(world.names.dead_letter_topic)
    await world.catch_up()
    await world.make_empty(world.names.dead_letter_topic)
    await world.write_letter("first", age_s=60)
    await world.catch_up()
    assert world.sent == ["first"]


@simulated
async def test_a_letter_in_a_new_topic_gets_its_hook_although_its_clock_is_a_little_behind(world):
    await world.write_letter("deleted")
    async with world.sender():
        await world.make_empty(world.names.dead_letter_topic)
    await world.write_letter("new", age_s=MARK_WITHIN_S - 1)
    await world.catch_up()
    assert world.sent == ["new"]


@simulated
async def test_a_sender_does_not_remember_the_end_of_a_deleted_topic(world):
    await world.write_letter("deleted")
    async with world.sender():
        await world.make_empty(world.names.dead_letter_topic)
    async with world.sender(must_wait := mock.Mock(return_value=True)):
        await world.delete(world.names.hook_topic)
        await world.write_letter("new")
        must_wait.return_value = False
        await asyncio.sleep(ROUND_S)
    assert world.sent == ["new"]


@simulated
async def test_a_copy_of_the_letters_gets_hooks_only_behind_the_checkpoint(world):
    await world.write_letter("checked", age_s=60)
    async with world.sender():
        await world.write_letter("unchecked", age_s=60)
        await world.write_letter("recent")
    await world.copy_letters()
    await world.catch_up()
    assert world.sent == ["unchecked", "recent"]


@simulated
async def test_a_copy_with_only_checked_letters_gets_no_hooks(world):
    await world.write_letter("checked", age_s=60)
    await world.catch_up()
    await world.copy_letters()
    await world.catch_up()
    assert (world.sent, world.count_failure.called) == ([], False)


@simulated
async def test_a_mark_before_the_checkpoint_counts_for_a_recent_letter_in_a_copy(world):
    async with world.sender(must_wait=lambda: True) as sender:
        await sender.after_letter(await world.write_letter("marked"))
    await world.catch_up()
    await world.copy_letters()
    await world.catch_up()
    assert world.sent == ["marked"]
