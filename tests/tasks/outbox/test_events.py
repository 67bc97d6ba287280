"""Events: their records, bad input, refusals, and the lease. test_event_order has the crashes."""

import itertools
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from unittest import mock

import pytest
import sqlalchemy as sa
import time_machine
from django.db import transaction
from hypothesis import given
from hypothesis import strategies as st
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column

from minikafka import ConfigResource, KafkaTimeout, sync
from minikafka.client.network import network
from minikafka.client.produce.accumulator import Accumulator
from minikafka.client.produce.transactional_sender import TransactionalSender
from minikafka.django_backend.models import OutboxJob
from minikafka.hosting.real_time import monotonic_s
from minikafka.tasks import Queue
from minikafka.tasks.cluster import Overrides
from minikafka.tasks.outbox import backlog as backlogs
from minikafka.tasks.outbox import database, event_relay, held_back, lease, sweeper
from minikafka.tasks.outbox.event import MAX_EVENT_BYTES, Event
from minikafka.tasks.outbox.event_sender import EventSender
from minikafka.tasks.outbox.event_store import EventStore
from minikafka.tasks.outbox.held_back import KEY_BITS, HeldBack, Lanes
from minikafka.tasks.sqlalchemy import Outbox
from minikafka.testing import Broker, Queues

from ...support.waiting import DEADLINE_S, block_until
from .applications import DATABASE_ERRORS, RollBack, errors, with_cases
from .set_ups import CASES, PLAIN, PSYCOPG

on_sqlite = with_cases("session-sqlite")
both_frameworks = pytest.mark.long_except("django-sqlite", "session-*asyncpg")
BYTES = st.none() | st.binary()


@pytest.fixture
def relay(app):
    with closing(app.service.new_relay()) as relay:
        yield relay


def drain(relay) -> None:
    while relay.sweep():
        pass


def firsts(kafka, topic: str, key: bytes | None = b"alice") -> list[int]:
    """Return what a reader of uncommitted records sees of a key, without repeats."""
    return [*{int(each.value[:9]): 0 for each in kafka.records(topic) if each.key == key}]


@both_frameworks
def test_a_record_has_the_bytes_the_id_and_the_partition_of_a_producer(app, shared_broker):
    shared_broker.create_topic(topic := uuid.uuid4().hex, 3)
    values = {b"": b"", b"\xff%s:a": None, b"alice": b"\x00'" * 499_990}
    with Queues(shared_broker) as queues:
        with suppress(RollBack), app.transaction():
            app.publish(0, topic=topic)
            raise RollBack
        with app.transaction():
            ids = {key: app.publish(values[key], key, topic, {"a": None}) for key in values}
        records = queues.published(topic)
    assert (len(records), {each.key: each.value for each in records}, app.rows()) == (3, values, [])
    with sync.Producer(**shared_broker.client_options) as producer:
        for each in records:
            assert [*each.headers] == [("id", str(uuid.UUID(ids[each.key])).encode()), ("a", None)]
            assert producer.send(topic, b"", each.key).result().partition == each.partition


@with_cases("django-sqlite")
def test_the_kit_sees_the_events_of_a_test_case_and_commits_nothing(app, shared_broker):
    with Queues(shared_broker) as queues:
        with app.transaction():
            app.publish(1)
            assert len(queues.published(app.topic)) == 1
        transaction.set_autocommit(False)
        app.publish(2)
        assert len(queues.published(app.topic)) == 1
        transaction.rollback()
        transaction.set_autocommit(True)
    assert not OutboxJob._default_manager.exists()  # `dumpdata` leaves out the lease.


@given(BYTES, BYTES, st.lists(st.tuples(st.text(min_size=3), BYTES)))
def test_an_event_survives_its_row(key, value, headers):
    event = Event.create("orders", value, key, headers)
    assert Event.parse(event.row()["envelope"]) == event
    assert event[2:] == ("orders", key, value, headers)


@with_cases("django-sqlite", "session-sqlite")
def test_bad_input_fails_before_the_insert(app):
    wrong = {
        TypeError: [
            {"value": "text"},
            {"key": 7},
            {"topic": b"a"},
            {"headers": {"a": "b"}},
            {"headers": ["ab"]},
        ],
        ValueError: [
            {"topic": "a b"},
            {"value": bytes(MAX_EVENT_BYTES)},
            {"headers": {"id": b""}},
            {"headers": {"a": bytes(MAX_EVENT_BYTES)}},
            {"headers": [("a", None)] * 1001},
        ],
    }
    with app.transaction():
        for kind, cases in wrong.items():
            for case in cases:
                with pytest.raises(kind):
                    app.publish(**{"value": b""} | case)
        app.publish(1)
    assert len(app.rows()) == 1


