"""The counts that `minikafka lab burst` prints."""

import gc
import itertools
from types import SimpleNamespace

from minikafka.tutorials.labs import pauses
from minikafka.tutorials.labs.burst import Tally
from minikafka.tutorials.labs.pauses import Pauses


def test_only_an_enqueued_job_without_a_run_is_lost():
    early, repeated, lost, refused, refused_but_stored = range(5)
    tally = Tally(5)
    tally.add_run(early, 1.0)
    for number in range(5):
        tally.add_call(number, number / 1000, number not in (refused, refused_but_stored))
    tally.add_run(refused_but_stored, 2.0)
    for at_s in (12.0, 13.0, 14.0):
        tally.add_run(repeated, at_s)
    report = tally.report(10.0, Pauses())
    assert (report.enqueued, report.refused) == (3, 2)
    assert (report.ran, report.repeated, report.lost) == (3, 1, 1)
    assert (report.call_p50_ms, report.call_p99_ms, report.drain_s) == (2, 4, 2)
    tally.add_run(lost, 15.0)
    assert tally.report(10.0, Pauses()).lost == 0


async def test_collections_and_flushes_are_timed_only_while_they_are_watched(tmp_path, monkeypatch):
    monkeypatch.setattr(pauses, "time", SimpleNamespace(monotonic=itertools.count(1).__next__))
    measured, callbacks = Pauses(), [*gc.callbacks]
    async with measured.watching(tmp_path):
        gc.collect()
    report = Tally(1).report(0.0, measured)
    assert report.longest_collection_ms >= 1000
    assert report.longest_flush_ms >= 1000
    assert gc.callbacks == callbacks
