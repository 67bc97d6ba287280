"""The limits and times of the relays, without a database and by a clock that the tests set."""

import contextlib
import logging
import sys
import threading
from unittest import mock

import pytest

from minikafka import ErrorCode, KafkaError
from minikafka.tasks.cluster import QueueCluster
from minikafka.tasks.outbox import courier, held_back, lease, relay, reports, sweeper
from minikafka.tasks.outbox.database import Database
from minikafka.tasks.outbox.event_relay import EventRelay
from minikafka.tasks.outbox.held_back import KEY_BITS, RETRY_S, HeldBack, Lanes
from minikafka.tasks.outbox.store import Entry
from minikafka.transport.connector import PLAINTEXT

from ...support.waiting import DEADLINE_S

REFUSED, DOWN = KafkaError.of(ErrorCode.MESSAGE_TOO_LARGE), ConnectionError()


@pytest.fixture
def clock(monkeypatch):
    clock = mock.Mock(return_value=1000)
    monkeypatch.setattr(relay, "now_s", clock)
    for module in lease, relay, reports:
        monkeypatch.setattr(module, "monotonic_s", clock)
    return clock


def test_a_lease_is_not_fresh_after_a_renewal_with_an_unknown_result(clock):
    store = mock.Mock(lease=lambda: ("name", 0), move_lease=mock.Mock(side_effect=[True, DOWN]))
    own = lease.Lease(store)
    assert own.take()
    assert own.is_fresh
    with pytest.raises(ConnectionError):
        own.renew()
    assert not own.is_fresh


@pytest.mark.parametrize(("until_s", "free_s"), [(1004, 1004), (9000, 1000 + lease.LEASE_S)])
def test_a_lease_is_free_at_its_end_or_when_it_has_not_changed(clock, until_s, free_s):
    store = mock.Mock(lease=lambda: ("name", until_s * 10**6))
    own = lease.Lease(store)
    assert not own.renew()
    while not own.take():
        clock.return_value += 1
    assert clock() == free_s
    assert (held_us := own.held_us) > until_s * 10**6
    for _ in range(2):
        own.release()
    assert store.move_lease.mock_calls[1:] == [mock.call(held_us, 0)]


def test_too_many_refused_keys_hold_back_their_topic_until_the_retry(monkeypatch):
    monkeypatch.setattr(held_back, "MAX_KEYS", 2)
    waiting, lanes = HeldBack(), [1 << KEY_BITS, 1, 2, 3]
    for lane in lanes:
        waiting.add(lane, False, 100)
    assert waiting.take_due(99 + RETRY_S) is None
    due = [waiting.take_due(100 + RETRY_S) for _ in range(5)]
    assert due == [*map(Lanes.of_key, lanes[:3]), Lanes.of_topic(3), None]


def test_batches_are_as_large_as_both_limits_allow(monkeypatch):
    monkeypatch.setattr(relay, "BATCH_ROWS", 3)
    monkeypatch.setattr(relay, "BATCH_BYTES", 10)
    entries = [Entry(*each) for each in enumerate([5, 5, 11, 4, 6, 1, 1, 1, 1])]
    assert [*relay.batches(entries)] == [[0, 1], [2], [3, 4], [5, 6, 7], [8]]


@pytest.mark.parametrize(
    ("outcomes", "kept"),
    [
        ([[None, REFUSED, None]], [1]),
        ([[REFUSED, REFUSED, None], [REFUSED], [None]], [0]),
        ([[REFUSED, DOWN, None]], [0, 1]),
        ([[REFUSED] * 3, [None], [KafkaError.of(ErrorCode.NOT_ENOUGH_REPLICAS)]], [1, 2]),
    ],
)
async def test_refused_jobs_are_tried_alone_except_in_an_outage(outcomes, kept):
    sender = mock.Mock(send_each=mock.AsyncMock(side_effect=outcomes))
    assert [*await relay._errors_of(sender, dict(enumerate("abc")))] == kept


def test_only_the_idle_sweeps_of_a_worker_purge_and_only_now_and_then(clock):
    own, purges_s = relay.Relay("mail", mock.Mock(), mock.Mock()), []
    own.store = mock.Mock(free=lambda *_: [], held=lambda *_: [Entry(1, 1)])
    own.store.delete = lambda *_: purges_s.append(clock())  # It has no effect.
    for clock.return_value in range(0, 100, 10):
        assert not own.sweep(threading.Event() if clock() else None)
    assert purges_s == [10, 10 + relay.PURGE_EVERY_S]


def test_a_sender_rests_after_a_failure_and_then_tries_again(clock):
    own, tries_s = relay.Relay("mail", mock.Mock(), mock.Mock()), []
    own.store = mock.Mock(hold=lambda *_: tries_s.append(clock()) or 1 / 0)
    for clock.return_value in range(0, 50, 10):
        own.hand_over([Entry(1, 1)])
    assert tries_s == [0, relay.REST_S]


