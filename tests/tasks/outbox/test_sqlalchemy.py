"""What only the outbox for SQLAlchemy has: its arguments, its table, and the test kit."""

import subprocess
import sys
import uuid
from contextlib import closing, nullcontext
from unittest import mock

import pytest
import sqlalchemy as sa
from alembic.autogenerate import compare_metadata
from alembic.migration import MigrationContext
from sqlalchemy.ext.asyncio import AsyncSession
from sqlalchemy.orm import Session, scoped_session, sessionmaker

from minikafka.tasks import Queue
from minikafka.tasks.sqlalchemy import Outbox, sqlite
from minikafka.testing import Queues

from ...support.waiting import DEADLINE_S

SCRIPT = """
import asyncio, sys, sqlalchemy
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine
from minikafka.tasks import Queue
from minikafka.tasks.outbox import courier
from minikafka.tasks.sqlalchemy import Outbox

courier.STOP_TIMEOUT_S = 100
engine = create_async_engine(f"sqlite+aiosqlite:///{sys.argv[1]}")
outbox = Outbox(engine, sqlalchemy.MetaData())
task = Queue(sys.argv[2], bootstrap_servers=sys.argv[3], outbox=outbox).task(print)

async def main():
    async with async_sessionmaker(engine).begin() as session:
        await task.using(session=session).aenqueue()
    await engine.dispose()

asyncio.run(main())
"""


@pytest.fixture
def engine(tmp_path):
    engine = sa.create_engine(f"sqlite:///{tmp_path}/db", pool_size=1, max_overflow=0)
    yield engine
    engine.dispose()


@pytest.fixture
def outbox(engine):
    outbox = Outbox(engine, sa.MetaData())
    outbox.table.metadata.create_all(engine)
    return outbox


@pytest.fixture
def queues(shared_broker):
    with Queues(shared_broker) as redirected:
        yield redirected


@pytest.fixture
def count_down(engine, outbox, queues):
    @Queue(uuid.uuid4().hex, partitions=1, outbox=outbox).task
    def count_down(number):
        if number:
            with engine.begin() as connection:
                count_down.using(session=connection).enqueue(number - 1)

    return count_down


def test_the_kit_sees_committed_jobs_also_those_of_tasks(engine, queues, count_down):
    with closing(scoped_session(sessionmaker(engine))) as session:
        job = count_down.using(session=session).enqueue(2)
        assert queues.enqueued(count_down.queue) == []
        session.commit()
        session.connection()  # The relay does without the pool, which is now empty.
        assert queues.enqueued(count_down.queue) == [job]
    assert queues.run(count_down.queue) == (3, 0, 0)


@pytest.mark.parametrize("mode", ["create_savepoint", "rollback_only"])
def test_the_kit_raises_for_rows_in_the_outer_transaction_of_a_test(
    engine, outbox, queues, count_down, mode
):
    queue = count_down.queue
    with sa.create_engine(engine.url, poolclass=sa.NullPool).connect() as connection:
        connection.begin()
        with Session(connection, join_transaction_mode=mode) as session:
            with session.begin_nested() as savepoint:
                count_down.using(session=session).enqueue(0)
                savepoint.rollback()
            session.commit()
            assert not queue._relay.database.has_rows_that_never_commit(queue.names.topic)
            with session.begin_nested():
                count_down.using(session=session).enqueue(0)
            outbox.publish(session, queue.name, b"")
            session.commit()
        for look in queues.enqueued, queues.run, queues.published:
            with pytest.raises(RuntimeError, match="never commits"):
                look(queue.name)
    assert (queues.enqueued(queue), queues.published(queue.name)) == ([], [])


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["elsewhere", "isolation_level", "autocommit"])
def test_a_savepoint_gets_no_begin_in_autocommit_or_another_database(engine, outbox, kind):
    url = "sqlite://" if kind == "elsewhere" else engine.url
    options = {"isolation_level": {kind: None}, "autocommit": {kind: True}}.get(kind, {})
    with sa.create_engine(url, poolclass=sa.NullPool, connect_args=options).connect() as connection:
        connection.begin_nested().commit()
        assert not connection.connection.in_transaction


def test_many_jobs_go_in_through_any_engine_of_the_database(engine, outbox, queues, count_down):
    jobs = [count_down.job(number) for number in range(3)]
    with sa.create_engine(engine.url, poolclass=sa.NullPool).begin() as connection:
        outbox.add(connection, jobs)
    assert queues.enqueued(count_down.queue) == jobs


