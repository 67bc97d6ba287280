"""The rules of the relay, for both frameworks, with real databases and a real broker."""

import asyncio
import itertools
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, nullcontext, suppress
from unittest import mock

import pytest
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st

from minikafka import KafkaTimeout, Threads
from minikafka.client.blocking.background_loop import background_loop
from minikafka.tasks import QueueWorker
from minikafka.tasks.outbox import relay, sweeper
from minikafka.tasks.outbox.store import Entry
from minikafka.tasks.sending import Sender, close_senders
from minikafka.testing import Queues, TestKitWarning

from ...django_backend.project import calls
from ...support.effort import scaled
from ...support.waiting import DEADLINE_S, block_until, until
from .applications import DATABASE_ERRORS, RollBack, errors, with_cases

both_stores = pytest.mark.long_except("*django-postgres*", "*session-*asyncpg*")


def in_outage():
    return mock.patch.object(Sender, "_store", side_effect=KafkaTimeout())


@contextmanager
def without_database(app, *methods: str):
    failing = dict.fromkeys(methods, mock.Mock(side_effect=ConnectionError))
    with mock.patch.multiple(app.queue._relay.store, **failing):
        yield


@pytest.mark.long_except(
    "django-sqlite",
    "session-postgresql+psycopg",
    "session-sqlite+aiosqlite",
    "connection-postgresql+asyncpg",
)
def test_a_sender_sends_each_job_to_its_queue_after_the_commit(app, sent):
    other = app.new_queue()
    with app.transaction():
        app.enqueue(1), app.enqueue(2, other)
        assert sent() == []
    block_until(lambda: not app.rows())
    assert (sent(), sent(other)) == ([1], [2])
    close_senders(other._cluster)


STEPS = st.recursive(
    st.sampled_from(["order"] * 8 + ["error", "roll back", "roll back", "die"]),
    lambda steps: st.tuples(
        st.sampled_from(["savepoint", "savepoint_by_hand"]), st.lists(steps, min_size=1, max_size=4)
    ),
    max_leaves=6,
)
DEATHS = st.sampled_from([None, None, "after the commit", "before sending", "before deleting"])


class Died(Exception):
    """The process has ended, and the database has noticed."""


def play(app, steps, numbers) -> None:
    for step in steps:
        match step:
            case "order":
                app.order(next(numbers))
            case "error":
                with suppress(*DATABASE_ERRORS):
                    app.execute("SELECT missing FROM orders")
            case "roll back":
                raise RollBack
            case "die":
                app.disconnect()
                raise Died
            case (kind, inner):
                with suppress(RollBack), getattr(app, kind)():
                    play(app, inner, numbers)


@pytest.mark.long_except("django-postgres*", "session-*asyncpg", "connection-sqlite")
def test_the_jobs_that_run_are_those_whose_data_is_committed(app, sent, shared_broker):
    numbers = itertools.count()
    count = scaled(60 if app.set_up == "plain" else 12)
    refusals = [ValueError] if app.vendor == "sqlite" else []  # of a savepoint without BEGIN

    @settings(max_examples=count, deadline=None, suppress_health_check=list(HealthCheck))
    @given(st.lists(STEPS, min_size=1, max_size=5), DEATHS)
    @example(["order", ("savepoint_by_hand", ["order", "roll back"])], None)
    @example(["order", ("savepoint", ["order"]), "roll back"], None)
    @example(["order", "error"], None)
    @example([("savepoint", ["order", ("savepoint", ["error"])])], None)
    def check(steps, death):
        sender = app.dying_after_commit() if death else nullcontext()
        with suppress(RollBack, Died, *refusals, *DATABASE_ERRORS), sender, app.transaction():
            play(app, steps, numbers)
        if death in ("before sending", "before deleting"):
            dying = relay.Relay(app.queue.name, app.queue._relay.database, app.queue._sender)
            step = "_send" if death == "before sending" else "_delete"
            with suppress(Died), mock.patch.object(dying, step, side_effect=Died):
                dying.sweep()
            app.end_holds()
        app.drain()
        block_until(lambda: not app.rows())
        assert set(sent()) == set(app.sql("SELECT number FROM orders"))

    check()
    with Queues(shared_broker) as queues:
        queues.run(app.queue)
    assert set(calls) == set(app.sql("SELECT number FROM orders"))


