"""The outbox beside an application's pools, listeners, tenants and forks."""

import asyncio
import contextvars
import gc
import os
import sqlite3
import threading
import uuid
import warnings
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from unittest import mock

import psycopg_pool
import pytest
import sqlalchemy as sa
from alembic.autogenerate import compare_metadata
from alembic.migration import MigrationContext
from django.core.exceptions import ImproperlyConfigured
from django.db import connections
from django.db.backends.signals import connection_created
from sqlalchemy.ext.asyncio import create_async_engine
from sqlalchemy.orm import Session

from minikafka.tasks import Queue, QueueWorker
from minikafka.tasks.outbox import lease, relay, sweeper
from minikafka.tasks.sending import close_senders
from minikafka.tasks.sqlalchemy import Outbox

from ...support.effort import variants
from ...support.waiting import DEADLINE_S, block_until, until
from .applications import RollBack, errors, with_cases
from .set_ups import AIOSQLITE, CASES, MARIADB, MYSQL, OTHERS, PLAIN, PSYCOPG, SQLITE

ON_SERVERS = [each for each in CASES if "sqlite" not in each]
ON_MYSQL = [each for each in CASES if "mysql" in each]


@contextmanager
def sweeping(app):
    stop = threading.Event()
    with ThreadPoolExecutor() as threads:
        for each in app.queue._relay, app.service.new_relay():
            threads.submit(sweeper.keep_sweeping, each, stop)
        try:
            yield
        finally:
            stop.set()


@with_cases(*PLAIN, *OTHERS)
@pytest.mark.long_except(
    "session-sqlite-static_pool",
    "session-pgbouncer+asyncpg-unique_statements",
    "django-mariadb+pymysql-read_uncommitted",
    "session-postgresql+psycopg-tenant",
)
def test_the_relay_sends_what_is_committed_beside_an_open_transaction(
    app, sent, shared_broker, caplog
):
    for number in range(3):
        with app.dying_after_commit(), app.transaction():
            app.order(number), app.enqueue(number + 10), app.publish(number)
        if app.vendor == "sqlite":  # It has one writer at a time.
            app.drain(), app.drain_events()
        with suppress(RollBack), app.transaction(), ThreadPoolExecutor(1) as thread:
            app.order(-1), app.publish(-1)  # This exhausts a pool of one connection.
            thread.submit(app.drain).result(), thread.submit(app.drain_events).result()
            assert app.rows() == []
            raise RollBack
    assert sent() == [0, 1, 2, 10, 11, 12]
    assert [int(each.value) for each in shared_broker.records(app.topic)] == [0, 1, 2]
    assert (sorted(app.sql("SELECT number FROM orders")), errors(caplog)) == ([0, 1, 2], [])


@with_cases(
    "django-sqlite-deferred",
    *(f"session-{each}-deferred" for each in (SQLITE, AIOSQLITE)),
    *(f"session-{each}-autocommit_false" for each in (SQLITE, AIOSQLITE)),
)
def test_deferred_transactions_of_sqlite_take_jobs_but_no_events(app, sent):
    with app.dying_after_commit(), suppress(RollBack), app.transaction():
        app.order(-1)
        raise RollBack
    with app.dying_after_commit(), app.transaction():
        app.order(1)
        with pytest.raises((ImproperlyConfigured, ValueError), match="IMMEDIATE"):
            app.publish(2)
    app.drain()
    assert (sent(), app.rows()) == ([1], [])


@with_cases("django-sqlite", "django-sqlite-exclusive", f"session-{SQLITE}", f"session-{AIOSQLITE}")
def test_no_relay_of_events_can_write_between_a_read_and_a_write_in_a_savepoint(app):
    def lock():
        with closing(sqlite3.connect(app.url.database, timeout=0)) as other:
            other.execute("BEGIN IMMEDIATE")

    app.commit_events(1)
    with app.transaction(), app.savepoint():
        app.execute("SELECT * FROM orders")
        with pytest.raises(sqlite3.OperationalError) as refused:
            lock()
    assert refused.value.sqlite_errorcode == sqlite3.SQLITE_BUSY


@with_cases(*(each for each in ON_SERVERS if each in PLAIN or each.endswith(("plain", "-pool"))))
@pytest.mark.long_except(f"session-{PSYCOPG}")
def test_relays_outlast_a_restart_of_the_database(app, sent, shared_broker, monkeypatch):
    monkeypatch.setattr(relay, "HOLD_S", 1)
    monkeypatch.setattr(lease, "LEASE_S", 1)

    def commit(number):
        with app.dying_after_commit(), app.transaction():
            app.enqueue(number), app.publish(number)

    with sweeping(app):
        commit(0)
        block_until(lambda: not app.rows())
        commit(1)
        app.server.restart()
        app.admin.dispose(), app.reconnect()
        commit(2)
        block_until(lambda: not app.rows())
    assert set(sent()) == {0, 1, 2}
    assert [*{int(each.value): 0 for each in shared_broker.records(app.topic)}] == [0, 1, 2]