def test_a_script_sends_its_job_before_it_exits(engine, outbox, shared_broker):
    queue = Queue(uuid.uuid4().hex)
    arguments = engine.url.database, queue.name, shared_broker.bootstrap_servers
    subprocess.run([sys.executable, "-c", SCRIPT, *arguments], check=True, timeout=DEADLINE_S)
    with engine.connect() as connection:
        assert connection.execute(outbox.table.select()).all() == []
    assert len(shared_broker.records(queue.names.topic)) == 1


def test_alembic_sees_the_table_once(engine):
    metadata = sa.MetaData()
    assert Outbox(engine, metadata).table is Outbox(engine, metadata).table
    with engine.begin() as connection:
        context = MigrationContext.configure(connection)
        changes = [each[0] for each in compare_metadata(context, metadata)]
        assert changes == ["add_table", "add_index"]
        metadata.create_all(connection)
        assert compare_metadata(context, metadata) == []


def test_a_session_whose_rows_no_relay_would_see_is_refused(engine, count_down, tmp_path):
    for other in (
        sa.create_engine(f"sqlite:///{tmp_path}/elsewhere", poolclass=sa.NullPool),
        engine.execution_options(schema_translate_map={None: "elsewhere"}),
    ):
        with Session(other) as session, pytest.raises(ValueError, match="elsewhere"):
            count_down.using(session=session).enqueue(1)


async def test_no_mistake_sends_a_job_past_the_transaction(engine, outbox, queues, count_down):
    session, plain = Session(engine), Queue("plain").task(print)
    with pytest.raises(ValueError, match="Outbox"):
        plain.using(session=session)
    with pytest.raises(ValueError, match="print"):
        outbox.add(session, [plain.job()])
    with pytest.raises(ValueError, match="outbox"):
        count_down.using(session=session).job(1)
    with pytest.raises(TypeError, match="Session"):
        await count_down.using(session=session).aenqueue(1)
    for wrong in AsyncSession(), engine, sessionmaker(engine):
        with pytest.raises(TypeError, match=type(wrong).__name__):
            count_down.using(session=wrong).enqueue(1)
    assert queues.enqueued(count_down.queue) == []


def test_an_outbox_needs_an_engine_that_the_relay_can_reach(engine):
    with pytest.raises(TypeError, match="str"):
        Outbox("sqlite://", sa.MetaData())
    for url in "sqlite://", "sqlite:///file::memory:?uri=true":
        with pytest.raises(ValueError, match="memory"):
            Outbox(sa.create_engine(url, poolclass=sa.StaticPool), sa.MetaData())
    with pytest.raises(TypeError, match="Engine"):
        Queue("mail", outbox=engine)


@pytest.mark.parametrize(
    ("name", "is_private"),
    [
        ("file:shop?mode=memory&uri=true", True),
        ("file:shop?mode=memory&uri=true&cache=shared", False),
        ("file:shop?uri=true", False),
        ("file::memory:", False),  # Without `uri`, this is the name of a file.
    ],
)
def test_only_private_memory_is_refused(name, is_private):
    with pytest.raises(ValueError, match="memory") if is_private else nullcontext():
        sqlite.prepare(mock.Mock(url=sa.make_url(f"sqlite:///{name}")))


def test_of_two_engines_for_its_database_an_outbox_takes_only_its_own(engine):
    outbox, tables = Outbox(engine, sa.MetaData()), [sa.table("a"), sa.table("b")]
    others = [sa.create_engine(engine.url) for _ in tables]
    binds = dict(zip(tables, others, strict=True))
    with pytest.raises(ValueError, match="binds"):
        outbox._sessions._bind_of(Session(binds=binds))
    assert outbox._sessions._bind_of(Session(binds=binds | {tables[0]: engine})) is engine


@pytest.mark.parametrize(
    ("url", "is_same"),
    [
        pytest.param("postgresql+asyncpg://other@127.0.0.1:1/shop", True, marks=pytest.mark.slow),
        ("postgresql+psycopg:///shop?host=127.0.0.1&port=1", True),
        ("postgresql+psycopg://127.0.0.2:1/shop", False),
        ("postgresql+psycopg://127.0.0.1:2/shop", False),
    ],
)
def test_a_database_is_known_by_its_address_without_a_connection(url, is_same):
    own = sa.create_engine("postgresql+psycopg://127.0.0.1:1/shop")
    place_of = Outbox(own, sa.MetaData())._sessions._place_of
    assert (place_of(sa.create_engine(url)) == place_of(own)) is is_same