@on_sqlite
def test_publish_lets_the_orm_lock_its_rows_first_and_works_within_a_flush(app):
    class Base(DeclarativeBase): ...

    class Order(Base):
        __tablename__ = "orders"
        number: Mapped[int] = mapped_column(primary_key=True)

    with app.transaction():
        sa.event.listen(app.session, "after_flush", lambda *_: app.publish(1))
        app.session.add(Order(number=1))
        app.publish(2)
    rows = app.sql("SELECT envelope FROM minikafka_outbox ORDER BY id")
    assert [Event.parse(each).value for each in rows] == [b"1", b"2"]


@on_sqlite
def test_events_have_one_cluster_whichever_worker_sends_them(app):
    Queue("elsewhere", outbox=app.outbox, bootstrap_servers="127.0.0.1:1")
    with pytest.raises(ValueError, match="bootstrap_servers"), app.transaction():
        app.publish(1)
    for own, expected in (None, "127.0.0.1:1"), ("127.0.0.1:2", "127.0.0.1:2"):
        outbox = Outbox(app.engine, sa.MetaData(), bootstrap_servers=own)
        Queue("elsewhere", outbox=outbox, bootstrap_servers="127.0.0.1:1")
        assert outbox._service.cluster().servers == expected


def check_refused_events(app, kafka, caplog, monkeypatch):
    monkeypatch.setattr(held_back, "RETRY_S", 0)
    with app.transaction():
        app.publish(1)
        refused = [app.publish(b"2".ljust(60_000), key) for key in (b"alice", None)]
        for number, key in itertools.product((3, 4), (b"alice", b"bob", None)):
            app.publish(number, key)
    with closing(app.service.new_relay()) as relay:
        drain(relay)
        seen = [firsts(kafka, app.topic, key) for key in (b"alice", b"bob", None)]
        assert (seen, len(app.rows())) == ([[1], [3, 4], [3, 4]], 4)
        assert [sum(each in line for line in errors(caplog)) for each in refused] == [1, 1]
        with sync.AdminClient(bootstrap_servers=kafka.bootstrap_servers) as admin:
            admin.alter_configs({ConfigResource.topic(app.topic): {"max.message.bytes": "100000"}})
        block_until(lambda: not relay.sweep() and not app.rows())
    assert firsts(kafka, app.topic) == [1, 2, 3, 4]


@with_cases(*PLAIN)
@pytest.mark.long_except("session-*asyncpg")
def test_a_refused_event_holds_back_only_its_key(app, shared_broker, caplog, monkeypatch):
    check_refused_events(app, shared_broker, caplog, monkeypatch)


@both_frameworks
def test_an_invalid_row_holds_back_its_key_until_it_is_deleted(
    app, relay, shared_broker, monkeypatch
):
    monkeypatch.setattr(held_back, "RETRY_S", 0)
    with app.transaction():
        app.publish(1), app.publish(2), app.publish(3, b"bob")
    keys = app.rows()
    app.sql("UPDATE minikafka_outbox SET envelope = 'text' WHERE id = :key", key=keys[0])
    drain(relay)
    assert app.rows() == keys[:2]
    app.sql("DELETE FROM minikafka_outbox WHERE id = :key", key=keys[0])
    drain(relay)
    assert (firsts(shared_broker, app.topic), app.rows()) == ([2], [])


@on_sqlite
@pytest.mark.parametrize("has_existed", [False, pytest.param(True, marks=pytest.mark.long)])
def test_a_missing_topic_holds_back_only_its_events(app, caplog, monkeypatch, has_existed):
    monkeypatch.setattr(held_back, "RETRY_S", 0)
    monkeypatch.setattr(network, "UNKNOWN_TOPIC_GRACE_MS", 100)
    with (
        Broker("-cauto.create.topics.enable=false") as broker,
        Queues(broker),
        closing(app.service.new_relay()) as relay,
    ):
        broker.create_topic(app.topic, 1)
        if has_existed:
            broker.create_topic("late", 1)
            app.commit_events(0, topic="late")
            drain(relay)
            with sync.AdminClient(**broker.client_options) as admin:
                admin.delete_topics(["late"])
        app.commit_events(1, 2, topic="late"), app.commit_events(3)
        drain(relay)
        assert (firsts(broker, app.topic), len(app.rows())) == ([3], 2)
        assert ["'late'" in each for each in errors(caplog)] == [True]
        broker.create_topic("late", 1)
        block_until(lambda: not relay.sweep() and not app.rows())
        assert firsts(broker, "late") == [1, 2]