@pytest.mark.long_except("django-sqlite", "session-*asyncpg")
def test_any_worker_relays_the_rows_of_its_queue(app):
    async def work():
        worker = QueueWorker(app.queue, concurrency=Threads(1))
        async with asyncio.timeout(DEADLINE_S), worker:
            names = [each.name for each in threading.enumerate()]
            assert names.count("minikafka sweeper") >= 3  # for jobs, events and the count
            await worker.run(until=lambda statistics: statistics.done == 2)
            await until(lambda: len(app.rows()) == 1)

    with app.dying_after_commit(), app.transaction():
        app.enqueue(0, app.new_queue()), app.enqueue(1), app.enqueue(2), app.publish(3)
    background_loop().run(work())
    assert (sorted(calls), len(app.rows())) == ([1, 2], 1)


@both_stores
def test_several_relays_send_each_job_once(app, sent, monkeypatch):
    def drain(_):
        with closing(app.queue._relay):
            app.drain()

    monkeypatch.setattr(relay, "BATCH_ROWS", 5)
    app.leave(*range(60))
    with ThreadPoolExecutor(3) as threads:
        list(threads.map(drain, range(3)))
    assert (sent(), app.rows()) == (list(range(60)), [])


@both_stores
def test_in_an_outage_a_sender_waits_once_and_keeps_its_rows(app, sent):
    app.leave(1, 2)
    with in_outage() as send:
        for key in app.rows():
            app.queue._relay.hand_over([Entry(key, 1)])
    assert send.call_count == 1
    assert app.queue._relay.store.hold(app.rows()[:1], relay.after_us(0), 1) == {}
    app.drain()
    assert sent() == [2]
    app.end_holds()
    app.drain()
    assert (sent(), app.rows()) == ([1, 2], [])


@pytest.mark.long_except("django-sqlite", "session-sqlite")
def test_the_kit_runs_the_jobs_that_an_outage_has_left(app, shared_broker):
    with Queues(shared_broker) as queues:
        with in_outage():
            for number in 1, 2:  # With Django, the first row stays held, and the second is skipped.
                with app.transaction():
                    app.enqueue(number)
            with pytest.warns(TestKitWarning, match=" 2 "):
                assert queues.run(app.queue).done == 0
        assert queues.run(app.queue).done == 2
    assert (sorted(calls), app.rows()) == ([1, 2], [])


@pytest.mark.long_except("django-sqlite")
def test_after_the_kit_has_ended_an_outage_a_commit_sends_at_once(app, shared_broker, monkeypatch):
    monkeypatch.setattr(relay, "REST_S", 3600)
    with Queues(shared_broker) as queues:
        with in_outage(), app.transaction():
            app.enqueue(1)
        assert queues.run(app.queue).done == 1
        with app.transaction():
            app.enqueue(2)
        assert not any(app.queue._relay.left_in_test.values())


@both_stores
def test_a_sweep_outlasts_the_enqueue_timeout_and_its_hold(app, sent, shared_broker, monkeypatch):
    def sweep():
        with closing(app.queue._relay):
            app.queue._relay.sweep()

    monkeypatch.setattr(relay, "RENEW_S", 0.02)
    app.queue._enqueue_timeout_s = 0.01
    app.leave(1)
    holds = set()
    with ThreadPoolExecutor(1) as thread, ExitStack() as stack:
        shared_broker.pause()
        stack.callback(shared_broker.resume)
        with mock.patch.object(app.queue._relay.report, "delay") as report:
            sweeping = thread.submit(sweep)
            for _ in range(3):
                count = report.call_count + 2
                block_until(lambda count=count: sweeping.done() or report.call_count >= count)
                holds.update(app.sql("SELECT held_until_us FROM minikafka_outbox"))
    sweeping.result()
    assert (len(holds), sent(), app.rows()) == (3, [1], [])


