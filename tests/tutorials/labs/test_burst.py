"""The counts that `minikafka lab burst` prints."""

from minikafka.tutorials.labs.burst import Tally


def test_only_an_enqueued_job_without_a_run_is_lost():
    early, repeated, lost, refused, refused_but_stored = range(5)
    tally = Tally(5)
    tally.add_run(early, 1.0)
    for number in range(5):
        tally.add_call(number, number / 1000, number not in (refused, refused_but_stored))
    tally.add_run(refused_but_stored, 2.0)
    for at_s in (12.0, 13.0, 14.0):
        tally.add_run(repeated, at_s)
    report = tally.report(end_s=10.0)
    assert (report.enqueued, report.refused) == (3, 2)
    assert (report.ran, report.repeated, report.lost) == (3, 1, 1)
    assert (report.call_p50_ms, report.call_p99_ms, report.drain_s) == (2, 4, 2)
    tally.add_run(lost, 15.0)
    assert tally.report(end_s=10.0).lost == 0
