"""Dead letters of share groups on one node; `test_failover.py` has them on another one."""

import asyncio

import pytest

from minikafka.protocol.api.share_acknowledge import ACCEPT, REJECT, RELEASE
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.records import BatchBuilder, read_header, write_header

from ...support.parts import parts_of
from ...support.waiting import until
from ..in_process import SetClock, as_after_kill, batch_of, serving
from .member import FEW, GROUP, HeldWrites, Queue

DEAD = "dlq.jobs"
ENABLED = {"errors_deadletterqueue_group_enable": "true"}
REJECTED = "Offset rejected by client."


def headers(offset, count=1, message=REJECTED):
    values = {"topic": "jobs", "partition": 0, "offset": offset, "group": GROUP}
    values |= {"delivery.count": count, "message": message}
    return tuple((f"__dlq.errors.{name}", str(value).encode()) for name, value in values.items())


async def letters(served, topic=DEAD):
    return [(each.key, each.value, each.headers) for each in await served.records(topic)]


async def test_rejected_and_exhausted_records_get_a_dead_letter(queue):
    await queue.served.configure("", errors_deadletterqueue_auto_create_topics_enable="true")
    await queue.configure(errors_deadletterqueue_topic_name=DEAD, share_delivery_count_limit=2)
    await queue.produce(3)
    a = await queue.member("a")
    assert await a.take() == [(0, 2, 1)]
    assert await a.take((0, 2, REJECT, RELEASE, ACCEPT)) == [(1, 1, 2)]
    assert await a.ack(share_session_epoch=-1) is ErrorCode.NONE
    assert (await queue.stored()).start_offset == 3
    exhausted = headers(1, 2, "Offset delivery count exceeded the threshold.")
    assert await letters(queue.served) == [(None, None, headers(0)), (None, None, exhausted)]
    assert queue.shares.counters[queue.key].dead_lettered == 2
    assert list(queue.shares) == []


async def test_a_dead_letter_has_a_copy_if_the_record_is_readable_and_fits(queue):
    await queue.served.create(DEAD, max_message_bytes="700", **ENABLED)
    await queue.configure(
        errors_deadletterqueue_topic_name=DEAD, errors_deadletterqueue_copy_record_enable="true"
    )
    builder, trace = BatchBuilder(), ("trace", b"7")
    for size in (300, 700, 301):
        builder.append(
            parts_of(queue.served.node).clock.now, b"key", b"x" * size, [trace, *headers(99)]
        )
    damaged = batch_of(b"job")
    damaged[61] = 0xFF
    write_header(damaged, read_header(damaged))
    for batch in (builder.build(), damaged):
        assert (await queue.served.produce("jobs", batch)).error_code == 0
    a = await queue.member("a")
    assert await a.take() == [(0, 3, 1)]
    assert await a.ack((0, 3, REJECT)) is ErrorCode.NONE
    assert (await queue.stored()).start_offset == 4
    assert await letters(queue.served) == [
        (b"key", b"x" * 300, (trace, *headers(0))),
        (None, None, headers(1)),
        (b"key", b"x" * 301, (trace, *headers(2))),
        (None, None, headers(3)),
    ]


async def test_the_log_says_why_the_topic_cannot_be_created(queue, caplog):
    await queue.served.create("dlq_jobs")  # Its name collides with that of the dead letter topic.
    await queue.served.configure("", errors_deadletterqueue_auto_create_topics_enable="true")
    await queue.configure(errors_deadletterqueue_topic_name=DEAD)
    await queue.produce(1)
    a = await queue.member("a")
    assert await a.take() == [(0, 0, 1)]
    assert await a.take((0, 0, REJECT)) == []
    await until(lambda: "automatically: INVALID_TOPIC_EXCEPTION" in caplog.text)


@pytest.mark.parametrize(
    ("name", "configs", "hint"),
    [("graveyard", ENABLED, "name.prefix"), (DEAD, {}, "group.enable"), (DEAD, None, "not exist")],
)
async def test_a_record_waits_while_its_topic_is_unusable(queue, caplog, name, configs, hint):
    if configs is not None:
        await queue.served.create(name, **configs)
    await queue.configure(errors_deadletterqueue_topic_name=name)
    await queue.produce(1)
    a = await queue.member("a")
    assert await a.take() == [(0, 0, 1)]
    assert await a.take((0, 0, REJECT)) == []
    await until(lambda: hint in caplog.text)
    assert (await queue.states.summarize(queue.key)).start_offset == 0
    await queue.configure(errors_deadletterqueue_topic_name="")
    assert (await queue.stored()).start_offset == 1


async def test_a_dead_letter_waits_until_the_clock_is_compared(queue, monkeypatch):
    await queue.served.create(DEAD, **ENABLED)
    await queue.configure(errors_deadletterqueue_topic_name=DEAD)
    await queue.produce(1)
    clock, answers = parts_of(queue.served.node).clock, [False, True]
    monkeypatch.setattr(clock, "awaits_comparison", answers.pop)
    a = await queue.member("a")
    assert await a.take() == [(0, 0, 1)]
    assert await a.ack((0, 0, REJECT)) is ErrorCode.NONE
    assert (await queue.stored()).start_offset == 1
    assert (answers, await letters(queue.served)) == ([], [(None, None, headers(0))])


async def test_a_dead_letter_waits_for_the_stored_state(queue):
    await queue.served.create(DEAD, **ENABLED)
    await queue.configure(errors_deadletterqueue_topic_name=DEAD)
    await queue.produce(1)
    a = await queue.member("a")
    assert await a.take() == [(0, 0, 1)]
    writes = HeldWrites(queue)
    a.client.send(a.ack_request((0, 0, REJECT)))
    await until(lambda: writes.count)
    assert queue.served.partition(DEAD).log.log_end_offset == 0
    writes.resume.set()
    assert await a.acknowledged() is ErrorCode.NONE
    assert (await queue.stored()).start_offset == 1
    assert await letters(queue.served) == [(None, None, headers(0))]


async def test_a_crash_before_the_dead_letter_loses_none(queue, tmp_path, monkeypatch):
    async def hang(*_):
        is_writing.set()
        await asyncio.Event().wait()

    await queue.served.create(DEAD, **ENABLED)
    await queue.configure(errors_deadletterqueue_topic_name=DEAD)
    await queue.produce(1)
    a, is_writing = await queue.member("a"), asyncio.Event()
    assert await a.take() == [(0, 0, 1)]
    monkeypatch.setattr(queue.shares._host.dead_letters, "_produce", hang)
    a.client.send(a.ack_request((0, 0, REJECT)))
    await is_writing.wait()
    async with serving(as_after_kill(tmp_path / "node"), clock=SetClock(), **FEW) as restarted:
        queue = Queue(restarted, queue.topic_id)
        assert await (await queue.member("b")).take() == []
        assert (await queue.stored()).start_offset == 1
        assert await letters(restarted) == [(None, None, headers(0))]
