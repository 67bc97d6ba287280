"""When a paused worker probes, and with which record."""

from itertools import count

from minikafka import ConsumerRecord, TopicPartition
from minikafka.worker.in_flight import Work
from minikafka.worker.partitions.ledger import WorkLedger
from minikafka.worker.pauses import PROBE_S, Backoff, Pauses


class Story:
    """Makes the calls of a dispatcher, once a second; the backoff is 1, 2, 4 and then 8 s."""

    def __init__(self) -> None:
        self.ledger = WorkLedger(5, 100)
        self.pauses = Pauses(self.ledger, Backoff(1, 8, lambda: 1))
        self.now_s = 0
        self._offsets = count()

    def admit(self, *values: bytes) -> None:
        records = [
            ConsumerRecord("t", 0, next(self._offsets), -1, 0, None, value, (), 0)
            for value in values
        ]
        self.ledger.admit(TopicPartition("t", 0), records, self.now_s)

    def run(self, until_s: int, after_s: float | None = None) -> list[tuple[int, bytes]]:
        """Return time and value of each call; all values but b"good" raise Pause."""
        calls = []
        while self.now_s < until_s:
            self.ledger.make_due(self.now_s)
            while work := self._take():
                calls.append((self.now_s, work.record.value))
                self._call(work, after_s)
            self.now_s += 1
        return calls

    def _take(self) -> Work | None:
        return self.pauses.take_probe(self.now_s) if self.pauses.is_paused else self.ledger.take()

    def _call(self, work: Work, after_s: float | None) -> None:
        if work.record.value == b"good":
            self.pauses.call_succeeded(work)
            self.ledger.done(work)
            return
        self.pauses.call_failed(work, self.now_s)
        if not self.pauses.is_alone(work):
            self.pauses.begin_outage(self.now_s)
        self.pauses.requeue(work, self.now_s, after_s)


def test_a_record_that_always_pauses_delays_no_new_one_and_then_backs_off_alone():
    story = Story()
    story.admit(b"odd")
    assert [at_s for at_s, _ in story.run(17)] == [0, 1, 3, 7, 15]
    story.admit(b"good")
    assert story.run(30) == [(17, b"good"), (17, b"odd"), (25, b"odd")]
    assert not story.pauses.is_paused


def test_in_an_outage_new_records_do_not_make_probes_more_frequent():
    story = Story()
    story.admit(b"a", b"b", b"c", b"d", b"e")
    assert story.run(24) == [(0, b"a"), (1, b"b"), (3, b"c"), (7, b"d"), (15, b"e"), (23, b"a")]


def test_after_s_holds_the_worker_in_an_outage_and_later_only_the_record():
    story = Story()
    story.admit(b"odd", b"good")
    assert story.run(31, after_s=30) == [(0, b"odd"), (30, b"good"), (30, b"odd")]
    story.admit(b"good")
    assert story.run(61, after_s=30) == [(31, b"good"), (60, b"odd")]


def test_a_record_that_waits_alone_does_not_hide_a_later_outage():
    story = Story()
    story.admit(b"odd", b"good")
    story.run(2)
    story.admit(b"down")
    story.run(3)
    assert story.pauses.is_paused


def test_only_a_running_probe_puts_off_the_next_one():
    story = Story()
    story.admit(b"a")
    assert [story.pauses.begin_outage(100) for _ in range(2)] == [1, None]
    probe = story.pauses.take_probe(101)
    assert story.pauses.first_try_at_s == 101 + PROBE_S
    story.ledger.postpone(probe)
    assert story.pauses.first_try_at_s == 101
    assert story.pauses.take_probe(101) is probe
    assert story.pauses.call_failed(probe, 101) == 2