@both_stores
def test_a_sender_whose_clock_is_ahead_delays_no_job(app, sent):
    with mock.patch.object(relay, "now_s", return_value=relay.now_s() + 3600):
        app.leave(1)
    app.drain()
    assert sent() == [1]


@both_stores
def test_a_batch_is_limited_in_bytes(app, monkeypatch):
    monkeypatch.setattr(relay, "BATCH_BYTES", 25_000)
    app.leave("x" * 30_000, *["x" * 10_000] * 3)
    assert [len(app.rows()) for _ in iter(app.queue._relay.sweep, False)] == [3, 1, 0]


@both_stores
@pytest.mark.parametrize("is_silent", [False, True])
def test_a_row_that_cannot_be_deleted_is_sent_once(app, sent, caplog, is_silent):
    with app.without_deletes(is_silent):
        for number in range(3):
            app.leave(number)
            app.end_holds()
            app.drain()
    assert (sent(), len(app.rows()), len(errors(caplog))) == ([0, 1, 2], 3, 1)
    app.leave(3)
    app.queue._relay.purge()
    assert len(app.rows()) == 1


@both_stores
def test_a_relay_deletes_what_it_has_sent_before_it_sends_more(app, sent):
    for number in 1, 2:
        app.leave(number)
        with without_database(app, "delete", "extend"), pytest.raises(ConnectionError):
            app.drain()
    assert sent() == [1]
    app.drain()
    assert (sent(), app.rows()) == ([1, 2], [])


@both_stores
def test_a_late_delete_spares_another_job_with_the_same_key(app, sent):
    app.leave(1)
    with without_database(app, "delete", "extend"), pytest.raises(ConnectionError):
        app.drain()
    [key] = app.rows()
    app.sql("DELETE FROM minikafka_outbox")  # A replica that lacks the row takes over.
    app.leave(2)
    app.sql("UPDATE minikafka_outbox SET id = :key", key=key)
    app.drain()
    assert sent() == [1, 2]


@both_stores
def test_invalid_and_refused_rows_stay_and_hold_up_no_other(app, sent, caplog):
    app.leave("invalid", "too late", "a", "x" * 60_000, "b")
    keys = app.rows()
    too_late = b'{"version": 1, "id": "a", "task": "b", "run_after": "2999-01-01T00:00:00Z"}'
    for key, text in (keys[0], b"\xff"), (keys[1], too_late):
        app.sql("UPDATE minikafka_outbox SET envelope = :text WHERE id = :key", text=text, key=key)
    for _ in range(2):
        app.drain()
        app.end_holds()
    assert (sent(), app.rows(), len(errors(caplog))) == (["a", "b"], [*keys[:2], keys[3]], 2)


@pytest.mark.long_except("django-postgres*", "django-sqlite", "session-postgres*")
def test_a_missing_table_or_permission_names_its_remedy(app, caplog):
    if app.is_postgres:
        app.sql("REVOKE INSERT ON minikafka_outbox FROM shop")
        with pytest.raises(DATABASE_ERRORS, match="SELECT, INSERT, UPDATE"):
            app.leave(1)
    else:
        app.leave(1)
    app.sql("DROP TABLE minikafka_outbox")
    remedy = app.queue._relay.database.how_to_create
    with pytest.raises(DATABASE_ERRORS, match=remedy):
        app.leave(1)
    sweeper.keep_sweeping(app.queue._relay, mock.Mock(is_set=iter([False] * 3 + [True]).__next__))
    [error] = errors(caplog)
    assert remedy in error


@with_cases("django-sqlite")
def test_the_jobs_and_events_of_another_backend_stay_for_its_cluster(app, sent):
    app.leave(1)
    app.commit_events(2)
    app.sql("UPDATE minikafka_outbox SET backend = 'other'")
    theirs = app.rows()
    app.leave(3)
    app.drain()
    app.drain_events()
    assert (sent(), app.rows()) == ([3], theirs)