@on_sqlite
def test_a_topic_whose_events_expire_holds_back_no_other(app, monkeypatch):
    def expire_at_once(accumulator, now_ms):
        for batch in accumulator.batches():
            if batch.topic == "late" and batch.last_error:
                batch.deadline_ms = now_ms
        return expire(accumulator, now_ms)

    expire = Accumulator.expire
    monkeypatch.setattr(Accumulator, "expire", expire_at_once)
    with Broker() as broker, Queues(broker), closing(app.service.new_relay()) as relay:
        for topic in app.topic, "late":
            broker.create_topic(topic, 1)
        broker.faults.error("Produce", "NOT_LEADER_OR_FOLLOWER", topic="late", count=None)
        app.commit_events(1, 2, topic="late"), app.commit_events(3, 4)
        assert relay.sweep()
        assert relay._limit == 1  # Each halving would wait for the timeout again.
        drain(relay)
        assert (firsts(broker, app.topic), len(app.rows())) == ([3, 4], 2)


def test_too_many_refused_keys_hold_back_their_topic_and_no_other(monkeypatch):
    monkeypatch.setattr(held_back, "MAX_KEYS", 2)
    held, other = HeldBack(), 1 << KEY_BITS
    for now_s, lane in enumerate([1, 2, 3, other]):
        held.add(lane, False, now_s)
    assert held.all == [Lanes.of_key(1), Lanes.of_key(2), Lanes.of_topic(3), Lanes.of_key(other)]
    assert [held.take_due(held_back.RETRY_S) for _ in range(2)] == [Lanes.of_key(1), None]


@on_sqlite
@pytest.mark.parametrize("is_silent", [False, True])
def test_an_event_that_cannot_be_deleted_is_sent_once(app, relay, shared_broker, is_silent):
    with app.without_deletes(is_silent):
        for number in range(3):
            app.commit_events(number)
            with suppress(*DATABASE_ERRORS):
                drain(relay)
    drain(relay)
    assert [int(each.value) for each in shared_broker.records(app.topic)] == [0, 1, 2]
    assert app.rows() == []


@on_sqlite
def test_a_relay_sends_an_undeleted_event_again_after_another_relay_has_had_the_lease(
    app, relay, shared_broker, monkeypatch
):
    app.commit_events(0)
    app.commit_events(1)
    with app.without_deletes(True):
        drain(relay)
    monkeypatch.setattr(event_relay, "BATCH_ROWS", 1)
    with mock.patch.object(lease, "LEASE_S", 0), closing(app.service.new_relay()) as other:
        assert other.sweep()
    drain(relay)
    assert [int(each.value) for each in shared_broker.records(app.topic)] == [0, 1, 0, 1]


@on_sqlite
def test_a_late_delete_spares_a_new_event_in_the_same_row(app):
    store = EventStore(app.service.database)
    _, held_us = store.lease()
    app.commit_events(1)
    rows = store.read(keys := app.rows())
    app.sql("DELETE FROM minikafka_outbox WHERE id >= 0")
    app.commit_events(2)
    assert (store.delete(rows, held_us), app.rows()) == (0, keys)


@with_cases(*(each for each in CASES if "sqlite" not in each))
@pytest.mark.long_except(f"session-{PSYCOPG}")
def test_a_delete_waits_for_a_takeover_that_is_not_committed_yet(app):
    store = EventStore(app.service.database)
    app.commit_events(1)
    rows, (_, held_us) = store.read(app.rows()), store.lease()
    waits = "SELECT 1 FROM pg_locks WHERE NOT granted"
    if app.vendor == "mysql":
        waits = "SHOW STATUS WHERE Variable_name = 'Innodb_row_lock_current_waits' AND Value > 0"
    with ThreadPoolExecutor(1) as thread, app.admin.connect() as other:
        other.execution_options(isolation_level="READ COMMITTED")
        takeover = f"UPDATE minikafka_outbox SET held_until_us = 1 WHERE id = {store._lease_key}"
        other.exec_driver_sql(takeover)
        deleting = thread.submit(store.delete, rows, held_us)
        thread.submit(app.service.database.close)
        block_until(lambda: deleting.done() or app.sql(waits))
        other.commit()
    assert deleting.result() == 0


@with_cases(f"session-{PSYCOPG}")
def test_postgresql_ends_the_transaction_of_a_frozen_relay(app, monkeypatch):
    def freeze(execute):
        execute("UPDATE $outbox SET queue = queue")
        monkeypatch.setattr(database, "FROZEN_MS", 0)
        thread.submit(app.drain_events).result(DEADLINE_S)

    app.commit_events(1)
    monkeypatch.setattr(database, "FROZEN_MS", 300)
    with ThreadPoolExecutor(1) as thread, pytest.raises(sa.exc.DBAPIError):
        app.service.database.run(freeze)