def test_each_problem_is_logged_once_a_minute_and_as_an_error_if_it_has_a_remedy(clock, caplog):
    cluster = mock.Mock(return_value=mock.Mock(servers="127.0.0.1:1"))
    report = reports.Reports("jobs", mock.Mock(remedy_for={DOWN: "the remedy"}.get), cluster)
    for clock.return_value in 0, 59, 60:
        report("they wait", DOWN)
        report("they wait", ValueError("first line\nthe parameters"))
    lines = [(e.levelno, e.args[-1]) for e in caplog.records if e.args and e.args[0] == "jobs"]
    assert lines == [(logging.ERROR, "the remedy"), (logging.WARNING, "ValueError: first line")] * 2


def test_an_outage_that_the_clients_report_is_not_logged_again(caplog, monkeypatch):
    report = reports.Reports("jobs", mock.Mock(remedy_for={}.get), mock.Mock())
    denial = KafkaError.of(ErrorCode.TOPIC_AUTHORIZATION_FAILED)
    for is_lost, expected in (True, ["denied"]), (False, ["denied", "late", "timed out"]):
        monkeypatch.setattr(reports, "is_cluster_lost", mock.Mock(return_value=is_lost))
        report.delay("late")
        report("timed out", KafkaError.of(ErrorCode.REQUEST_TIMED_OUT))
        report("denied", denial)
        assert [e.args[2] for e in caplog.records if e.args and e.args[0] == "jobs"] == expected


def test_a_sweeper_waits_only_without_rows_and_reconnects_after_an_error():
    own = mock.Mock(is_set=iter([False] * 3 + [True]).__next__)
    own.sweep.side_effect = [True, False, DOWN]
    own.database.with_time_limit = contextlib.nullcontext
    sweeper.keep_sweeping(own, own)
    assert [name for name, *_ in own.mock_calls] == [
        *("sweep", "database.release"),
        *("sweep", "database.release", "wait"),
        *("sweep", "report", "database.close", "wait"),
        "close",
    ]


@pytest.mark.parametrize(("pause_s", "waited_s"), [(0.08, 0.08), (50, sweeper.SWEEP_EVERY_S)])
def test_a_sweeper_of_events_pauses_as_its_relay_asks_up_to_a_limit(pause_s, waited_s):
    own = mock.Mock(EventRelay, pause_s=pause_s, database=mock.MagicMock(), sweep=lambda _: False)
    stop = mock.Mock(is_set=iter([False, True]).__next__)
    sweeper.keep_sweeping(own, stop)
    stop.wait.assert_called_once_with(waited_s)


async def test_a_sweeper_that_hangs_does_not_keep_its_worker(monkeypatch):
    monkeypatch.setattr(sweeper, "STOP_TIMEOUT_S", 0.01)
    answer = threading.Event()
    async with sweeper.in_threads(lambda _: answer.wait()):
        pass
    answer.set()


def test_a_relay_without_the_permission_leaves_the_events_to_another():
    cluster = QueueCluster("127.0.0.1:1", PLAINTEXT)
    own = EventRelay(mock.Mock(vendor="sqlite", backend=None), lambda: cluster, lambda: True)
    own._lease, own.report = mock.Mock(), mock.Mock()
    denial = KafkaError.of(ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
    own._move = mock.Mock(side_effect=[denial, REFUSED])
    assert own.sweep() is False
    with pytest.raises(KafkaError):
        own.sweep()
    assert (own._lease.release.call_count, own.report.call_count) == (2, 1)


@pytest.mark.parametrize("may_send", [True, False])
def test_a_relay_without_events_rests_and_keeps_its_lease_for_refused_ones(may_send):
    own = EventRelay(mock.Mock(vendor="sqlite", backend=None), mock.Mock(), lambda: may_send)
    own._lease, own._store = mock.Mock(), mock.Mock(first=lambda *_: [])
    for lane in 1, 2:
        own._lease.is_fresh = False
        assert own.sweep() is False
        own._held_back.add(lane, False, 0)
    assert own._lease.renew.call_count == may_send


def test_the_error_of_a_lookup_reaches_the_caller_in_its_thread():
    database = mock.Mock(_wait=lambda result: result.result(DEADLINE_S))
    with pytest.raises(ZeroDivisionError):
        Database.call_as_relay(database, lambda: 1 / 0)
    database.close.assert_called_once()


@pytest.mark.parametrize(
    ("has_threads", "worker_id", "is_started"),
    [(True, 1, True), (True, 0, False), (False, 1, False)],
    ids=["worker", "master", "without threads"],
)
def test_under_uwsgi_only_a_worker_with_threads_starts_a_courier(
    monkeypatch, has_threads, worker_id, is_started
):
    uwsgi = mock.Mock(has_threads=has_threads, worker_id=lambda: worker_id)
    monkeypatch.setitem(sys.modules, "uwsgi", uwsgi)
    for name in "new_thread", "atexit", "at_end_of_child", "background_loop":
        monkeypatch.setattr(courier, name, mock.Mock())
    courier.Courier(mock.Mock()).start()
    assert courier.new_thread.called is is_started
