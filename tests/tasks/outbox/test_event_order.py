"""Relays freeze and die at named points of their work, and events keep both promises.

1. The events in the topic are exactly the committed ones.
2. A reader that drops repeats sees each key in order. Once no event of a key waits, its last record
   is its latest event.
"""

import itertools
import threading
import uuid
from collections import defaultdict
from contextlib import ExitStack, suppress
from queue import SimpleQueue
from unittest import mock

import pytest
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st

from minikafka import KafkaError
from minikafka.client.blocking.background_loop import background_loop
from minikafka.tasks.outbox import lease
from minikafka.tasks.outbox.event import Event

from ...support.effort import rounds
from ...support.waiting import DEADLINE_S, block_until
from .applications import RollBack, with_cases
from .set_ups import CASES, PLAIN

POINTS = ["move_lease", "start", "read", "send", "commit", "delete", "end"]
"""A relay stops before this step, or else at the end of its sweep."""
A, B = b"alice", b"bob"
TRANSACTIONS = st.tuples(
    st.sampled_from(["commit"] * 3 + ["roll back"]),
    st.lists(st.sampled_from([A, A, B]), min_size=2, max_size=3),
)
TURNS = st.tuples(
    st.sampled_from(["freeze"] * 3 + ["kill"]),
    st.sampled_from([*POINTS, "send", "delete", "end", "end"]),
    st.sampled_from([1, 1000]),
)
"""What happens to the relay whose turn it is, at which point, and the size of its batch."""
ROUNDS = st.lists(
    st.tuples(TRANSACTIONS, st.lists(TURNS, min_size=3, max_size=5)), min_size=1, max_size=3
)


class Killed(BaseException):
    """Leaves a sweep without any further step."""


class Puppet:
    """A relay in a thread, which moves only during `run_to`."""

    def __init__(self, service) -> None:
        self._relay = relay = service.new_relay()
        self._orders, self._arrivals = SimpleQueue(), SimpleQueue()
        self._goal = "end"
        for name in "move_lease", "read", "delete":
            self._stop_before(name)
        self._wait, relay._wait = relay._wait, self._stop_and_wait
        self._thread = threading.Thread(target=self._sweep, daemon=True)
        self._thread.start()
        self._arrivals.get(timeout=DEADLINE_S)

    def run_to(self, point: str, batch_rows: int) -> None:
        self._relay._limit = batch_rows
        self._orders.put(point)
        if (error := self._arrivals.get(timeout=DEADLINE_S)) is not None:
            raise error

    def kill(self) -> None:
        self._orders.put(None)
        self._thread.join(DEADLINE_S)

    def _sweep(self) -> None:
        try:
            while True:
                self._reach("end")
                with suppress(KafkaError):
                    self._relay.sweep()
        except (Killed, Exception) as error:  # noqa: BLE001 - `run_to` raises it
            self._arrivals.put(error)
        if self._relay._sender is not None:  # Its transaction stays open.
            background_loop().run(self._relay._sender._producer._stop())
        self._relay.database.close()

    def _reach(self, point: str) -> None:
        if point in (self._goal, "end"):
            self._arrivals.put(None)
            self._goal = self._orders.get()
            if self._goal is None:
                raise Killed

    def _stop_before(self, name: str) -> None:
        store, method = self._relay._store, getattr(self._relay._store, name)
        setattr(store, name, lambda *arguments: self._reach(name) or method(*arguments))

    def _stop_and_wait(self, step):
        try:
            if step.__name__ == "commit":  # The log gets the records, but no marker yet.
                self._wait(self._relay._sender._producer.flush())
            self._reach(step.__name__)
        except BaseException:
            step.close()
            raise
        return self._wait(step)


class Story:
    """Two relays take turns, and the lease ends before each turn."""

    def __init__(self, app, kafka) -> None:
        self._app, self._kafka, self._topic = app, kafka, uuid.uuid4().hex
        self._committed, self._numbers = defaultdict(list), itertools.count()
        kafka.create_topic(self._topic, 2)
        app.sql("DELETE FROM minikafka_outbox")

    def play(self, drawn) -> None:
        puppets = [Puppet(self._app.service) for _ in range(2)]
        with ExitStack() as stack:
            stack.callback(lambda: [each.kill() for each in puppets])
            for transaction, turns in drawn:
                self._publish(*transaction)
                for fate, point, batch_rows in turns:
                    puppets[0].run_to(point, batch_rows)
                    if fate == "kill":
                        puppets[0].kill()
                        puppets[0] = Puppet(self._app.service)
                    puppets.reverse()
                    self._check("read_uncommitted")
            self._app.drain_events()
            for each in puppets:
                each.run_to("end", 1)
        assert self._app.rows() == []
        self._check("read_uncommitted")
        block_until(self._is_stable)
        self._check("read_committed")

    def _publish(self, outcome: str, keys: list[bytes]) -> None:
        with suppress(RollBack), self._app.transaction():
            ids = [self._app.publish(next(self._numbers), key, self._topic) for key in keys]
            if outcome != "commit":
                raise RollBack
            for key, each in zip(keys, ids, strict=True):
                self._committed[key].append(each.encode())

    def _is_stable(self) -> bool:
        """The markers of a transaction follow its commit, and its records are the last ones."""
        levels = "read_committed", "read_uncommitted"
        records = (self._kafka.records(self._topic, isolation_level=each) for each in levels)
        committed, every = ({each.key: each.offset for each in found} for found in records)
        return committed == every

    def _check(self, level: str) -> None:
        rows = self._app.sql("SELECT envelope FROM minikafka_outbox WHERE queue = '.events'")
        waiting = {Event.parse(each).key for each in rows}
        records = self._kafka.records(self._topic, isolation_level=level)
        for key in A, B:
            ids = [dict(each.headers)["id"] for each in records if each.key == key]
            firsts, committed = list(dict.fromkeys(ids)), self._committed[key]
            assert firsts == committed[: len(firsts)]
            if key not in waiting:
                assert (firsts, ids[-1:]) == (committed, committed[-1:])


def check_the_order(app, kafka, count: int) -> None:
    two = ("commit", [A, A])

    @settings(max_examples=count, deadline=None, suppress_health_check=list(HealthCheck))
    @given(ROUNDS)
    @example([(two, [("freeze", "send", 1), ("freeze", "end", 9), ("freeze", "end", 1)])])
    @example([(two, [("freeze", "delete", 9), ("kill", "commit", 1), ("freeze", "end", 1)])])
    @example(
        [
            (
                two,
                [
                    ("freeze", "start", 1),
                    ("freeze", "delete", 9),
                    ("freeze", "end", 1),
                    ("freeze", "end", 1),
                ],
            )
        ]
    )
    def check(drawn):
        Story(app, kafka).play(drawn)

    with mock.patch.object(lease, "LEASE_S", 0):
        check()


@with_cases(
    *(each for each in CASES if each in PLAIN[:8] or each.endswith(("plain", "autocommit")))
)
@pytest.mark.long_except("session-sqlite")
def test_events_keep_both_promises_through_kills_and_freezes(app, shared_broker):
    check_the_order(app, shared_broker, rounds("MINIKAFKA_EVENT_STORIES", 15))
