"""The outbox for SQLAlchemy beside Procrastinate; PostgreSQL and the broker use fsync."""

import uuid
from collections.abc import Generator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from typing import Final

from minikafka.tests.support import postgres

from ..cluster import Cluster
from ..jobs import outbox
from ..jobs.outbox import Place
from ..process import call, child, memory_bytes
from ..suite import Case, Effort, Rounds, Suite, percentiles
from ..targets import FSYNC, Target, installed

STEADY_PAUSES_S: Final = [0.02] * 250
QUIET_PAUSES_S: Final = [10.1, 10.3, 10.5, 10.7, 10.9]
"""By then the relay sweeps once a second. The pauses end at different points of that second."""
DRAIN_LIMIT_S: Final = 20.0


def _version(library: str) -> str | None:
    return installed(library) if postgres.programs() else None


@contextmanager
def _new_database(cluster: Cluster, kind: str, backlog: int) -> Generator[Place]:
    with postgres.running_postgres(has_fsync=True) as server:
        url = f"postgresql://{postgres.NAME}@127.0.0.1:{server.port}/{postgres.NAME}"
        library = kind if kind == "events" else cluster.target.library
        place = Place(library, cluster.bootstrap, url, uuid.uuid4().hex[:12])
        call(cluster.target.python, outbox.fill, place, backlog)
        yield place


def _latency(kind: str, pauses_s: list[float], cluster: Cluster, effort: Effort) -> Rounds:
    """Commit one job or event at a time for a worker that is idle."""
    pauses_s = pauses_s[: effort.count(len(pauses_s))]
    python, count = cluster.target.python, 1 + len(pauses_s)
    while True:
        with (
            _new_database(cluster, kind, 0) as place,
            child(python, outbox.note_starts, place, count) as worker,
            child(python, outbox.commit_with_pauses, place, pauses_s) as sender,
        ):
            sender.pipe.send(worker.receive())
            commits_s, starts_s = sender.receive(), worker.receive()
        yield percentiles([(starts_s[n] - commits_s[n]) * 1000 for n in range(1, count)], "ms")


def _lone_event(cluster: Cluster, effort: Effort) -> Rounds:
    """Commit each event after a quiet time; only one round."""
    yield {"p50, ms": next(_latency("events", QUIET_PAUSES_S, cluster, effort))["p50, ms"]}


def _backlog(kind: str, rows: int, cluster: Cluster, effort: Effort) -> Rounds:
    """Start one worker beside a full table; only one round."""
    python, count = cluster.target.python, effort.count(rows)
    with (
        _new_database(cluster, kind, count) as place,
        child(python, outbox.drain, place, count, DRAIN_LIMIT_S) as worker,
    ):
        rate, peak_bytes = worker.receive(), memory_bytes(worker.pid, is_peak=True)
    yield {f"{kind}/s": rate, "peak memory of the worker, MB": peak_bytes / 1e6}


PEER: Final = Target(
    "Procrastinate", None, partial(_version, "Procrastinate"), library="Procrastinate"
)
_of_events: Final = partial(Case, warm_up_s=None, without=[PEER])

SUITE: Final = Suite(
    "outbox",
    [
        replace(FSYNC, name="minikafka", version=partial(_version, "minikafka")),
        PEER,
    ],
    [
        Case("from commit to start", partial(_latency, "jobs", STEADY_PAUSES_S), warm_up_s=None),
        *(
            Case(f"{rows:,} rows wait (one round)", partial(_backlog, "jobs", rows), warm_up_s=None)
            for rows in (10_000, 100_000)
        ),
        _of_events(
            "an event, from commit to consumer", partial(_latency, "events", STEADY_PAUSES_S)
        ),
        _of_events("the same after 10 s without one (one round)", _lone_event),
        *(
            _of_events(f"{rows:,} events wait (one round)", partial(_backlog, "events", rows))
            for rows in (10_000, 100_000)
        ),
    ],
    packages=["SQLAlchemy", "psycopg"],
    touches_memory=False,
)
