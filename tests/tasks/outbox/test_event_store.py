"""Each condition in the SQL for events, without a broker and mostly on SQLite."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing
from copy import copy

import pytest
import sqlalchemy as sa

from minikafka.tasks.outbox.database import Database
from minikafka.tasks.outbox.event import Event
from minikafka.tasks.outbox.event_store import EventStore
from minikafka.tasks.outbox.held_back import KEY_BITS, Lanes
from minikafka.tasks.sqlalchemy import Outbox

from .set_ups import MARIADB, MYSQL, PSYCOPG

TOPIC = 1 << KEY_BITS
"""The first lane of a topic, and the number of its lanes."""


@pytest.fixture
def database(tmp_path) -> Iterator[Database]:
    """An outbox whose queries return their rows in reverse, unless they ask for an order."""
    engine = sa.create_engine(f"sqlite:///{tmp_path}/db", poolclass=sa.NullPool)
    pragmas = "PRAGMA reverse_unordered_selects = ON; PRAGMA synchronous = OFF"
    sa.event.listen(engine, "connect", lambda connection, _: connection.executescript(pragmas))
    outbox = Outbox(engine, sa.MetaData())
    outbox.table.create(engine)
    with closing(outbox._service.database) as database:
        yield database


@pytest.fixture
def store(database) -> EventStore:
    return EventStore(database)


def insert(database: Database, key: int, lane: int = 0, **columns: str) -> None:
    """Insert an event with the id `key`."""
    row = Event.create("t", b"", None, None).row() | {"id": key, "held_until_us": lane} | columns
    database.execute(database.insert(*row), **row)


def first(store: EventStore, limit=100, without=(), only=None) -> list[int]:
    return [key for key, _ in store.first(limit, without, only)]


def test_the_oldest_events_come_first(database, store):
    for key in 1, 2, 3:
        insert(database, key)
    assert first(store, limit=2) == [1, 2]
    assert [row.key for row in store.read([1, 2])] == [1, 2]


def test_a_job_in_the_row_of_a_deleted_event_is_not_read(database, store):
    insert(database, 1)
    keys = first(store)
    database.execute("DELETE FROM $outbox")
    insert(database, 1, queue="mail")
    assert (store.read(keys), first(store)) == ([], [])


def test_keys_and_topics_are_selected_without_their_neighbours(database, store):
    for key, lane in enumerate([1, TOPIC - 1, TOPIC, TOPIC + 1, 2 * TOPIC - 1, 2 * TOPIC]):
        insert(database, key, lane)
    assert first(store, only=Lanes.of_key(TOPIC)) == [2]
    assert first(store, only=Lanes.of_topic(TOPIC)) == [2, 3, 4]
    assert first(store, without=[Lanes.of_topic(TOPIC), Lanes.of_key(TOPIC - 1)]) == [0, 5]


def test_only_the_first_of_two_relays_takes_the_lease(store):
    name, held_us = store.lease()
    assert [store.move_lease(held_us, until_us) for until_us in (5, 6)] == [True, False]
    assert store.lease() == (name, 5)


def test_a_relay_that_creates_the_lease_too_late_leaves_it_as_it_is(store):
    name, held_us = store.lease()
    store.move_lease(held_us, 5)
    store._insert_lease()
    assert store.lease() == (name, 5)


def test_only_the_holder_of_the_lease_deletes_and_only_what_it_has_read(database, store):
    _, held_us = store.lease()
    for key in 1, 2:
        insert(database, key, lane=held_us)  # Only the id tells the lease from these rows.
    rows = store.read([1])
    assert store.move_lease(held_us, 5)
    assert (store.delete(rows, held_us), first(store)) == (0, [1, 2])
    assert (store.delete(rows, 5), first(store)) == (1, [2])


def test_a_relay_has_no_lease_after_its_successor_has_released_it(database, store):
    _, free_us = store.lease()
    insert(database, 1)
    for held_us, until_us in (free_us, 5), (5, 6), (6, free_us):
        assert store.move_lease(held_us, until_us)
    assert (store.delete(store.read([1]), 5), store.move_lease(5, 7)) == (0, False)


@pytest.mark.slow
@pytest.mark.parametrize("driver", [PSYCOPG, MARIADB, pytest.param(MYSQL, marks=pytest.mark.long)])
def test_a_relay_deletes_nothing_while_another_one_is_taking_the_lease(servers, driver, tmp_path):
    engine = sa.create_engine(servers.find(driver, tmp_path)[1], poolclass=sa.NullPool)
    outbox = Outbox(engine, sa.MetaData())
    outbox.table.create(engine)
    with closing(outbox._service.database) as database, ThreadPoolExecutor(1) as thread:
        store = EventStore(database)
        _, held_us = store.lease()
        insert(database, 1)
        with engine.begin() as successor:
            successor.execute(outbox.table.update().filter_by(id=-1).values(held_until_us=5))
            deleting = thread.submit(store.delete, store.read([1]), held_us)
            wait([deleting], timeout=0.5)  # Without a lock, it would not wait for the commit.
        assert (deleting.result(), first(store)) == (0, [1])
        assert store.delete(store.read([1]), 5) == 1


def test_each_backend_of_django_has_its_own_events_and_lease(database):
    database.execute("ALTER TABLE $outbox ADD COLUMN backend TEXT")
    other = copy(database)
    database.backend, other.backend = "default", "other"
    insert(database, 1), insert(other, 2)
    ours, theirs = EventStore(database), EventStore(other)
    assert (first(ours), first(theirs)) == ([1], [2])
    assert ours.lease() != theirs.lease()


def test_the_lease_is_in_the_row_where_workers_of_earlier_releases_look(database, store):
    store.lease()
    assert database.execute("SELECT id, queue FROM $outbox").rows == [(-1, ".relay")]