@on_sqlite
def test_one_relay_has_the_lease_until_it_fails_or_stays_silent(app, relay, monkeypatch):
    monkeypatch.setattr(lease, "LEASE_S", 3600)
    app.commit_events(1)
    with (
        mock.patch.object(EventSender, "start", side_effect=KafkaTimeout()),
        pytest.raises(KafkaTimeout),
    ):
        app.service.new_relay().sweep()
    relay.sweep()
    assert app.rows() == []
    app.commit_events(2)
    with closing(app.service.new_relay()) as other:
        other.sweep()
        assert len(app.rows()) == 1
        monkeypatch.setattr(lease, "LEASE_S", 0)  # Now the holder's clock seems an hour ahead.
        other.sweep()
    assert app.rows() == []


@on_sqlite
def test_sweeps_follow_the_load_with_few_statements(app, relay, shared_broker, monkeypatch):
    def statements_of_sweep() -> int:
        with mock.patch.object(relay.database, "run", wraps=relay.database.run) as run:
            assert not relay.sweep()
        return run.call_count

    now_s = monotonic_s()
    for module in event_relay, lease:
        monkeypatch.setattr(module, "monotonic_s", lambda: now_s)
    assert relay.pause_s > sweeper.SWEEP_EVERY_S
    app.commit_events(0)
    drain(relay)
    app.commit_events(1, 2)
    assert (statements_of_sweep(), statements_of_sweep(), relay.pause_s) == (3, 1, 0.08)
    now_s += 5
    assert (statements_of_sweep(), relay.pause_s) == (1, pytest.approx(0.5))
    app.commit_events(3)
    assert (statements_of_sweep(), relay.pause_s) == (5, 0.08)
    assert [int(each.value) for each in shared_broker.records(app.topic)] == [0, 1, 2, 3]


@on_sqlite
def test_an_old_producer_is_replaced_also_under_a_fresh_lease(app, relay, monkeypatch):
    monkeypatch.setattr(lease, "FRESH_S", 1000)
    app.commit_events(0)
    drain(relay)
    old = relay._sender
    old.expires_s = 0
    app.commit_events(1)
    drain(relay)
    assert app.rows() == []
    assert relay._sender is not old


@on_sqlite
def test_a_sweep_says_whether_its_batch_has_left_events_behind(app, relay, monkeypatch):
    app.commit_events(0, 1, 2)
    monkeypatch.setattr(event_relay, "batches", lambda found: iter([[e.key for e in found[:2]]]))
    assert (relay.sweep(), relay.sweep(), app.rows()) == (True, False, [])


@both_frameworks
def test_the_backlog_has_every_row_that_waits_and_warns_of_old_ones(app, shared_broker, caplog):
    backlog, other = app.service.backlog, app.new_queue()

    def warnings():
        own = [each for each in caplog.records if each.threadName == "MainThread"]
        return sum(each.name == "minikafka.outbox" for each in own)

    def count():
        backlog.count()
        waiting = (backlog.waiting[each] for each in (app.queue.name, other.name, ".events"))
        return [(each.rows, each.age_s // 3600) for each in waiting]

    with app.dying_after_commit(), app.transaction():
        app.enqueue(1), app.enqueue(2, other), app.publish(3)
    app.sql("UPDATE minikafka_outbox SET envelope = 'text' WHERE queue = :name", name=other.name)
    with mock.patch.object(backlogs, "OLD_S", 3600):
        assert (count(), warnings()) == ([(1, 0)] * 3, 0)
    with time_machine.travel(time.time() + 3600):
        app.leave(4)
        assert (count(), warnings()) == ([(2, 1), (1, 1), (1, 1)], 3)
    app.drain(), app.drain_events()
    assert count() == [(0, 0), (1, 0), (0, 0)]
    assert ".relay" not in backlog.waiting


async def test_a_sender_that_cannot_abort_gives_no_warning(shared_broker, caplog):
    shared_broker.create_topic(topic := uuid.uuid4().hex, 1)
    with Queues(shared_broker):
        sender = EventSender(Overrides.for_all, topic)
    await sender.start()
    await sender.send([Event.create(topic, b"", None, None)])
    with mock.patch.object(TransactionalSender, "abort", side_effect=KafkaTimeout()) as abort:
        await sender.close()
    assert abort.called
    assert [each for each in caplog.records if "abort the transaction" in each.message] == []