@pytest.mark.slow
@pytest.mark.long_except("session-mariadb*")
def test_a_forked_child_leaves_the_connection_of_the_relay_alone(app, sent):
    with ThreadPoolExecutor(1) as thread, warnings.catch_warnings(action="ignore"):
        app.leave(1)
        thread.submit(app.drain).result()
        thread.submit(app.queue._relay.database.release).result()
        gc.collect()
        if (child := os.fork()) == 0:
            gc.collect()
            os._exit(0)
        os.waitpid(child, 0)
        app.leave(2)
        thread.submit(app.drain).result()
        thread.submit(app.queue._relay.close)
    assert sent() == [1, 2]


@with_cases(*ON_MYSQL)
def test_queues_whose_names_differ_in_case_keep_their_jobs(app, sent):
    with app.dying_after_commit(), app.transaction():
        app.enqueue(1), app.enqueue(2, app.new_queue(app.queue.name.upper()))
    app.drain()
    assert (sent(), len(app.rows())) == ([1], 1)


@with_cases(*variants([f"session-{e}" for e in (MARIADB, MYSQL, PSYCOPG)], f"session-{MARIADB}"))
def test_alembic_settles_and_a_missing_table_names_its_remedy(app):
    with app.engine.connect() as connection:
        options = {"include_name": lambda name, *_: name != "orders"}
        context = MigrationContext.configure(connection, opts=options)
        assert compare_metadata(context, app.outbox.table.metadata) == []
    app.sql("DROP TABLE minikafka_outbox")
    with pytest.raises(sa.exc.DBAPIError, match="create_all"):
        app.leave(1)


@with_cases(f"session-{PSYCOPG}-tenant", f"django-{PSYCOPG}-tenant")
def test_a_table_that_only_a_tenant_sees_is_refused(app):
    app.sql("DROP TABLE minikafka_outbox")
    with pytest.raises(ValueError, match="acme"):
        app.leave(1)


@with_cases(f"session-{PSYCOPG}-tenant")
def test_a_schema_that_a_listener_gives_to_all_connections_keeps_its_outbox(app, sent):
    sa.event.listen(app.engine, "connect", lambda each, _: each.execute("SET search_path = acme"))
    with app.dying_after_commit(), app.transaction():
        app.execute("SET search_path = public")
        app.enqueue(1)
    assert app.rows() == []
    app.drain()
    assert sent() == [1]


@with_cases(f"session-{PSYCOPG}-tenant")
def test_no_thread_of_the_outbox_inherits_the_tenant_of_a_request(app, monkeypatch):
    """On a free-threaded build, a thread starts with the context variables of its creator."""
    schema, init = contextvars.ContextVar("schema", default="public"), threading.Thread.__init__
    in_other_threads = set()

    def inherit(*args, **kwargs):
        init(*args, **{"context": contextvars.copy_context()} | kwargs)

    def enter_tenant(connection, *_):
        connection.execute(f"SET search_path = {schema.get()}")
        if threading.current_thread() is not threading.main_thread():
            in_other_threads.add(schema.get())

    monkeypatch.setattr(threading.Thread, "__init__", inherit)
    sa.event.listen(app.engine, "checkout", enter_tenant)
    with schema.set("acme"), app.transaction():
        app.enqueue(1)
    block_until(lambda: app.rows() == [])
    assert (app.service.database.schema, in_other_threads) == ("public", {"public"})


@with_cases(f"django-{PSYCOPG}-tenant")
@pytest.mark.parametrize("has_receiver", [False, True])
def test_the_pool_of_django_does_not_hide_the_schema_of_a_new_connection(app, has_receiver):
    def enter(connection, **_):
        if has_receiver:
            connection.cursor().execute("SET search_path = acme")

    app.disconnect()
    connection_created.connect(enter)
    with mock.patch.dict(connections.settings["postgres"], OPTIONS={"pool": {"min_size": 1}}):
        try:
            app.leave(), app.leave(1)
        finally:
            connection_created.disconnect(enter)
            app.disconnect(), connections["postgres"].close_pool()
    assert len(app.rows()) == (not has_receiver)


