"""The senders and workers of the suite `outbox`; both libraries use psycopg and an async task."""

import asyncio
import time
from collections.abc import Awaitable, Callable
from multiprocessing.connection import Connection
from typing import Final, NamedTuple

import sqlalchemy as sa

JOBS_AT_ONCE: Final = 10
LIST_LENGTH: Final = 1000
EVENT_BYTES: Final = 200
KEYS: Final = 1000

type Function = Callable[[int], Awaitable[None]]


class Place(NamedTuple):
    """A library, its broker if it has one, the URL of a new database, and a new queue."""

    library: str
    bootstrap: str
    url: str
    queue: str

    def engine(self) -> sa.Engine:
        return sa.create_engine(self.url.replace("postgresql", "postgresql+psycopg"))


class Minikafka:
    def __init__(self, place: Place, function: Function) -> None:
        from minikafka.tasks import Queue
        from minikafka.tasks.sqlalchemy import Outbox

        self.engine = place.engine()
        self._outbox = Outbox(self.engine, sa.MetaData())
        self._queue = Queue(place.queue, bootstrap_servers=place.bootstrap, outbox=self._outbox)
        self._task = self._queue.task(name="job")(function)

    def create_tables(self) -> None:
        self._outbox.table.create(self.engine)

    def add(self, connection: sa.Connection, number: int) -> None:
        self._task.using(session=connection).enqueue(number=number)

    def add_many(self, connection: sa.Connection, numbers: range) -> None:
        self._outbox.add(connection, [self._task.job(number=each) for each in numbers])

    async def work(self) -> None:
        from minikafka import Tasks
        from minikafka.tasks import QueueWorker

        async with QueueWorker(self._queue, concurrency=Tasks(JOBS_AT_ONCE)) as worker:
            await worker.run()


class Events(Minikafka):
    """Calls the function when a consumer of committed records gets an event."""

    def __init__(self, place: Place, function: Function) -> None:
        super().__init__(place, function)
        self._place, self._function = place, function

    def create_tables(self) -> None:
        from minikafka.sync import Producer

        super().create_tables()
        with Producer(bootstrap_servers=self._place.bootstrap) as producer:
            producer.partitions_for(self._place.queue)  # The broker creates the topic.

    def add(self, connection: sa.Connection, number: int) -> None:
        value, key = (b"%d" % number).ljust(EVENT_BYTES), b"%d" % (number % KEYS)
        self._outbox.publish(connection, self._place.queue, value, key)

    def add_many(self, connection: sa.Connection, numbers: range) -> None:
        for number in numbers:
            self.add(connection, number)

    async def work(self) -> None:
        await asyncio.gather(super().work(), self._read())

    async def _read(self) -> None:
        from minikafka import Consumer

        async with Consumer(
            self._place.queue,
            bootstrap_servers=self._place.bootstrap,
            auto_offset_reset="earliest",
            isolation_level="read_committed",
        ) as consumer:
            async for record in consumer:
                await self._function(int(record.value))


class Procrastinate:
    def __init__(self, place: Place, function: Function) -> None:
        import procrastinate

        self.engine = place.engine()
        self._app = procrastinate.App(connector=procrastinate.PsycopgConnector(conninfo=place.url))
        self._task = self._app.task(name="job")(function)

    def create_tables(self) -> None:
        with self.engine.begin() as connection:
            connection.connection.driver_connection.execute(self._app.schema_manager.get_schema())

    def add(self, connection: sa.Connection, number: int) -> None:
        self.add_many(connection, range(number, number + 1))

    def add_many(self, connection: sa.Connection, numbers: range) -> None:
        task = self._task.configure(connection=connection.connection.driver_connection)
        task.batch_defer(*({"number": each} for each in numbers))

    async def work(self) -> None:
        async with self._app.open_async():
            await self._app.run_worker_async(concurrency=JOBS_AT_ONCE, delete_jobs="successful")


LIBRARIES: Final = {"minikafka": Minikafka, "events": Events, "Procrastinate": Procrastinate}


async def _nothing(number: int) -> None:
    pass


def fill(pipe: Connection, place: Place, count: int) -> None:
    """Create the tables, and leave so many jobs in them."""
    library = LIBRARIES[place.library](place, _nothing)
    library.create_tables()
    with library.engine.begin() as connection:
        for start in range(0, count, LIST_LENGTH):
            library.add_many(connection, range(start, min(start + LIST_LENGTH, count)))
        if count:
            connection.exec_driver_sql("ANALYZE")  # Autovacuum would do so within a minute.


def commit_with_pauses(pipe: Connection, place: Place, pauses_s: list[float]) -> None:
    """Send the time before each commit. After the first job, wait for a message."""
    library, times_s = LIBRARIES[place.library](place, _nothing), list[float]()
    for number, pause_s in enumerate([0, *pauses_s]):
        time.sleep(pause_s)
        with library.engine.begin() as connection:
            library.add(connection, number)
            times_s.append(time.perf_counter())
        if not number:
            pipe.recv()
    pipe.send(times_s)
    pipe.recv()


def note_starts(pipe: Connection, place: Place, count: int) -> None:
    """Send a message at the first job, and the start times of all jobs after the last."""
    import uvloop  # Windows lacks it, and imports this file for tests.

    starts_s: dict[int, float] = {}

    async def job(number: int) -> None:
        starts_s[number] = time.perf_counter()
        if len(starts_s) in (1, count):
            pipe.send(starts_s)

    uvloop.run(LIBRARIES[place.library](place, job).work())


def drain(pipe: Connection, place: Place, count: int, limit_s: float) -> None:
    """Send the jobs per second since the worker's start, when all have run or the time is over."""
    import uvloop  # Windows lacks it, and imports this file for tests.

    done = 0

    async def job(number: int) -> None:
        nonlocal done
        done += 1
        if (elapsed_s := time.perf_counter() - began_s) > limit_s or done == count:
            pipe.send(done / elapsed_s)

    library = LIBRARIES[place.library](place, job)
    began_s = time.perf_counter()
    uvloop.run(library.work())
