"""A database that does not respond stops no relay, and gets no pile of connections."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from functools import partial
from unittest import mock

import pytest

from minikafka import KafkaTimeout
from minikafka.client.blocking import background_loop
from minikafka.tasks.outbox import backlog, connection_thread, database, lease, relay, sweeper

from ...chaos.proxy import FaultyNetwork
from ...support.effort import variants
from ...support.waiting import DEADLINE_S, block_until
from .applications import DATABASE_ERRORS, RollBack, with_cases
from .set_ups import ASYNCMY, ASYNCPG, MARIADB, PSYCOPG, PSYCOPG2

APPLICATION, DATABASE = 1, 2


@pytest.fixture
def network():
    with FaultyNetwork() as started:
        yield started


@pytest.fixture
def route(network):
    return lambda url: url.set(port=network.link(APPLICATION, DATABASE, (url.host, url.port))[1])


def note_returns(monkeypatch, owner, method: str) -> threading.Event:
    """Return an event that is set whenever a call of this method returns.

    A row is gone before the response to its deletion arrives. If a test silenced that response, the
    relay would recover on a new connection, and have nothing to report.
    """
    has_returned, call = threading.Event(), getattr(owner, method)

    def call_and_note(*arguments):
        result = call(*arguments)
        has_returned.set()
        return result

    monkeypatch.setattr(owner, method, call_and_note)
    return has_returned


@contextmanager
def working(app):
    """Run the three threads that a worker has for an outbox; yield its two relays."""
    stop, relays = threading.Event(), (app.queue._relay, app.service.new_relay())
    with ThreadPoolExecutor() as threads:
        running = [threads.submit(app.service.backlog.keep_counting, stop)]
        for each in relays:
            running.append(threads.submit(sweeper.keep_sweeping, each, stop))
        try:
            yield relays
        finally:
            stop.set()
    assert [each.exception() for each in running] == [None] * 3


def timeouts(caplog) -> set[str]:
    """Return the subjects of the reports."""
    own = [each for each in caplog.records if each.name == "minikafka.outbox"]
    return {each.args[0] for each in own if each.args[-1].startswith("TimeoutError")}


@with_cases(
    *variants(
        [
            *(f"session-{each}" for each in (PSYCOPG, PSYCOPG2, ASYNCPG, MARIADB, ASYNCMY)),
            *(f"django-{each}" for each in (PSYCOPG, f"{PSYCOPG}-pool", MARIADB)),
        ],
        f"session-{PSYCOPG}",
    )
)
def test_a_worker_reports_silent_connections_and_continues_on_new_ones(
    app, network, sent, shared_broker, monkeypatch, caplog
):
    monkeypatch.setattr(backlog, "COUNT_EVERY_S", 0.05)
    monkeypatch.setattr(relay, "HOLD_S", 1)
    monkeypatch.setattr(lease, "LEASE_S", 1)
    monkeypatch.setattr(database, "FROZEN_MS", 1000)
    monkeypatch.setattr(connection_thread, "RESPONSE_S", 2)
    if app.vendor == "mysql":  # The server has to end a transaction that was cut off.
        app.sql("SET GLOBAL idle_transaction_timeout = 2")
    with working(app) as relays:
        app.leave(0), app.commit_events(0)
        block_until(lambda: not app.rows())
        swept = [note_returns(monkeypatch, each, "sweep") for each in relays]
        block_until(lambda: all(each.is_set() for each in swept) and app.service.backlog.age_s < 1)
        if app.set_up != "pool":
            app.reconnect()
        network.silence(APPLICATION, DATABASE)
        block_until(lambda: len(timeouts(caplog)) == 3)
        app.reconnect()
        app.leave(1), app.commit_events(1, 2)
        block_until(lambda: not app.rows() and app.service.backlog.age_s < 1)
    network.reset(APPLICATION, DATABASE), app.reconnect()
    assert set(sent()) == {0, 1}
    assert [*{int(each.value): 0 for each in shared_broker.records(app.topic)}] == [0, 1, 2]


@with_cases(f"session-{PSYCOPG}")
def test_a_sender_reports_a_silent_connection(app, network, sent, monkeypatch, caplog):
    monkeypatch.setattr("minikafka.tasks.outbox.courier.IDLE_S", 3600)
    handed_over = note_returns(monkeypatch, app.queue._relay, "hand_over")
    with app.transaction():
        app.enqueue(0)
    block_until(lambda: handed_over.is_set() and not app.rows())
    monkeypatch.setattr(connection_thread, "RESPONSE_S", 0.1)
    app.reconnect(), network.silence(APPLICATION, DATABASE)
    with app.transaction():
        app.enqueue(1)
    block_until(lambda: timeouts(caplog))
    network.reset(APPLICATION, DATABASE), app.reconnect(), app.drain()
    assert sent() == [0, 1]


@with_cases(
    *variants(
        [
            *(f"session-{each}-autocommit" for each in (PSYCOPG, PSYCOPG2, ASYNCPG)),
            *(f"{kind}-{PSYCOPG}" for kind in ("session", "django")),
        ],
        f"django-{PSYCOPG}",
        f"session-{PSYCOPG}-autocommit",
    )
)
def test_a_locked_row_leaves_no_connection_waiting(app, sent, monkeypatch):
    assert database.FROZEN_MS < database.LOCK_WAIT_MS < 1000 * connection_thread.RESPONSE_S
    monkeypatch.setattr(database, "LOCK_WAIT_MS", 50)
    app.leave(1)
    own = app.queue._relay
    with own.database.with_time_limit(), closing(own), app.admin.connect() as operator:
        operator.exec_driver_sql("BEGIN; SELECT * FROM minikafka_outbox FOR UPDATE")
        with pytest.raises(DATABASE_ERRORS):
            own.sweep()
        assert app.sql("SELECT pid FROM pg_locks WHERE NOT granted") == []
        operator.exec_driver_sql("ROLLBACK")
        app.drain()
    assert (sent(), app.rows()) == ([1], [])


@with_cases(f"django-{PSYCOPG}-pool")
def test_a_relay_uses_the_pool_as_long_as_nothing_has_timed_out(app):
    own = app.queue._relay
    with own.database.with_time_limit(), closing(own):
        assert own.database.run(lambda _: own.database._connection().pool) is not None


def test_a_relay_stops_renewing_its_hold_if_the_background_loop_is_blocked(monkeypatch):
    monkeypatch.setattr(relay, "RENEW_S", 0.01)
    monkeypatch.setattr(background_loop, "SIGNAL_CHECK_S", 0.01)
    monkeypatch.setattr(background_loop, "STALL_S", 0.05)
    unblock, renew = threading.Event(), mock.Mock()

    async def block() -> None:
        unblock.wait(DEADLINE_S)

    try:
        with pytest.raises(KafkaTimeout):
            relay.wait_for_cluster(block(), renew, None)
    finally:
        unblock.set()
    assert renew.called


@with_cases(
    *variants(
        [
            f"django-{MARIADB}",
            *(f"session-{e}" for e in (MARIADB, ASYNCMY, f"{MARIADB}-autocommit")),
        ],
        f"session-{MARIADB}",
    )
)
def test_a_locked_table_leaves_no_connection_waiting(app, sent, monkeypatch):
    monkeypatch.setattr(database, "LOCK_WAIT_MS", 1000)
    app.leave(1)
    own = app.queue._relay
    with own.database.with_time_limit(), closing(own), app.admin.connect() as operator:
        operator.exec_driver_sql("LOCK TABLES minikafka_outbox WRITE")
        try:
            with pytest.raises(DATABASE_ERRORS):
                own.sweep()
        finally:
            operator.exec_driver_sql("UNLOCK TABLES")
        is_default = "SELECT @@SESSION.lock_wait_timeout = @@GLOBAL.lock_wait_timeout"
        own.database.execute("SELECT 1")
        ask = partial(own.database._transact, lambda execute: execute(is_default))
        assert database.first_value(own.database._within_limit(ask))
        app.drain()
    assert (sent(), app.rows()) == ([1], [])


@pytest.mark.long
@with_cases(*(f"{kind}-{MARIADB}-read_uncommitted" for kind in ("session", "django")))
def test_the_limit_for_tables_leaves_the_isolation_level_of_the_relay(app):
    own = app.queue._relay
    with own.database.with_time_limit(), closing(own), suppress(RollBack), app.transaction():
        app.enqueue(1)
        assert not own.sweep()
        raise RollBack


@with_cases(*variants([f"session-{PSYCOPG}", f"session-{ASYNCPG}"], f"session-{ASYNCPG}"))
def test_a_long_transaction_has_the_limit_for_each_of_its_statements(app, monkeypatch):
    clock, own = mock.Mock(return_value=0), app.queue._relay
    monkeypatch.setattr(connection_thread, "monotonic_s", clock)
    monkeypatch.setattr(connection_thread, "RESPONSE_S", 1 / 64)

    def run_many_statements(execute) -> str:
        for _ in range(4):
            clock.return_value += 1 / 128
            execute("SELECT 1")
            looks = clock.call_count
            block_until(lambda looks=looks: clock.call_count > looks or has_ended.is_set())
        return "committed"

    has_ended = threading.Event()
    with own.database.with_time_limit(), closing(own):
        try:
            assert own.database.run(run_many_statements) == "committed"
        finally:
            has_ended.set()


def test_the_limit_is_for_each_statement_and_an_overdue_thread_closes_its_connection(monkeypatch):
    clock, closed, responds = mock.Mock(return_value=0), threading.Event(), threading.Event()
    monkeypatch.setattr(connection_thread, "monotonic_s", clock)
    monkeypatch.setattr(connection_thread, "RESPONSE_S", 1 / 64)
    thread = connection_thread.ConnectionThread(closed.set)
    thread.start()

    def pass_time() -> None:
        clock.return_value += 1 / 128

    def run_many_statements() -> str:
        for _ in range(4):
            pass_time(), thread.note_progress()
            looks = clock.call_count
            block_until(lambda looks=looks: clock.call_count > looks)
        return "committed"

    assert thread.call(run_many_statements) == "committed"
    with pytest.raises(TimeoutError):
        thread.call(lambda: (pass_time(), pass_time(), responds.wait()))
    assert not closed.is_set()
    responds.set()
    block_until(lambda: closed.is_set() and not thread.is_alive())