@with_cases(f"session-{PSYCOPG}-tenant")
def test_an_external_pool_that_keeps_a_tenant_misleads_no_relay(app):
    with psycopg_pool.ConnectionPool(app.conninfo, min_size=1, close_returns=True) as pool:
        engine = sa.create_engine(f"{PSYCOPG}://", poolclass=sa.NullPool, creator=pool.getconn)
        with engine.begin() as connection:
            connection.exec_driver_sql("SET search_path = acme")
        plain, listening = (Outbox(engine, sa.MetaData())._service for _ in range(2))
        plain.backlog.count()
        assert plain.database.schema == "public"
        sa.event.listen(engine, "connect", lambda *_: None)
        with pytest.raises(ValueError, match="acme"):
            listening.backlog.count()


@with_cases(f"session-{PSYCOPG}-serializable")
def test_a_listener_of_all_engines_may_query_at_the_start_of_a_transaction(app, sent, request):
    listener = sa.Engine, "begin", lambda each: each.exec_driver_sql("SELECT 1")
    sa.event.listen(*listener)
    request.addfinalizer(lambda: sa.event.remove(*listener))
    app.leave(1)
    app.drain()
    assert sent() == [1]


@with_cases(f"session-{PSYCOPG}")
def test_the_relay_takes_a_role_that_a_listener_sets_for_each_transaction(app, sent):
    sa.event.listen(app.engine, "do_connect", lambda *given: given[3].update(user="guest"))
    sa.event.listen(app.engine, "begin", lambda each: each.exec_driver_sql("SET LOCAL ROLE shop"))
    app.leave(1)
    app.drain()
    assert sent() == [1]


@with_cases(f"session-{PSYCOPG}")
def test_engines_without_an_address_in_their_url_are_told_apart(app):
    def engine(name):
        address = {"host": "127.0.0.1", "port": app.url.port, "user": "shop", "dbname": name}
        return sa.create_engine(f"{PSYCOPG}://", connect_args=address, poolclass=sa.NullPool)

    outbox = Outbox(engine("postgres"), sa.MetaData())
    with engine("postgres").begin() as same, engine("template1").begin() as other:
        outbox.publish(same, "orders", b"")
        with pytest.raises(ValueError, match="template1"):
            outbox.publish(other, "orders", b"")
    assert len(app.rows()) == 1


@with_cases(f"session-{PSYCOPG}")
def test_an_async_pool_of_psycopg_is_used_only_in_its_own_loop(app):
    loops = set()

    async def work():
        async def connect():
            loops.add(asyncio.get_running_loop())
            return await pool.getconn()

        pool = psycopg_pool.AsyncConnectionPool(
            app.conninfo, min_size=1, close_returns=True, open=False
        )
        engine = create_async_engine(f"{PSYCOPG}://", poolclass=sa.NullPool, async_creator=connect)
        outbox = Outbox(engine, sa.MetaData())
        task = Queue(uuid.uuid4().hex, partitions=1, outbox=outbox).task(print)
        async with asyncio.timeout(DEADLINE_S), pool, QueueWorker(task.queue) as worker:
            async with engine.begin() as connection:
                await task.using(session=connection).aenqueue()
                await outbox.apublish(connection, app.topic, b"1")
            await worker.run(until=lambda statistics: statistics.done)
            await until(lambda: not app.rows())
        close_senders(task.queue._cluster)

    app.wait(work())
    assert len(loops) == 1


@with_cases("session-sqlite", "connection-sqlite+aiosqlite")
@pytest.mark.parametrize("kind", ["savepoint", "savepoint_by_hand"])
def test_on_sqlite_a_job_in_a_first_savepoint_follows_the_transaction(app, kind):
    with app.dying_after_commit(), suppress(RollBack), app.transaction():
        with getattr(app, kind)():
            app.order(1)
        raise RollBack
    with app.dying_after_commit(), app.transaction(), getattr(app, kind)():
        app.order(2)
    assert (app.sql("SELECT number FROM orders"), len(app.rows())) == ([2], 1)


def test_a_creator_with_one_connection_is_refused_and_keeps_its_transaction(tmp_path):
    with closing(sqlite3.connect(path := tmp_path / "db")) as only:
        engine = sa.create_engine(
            f"sqlite:///{path}", creator=lambda: only, poolclass=sa.StaticPool
        )
        task = Queue("mail", outbox=Outbox(engine, sa.MetaData())).task(print)
        with engine.connect() as connection:
            only.execute("BEGIN")
            for call in task.using(session=connection).enqueue, task.queue._relay.sweep:
                with pytest.raises(ValueError, match="creator"):
                    call()
            assert only.in_transaction


@with_cases("session-sqlite")
def test_a_session_with_binds_uses_the_transaction_of_its_tables(app):
    orders = sa.Table("orders", sa.MetaData())
    with app.engine.connect() as outer, Session(binds={orders: outer}) as session:
        outer.begin()
        app.outbox.publish(session, "orders", b"")
        session.commit()
    assert app.rows() == []
    with pytest.raises(ValueError, match="binds"):
        app.outbox.publish(Session(), "orders", b"")
