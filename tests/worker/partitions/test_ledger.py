"""The worker's ledger: golden scripts for its rules, and events in any order.

A line of ledger.txt is a step and, after `=>`, the records that run and the offset to commit.
"""

from collections import defaultdict
from pathlib import Path
from random import Random

import pytest
from hypothesis import Phase, settings
from hypothesis import strategies as st
from hypothesis.errors import FlakyFailure
from hypothesis.stateful import (
    RuleBasedStateMachine,
    invariant,
    precondition,
    rule,
    run_state_machine_as_test,
)

from minikafka.client.record import ConsumerRecord, OffsetAndMetadata
from minikafka.protocol.topic_partition import TopicPartition
from minikafka.worker.partitions.finished import Finished, Span
from minikafka.worker.partitions.ledger import (
    MAX_UNCOMMITTED,
    Output,
    PartitionWork,
    WorkLedger,
)

from ...support import effort
from ...support.golden import scenes
from .committing import offsets_of

P0, P1 = TopicPartition("t", 0), TopicPartition("t", 1)


def record(offset, key=None, partition=0):
    return ConsumerRecord("t", partition, offset, -1, 0, key, b"", (), 0)


class Script:
    """Runs steps on a ledger: `5:a` is the record at offset 5 with key a, `5:-` one without."""

    def __init__(self):
        self.slots("2")
        self.works = {}
        self.now_s = 0.0

    def slots(self, count, order=""):
        self.ledger = WorkLedger(int(count), 100, by_partition=order == "by-partition")

    def admit(self, *records):
        for text in records:
            offset, key = text.split(":")
            self.ledger.admit(P0, [record(int(offset), None if key == "-" else key)], self.now_s)

    def take(self):
        while (work := self.ledger.take()) is not None:
            self.works[work.record.offset] = work

    def done(self, offset):
        self.ledger.done(self.works.pop(int(offset)))

    def fail(self, offset, until_s):
        self.ledger.retry(self.works.pop(int(offset)), float(until_s))

    def wait(self, until_s):
        self.now_s = float(until_s)
        self.ledger.make_due(self.now_s)

    def unbegun(self, *offsets):
        self.ledger.put_back([self.works.pop(int(offset)) for offset in offsets])

    def back(self):
        self.ledger.hand_back([P0])

    def commit(self):
        self.ledger.committed(self.ledger.committable())

    def books(self):
        running = " ".join(str(work.record.offset) for work in self.in_order())
        offsets = offsets_of(self.ledger.committable())
        return f"runs {running or '-'}, commit {offsets.get(P0, '-')}"

    def in_order(self):
        return sorted(self.ledger.running, key=lambda work: work.record.offset)

    def play(self, line):
        step = line.partition("=>")[0].strip()
        name, *arguments = step.split()
        getattr(self, name)(*arguments)
        return f"{step:<28}=> {self.books()}"


@scenes(Path(__file__).with_name("ledger.txt"))
def test_the_ledger(scene):
    scene.check("\n".join(map(Script().play, scene.text.splitlines())))


def test_running_records_of_a_lost_partition_hold_slot_and_key():
    ledger = WorkLedger(2, 100)
    ledger.admit(P0, [record(1, "a"), record(2, "a")], 0)
    old = ledger.take()
    ledger.forget([P0])
    assert not ledger.owns(old)
    assert ledger.in_flight == 1
    ledger.admit(P0, [record(1, "a")], 0)
    assert ledger.take() is None
    assert offsets_of(ledger.committable()) == {P0: 1}
    ledger.done(old)
    assert ledger.take() is None  # The call that was still running has finished the record.
    assert offsets_of(ledger.committable()) == {P0: 2}
    assert ledger.in_flight == 0


def test_a_failed_record_of_a_lost_partition_is_not_retried():
    ledger = WorkLedger(1, 100)
    ledger.admit(P0, [record(1, "a")], 0)
    work = ledger.take()
    ledger.forget([P0])
    ledger.retry(work, 5)
    assert ledger.in_flight == 0
    ledger.make_due(10)
    assert ledger.take() is None


def test_a_running_record_of_a_lost_partition_holds_its_key_after_hand_back():
    ledger = WorkLedger(2, 100)
    ledger.admit(P0, [record(1, "a")], 0)
    old = ledger.take()
    ledger.forget([P0])
    for _ in range(2):
        ledger.admit(P0, [record(1, "a"), record(2, "a")], 0)
        ledger.forget([P0])
    ledger.admit(P0, [record(0, "a"), record(1, "a")], 0)
    assert ledger.take() is None
    ledger.done(old)
    for offset in (0, 1):  # The last call for the key has to be that for its last record.
        work = ledger.take()
        assert work.record.offset == offset
        ledger.done(work)


def test_waiting_records_of_a_lost_partition_are_removed():
    ledger = WorkLedger(1, 100)
    ledger.admit(P0, [record(1, "a")], 0)
    work = ledger.take()
    ledger.forget([P0])
    ledger.put_back([work])
    assert ledger.in_flight == 0
    assert ledger.take() is None


def test_the_consumer_continues_at_the_first_record_that_is_handed_back():
    ledger = WorkLedger(2, 100)
    ledger.admit(P0, [record(1), record(2), record(3)], 0)
    failed = ledger.take()
    ledger.take()
    assert ledger.hand_back([P0, P1]) == {P0: 3}
    assert ledger.hand_back([P0, P1]) == {}
    ledger.retry(failed, 5)
    assert ledger.hand_back([P0, P1]) == {P0: 1}


def test_the_start_of_a_partition_without_records_is_committed_once():
    ledger = WorkLedger(1, 100)
    ledger.open(P0, 7)
    assert offsets_of(ledger.committable()) == {P0: 7}
    ledger.committed({P0: OffsetAndMetadata(7)})
    ledger.open(P0, 7)
    assert ledger.committable() == {}


def test_offsets_without_records_are_committed_after_the_records_below_them():
    ledger = WorkLedger(2, 100)
    ledger.admit(P0, [record(8), record(9)], 0)
    first, second = ledger.take(), ledger.take()
    ledger.done(second)
    ledger.advance(P0, 11)
    assert offsets_of(ledger.committable()) == {P0: 8}
    ledger.done(first)
    assert offsets_of(ledger.committable()) == {P0: 11}
    ledger.advance(P0, 5)  # after a seek
    assert offsets_of(ledger.committable()) == {P0: 11}


def test_equal_keys_of_two_partitions_are_independent():
    ledger = WorkLedger(2, 100)
    ledger.admit(P0, [record(1, "a", 0)], 0)
    ledger.admit(P1, [record(1, "a", 1)], 0)
    assert ledger.take()
    assert ledger.take()


def test_deserialized_keys_are_compared_by_their_bytes():
    ledger, originals = WorkLedger(3, 100), [record(1, b"a"), record(2, b"a"), record(3, b"b")]
    records = [each._replace(key=[object()]) for each in originals]
    ledger.admit(P0, records, 0, originals={each[:3]: each for each in originals})
    assert [ledger.take().record.offset, ledger.take().record.offset] == [1, 3]
    assert ledger.take() is None


def test_each_partition_has_an_equal_share_of_max_in_flight():
    ledger = WorkLedger(1, 20)
    ledger.admit(P0, [record(each, "a") for each in range(8)], 0)
    assert ledger.limits({P0, P1}) == {P0: 2, P1: 10}
    ledger.admit(P0, [record(8, "a")], 0)
    assert ledger.limits({P0, P1}) == {P0: 0, P1: 10}  # too little room for another poll
    work = ledger.take()
    ledger.done(work)
    assert ledger.makes_room(work)
    assert ledger.limits({P0, P1}) == {P0: 2, P1: 10}


def test_a_single_busy_partition_may_occupy_all_slots():
    ledger = WorkLedger(16, 20)
    assert ledger.limits({P0, P1}) == {P0: 16, P1: 16}
    ledger.admit(P0, [record(each) for each in range(16)], 0)
    assert ledger.limits({P0, P1}) == {P0: 0, P1: 16}


def test_no_partition_gets_records_without_room_for_a_poll():
    ledger = WorkLedger(16, 20)
    ledger.admit(P0, [record(each) for each in range(16)], 0)
    ledger.admit(P1, [record(0, partition=1)], 0)
    assert ledger.limits({P0, P1}) == {P0: 0, P1: 0}
    work = ledger.take()
    ledger.done(work)
    assert ledger.makes_room(work)
    assert ledger.limits({P0, P1}) == {P0: 0, P1: 15}


def test_a_partition_far_ahead_of_its_oldest_record_gets_no_more():
    ledger = WorkLedger(2, 100)
    ledger.admit(P0, [record(0)], 0)
    slow = ledger.take()
    for offset in range(1, MAX_UNCOMMITTED):
        assert ledger.limits({P0}) == {P0: 99}
        ledger.admit(P0, [record(offset)], 0)
        ledger.done(ledger.take())
    assert ledger.limits({P0}) == {P0: 0}
    ledger.done(slow)
    assert ledger.limits({P0}) == {P0: 100}


class LedgerMachine(RuleBasedStateMachine):
    """A worker whose handlers succeed, fail and outlast their partitions, in any order.

    The log of each partition has 40 records. This class keeps the committed offsets, and the
    results of the handlers. After a crash, the worker starts at the committed offsets.
    """

    LENGTH = 40

    def __init__(self):
        super().__init__()
        random = Random(7)
        self.logs = {
            name: [
                record(each, random.choice("abc-"), name.partition) for each in range(self.LENGTH)
            ]
            for name in (P0, P1)
        }
        for name, log in self.logs.items():
            self.logs[name] = [each._replace(key=None) if each.key == "-" else each for each in log]
        self.committed = {P0: 0, P1: 0}
        self.ends = {P0: self.LENGTH, P1: self.LENGTH}
        self.finished = {P0: set(), P1: set()}
        self.crash()

    @rule()
    def crash(self):
        self.ledger = WorkLedger(3, 12)
        self.positions = {}
        self.burying = []
        self.now_s = 0.0

    @rule(name=st.sampled_from([P0, P1]))
    def assign(self, name):
        self.ledger.open(name, self.positions.setdefault(name, self.committed[name]))

    @rule(name=st.sampled_from([P0, P1]), count=st.integers(1, 9))
    def poll(self, name, count):
        if name in self.positions:
            start = self.positions[name]
            records = self.logs[name][start : start + min(count, self.ledger.room)]
            self.positions[name] += len(records)
            self.ledger.admit(name, records, self.now_s)

    @rule(name=st.sampled_from([P0, P1]))
    def advance(self, name):
        if name in self.positions:
            self.ledger.advance(name, self.positions[name])

    @rule()
    def take(self):
        work = self.ledger.take()
        if work is not None and self.ledger.owns(work) and work.record.key is not None:
            name, offset = work.partition.name, work.record.offset
            earlier = {
                each.offset
                for each in self.logs[name][:offset]
                if each.key == work.record.key and each.offset >= self.committed[name]
            }
            assert earlier <= self.finished[name], "a record began before an earlier of its key"

    def some(self, data, works):
        return data.draw(st.sampled_from(sorted(works, key=str)))

    @precondition(lambda self: self.ledger.running)
    @rule(data=st.data(), outcome=st.sampled_from(["done", "done", "retry", "bury"]))
    def end(self, data, outcome):
        work = self.some(data, self.ledger.running)
        match outcome:
            case "done":
                self.finish(work)
            case "retry":
                self.ledger.retry(work, self.now_s + data.draw(st.integers(0, 3)))
            case "bury":
                self.ledger.leave_slot(work)
                self.burying.append(work)

    @precondition(lambda self: self.ledger.running)
    @rule(data=st.data())
    def put_back(self, data):
        self.ledger.put_back([self.some(data, self.ledger.running)])

    @precondition(lambda self: self.burying)
    @rule()
    def bury(self):
        self.finish(self.burying.pop())

    def finish(self, work):
        if self.ledger.owns(work):
            self.finished[work.partition.name].add(work.record.offset)
        self.ledger.done(work)

    @rule(step_s=st.integers(1, 3))
    def pass_time(self, step_s):
        self.now_s += step_s
        self.ledger.make_due(self.now_s)

    @rule()
    def commit(self):
        offsets = self.ledger.committable()
        self.committed |= offsets_of(offsets)
        self.ledger.committed(offsets)

    @rule(name=st.sampled_from([P0, P1]))
    def revoke(self, name):
        """Stop waiting for the running records."""
        self.ledger.hand_back([name])
        self.commit()
        self.ledger.forget([name])
        self.positions.pop(name, None)

    @rule(name=st.sampled_from([P0, P1]))
    def lose(self, name):
        self.ledger.forget([name])
        self.positions.pop(name, None)

    @rule(name=st.sampled_from([P0, P1]))
    def rest(self, name):
        """Return from `run`, and call it again."""
        if name in self.positions:
            self.positions |= self.ledger.hand_back([name])

    @invariant()
    def nothing_unfinished_was_committed(self):
        for name, offset in self.committed.items():
            assert set(range(offset)) <= self.finished[name]

    @invariant()
    def a_key_has_one_record_at_work(self):
        lanes = defaultdict(list)
        for work in [*self.ledger.running, *self.burying]:
            if work.record.key is not None:
                lanes[work.partition.name, work.record.key].append(work)
        assert all(len(works) == 1 for works in lanes.values())

    @invariant()
    def the_bounds_hold(self):
        assert len(self.ledger.running) <= 3
        assert 0 <= self.ledger.in_flight <= 12
        unfinished = len(self.ledger.unfinished([P0, P1]))
        forgotten = [w for w in [*self.ledger.running, *self.burying] if not self.ledger.owns(w)]
        assert self.ledger.in_flight == unfinished + len(forgotten)

    def teardown(self):
        """Finish all records without failures; check that all are done and committed."""
        for name in (P0, P1):
            self.assign(name)
        for _ in range(1000):
            self.commit()
            if self.committed == self.ends and not self.ledger.in_flight:
                break
            self.poll(P0, 9)
            self.poll(P1, 9)
            self.take()
            for work in list(self.ledger.running):
                self.finish(work)
            if self.burying:
                self.bury()
            self.pass_time(4)
        assert self.committed == self.ends
        assert self.ledger.in_flight == 0
        assert not self.ledger._first
        assert not self.ledger._waiting


TestLedger = LedgerMachine.TestCase
TestLedger.settings = settings(
    max_examples=effort.scaled(100),
    stateful_step_count=50,
    deadline=None,
)


def forgetful_of_keys(ledger, work):
    ledger._ready.append(work)


def test_records_handed_back_are_not_committed_while_others_run():
    ledger = WorkLedger(slots=1, max_in_flight=10)
    ledger.admit(P0, [record(0), record(1)], 0.0)
    failed = ledger.take()
    ledger.retry(failed, 5.0)
    assert ledger.take().record.offset == 1
    ledger.hand_back([P0])
    assert ledger.partitions[P0].committable == 0


def forgetful_of_what_runs(partition):
    return partition.next_offset


def forgetful_of_what_waits(ledger, names):
    ends = {name: each.next_offset for name, each in ledger.partitions.items()}
    positions = hand_back(ledger, names)
    for name, end in ends.items():
        ledger.partitions[name].next_offset = end
    return positions


def quick_to_free_lanes(ledger, names):
    forget(ledger, names)
    ledger._first = {k: v for k, v in ledger._first.items() if k[0] in ledger.partitions}


hand_back, forget = WorkLedger.hand_back, WorkLedger.forget


MISTAKES = {
    "keys": (WorkLedger, "_enqueue", forgetful_of_keys),
    "running": (PartitionWork, "committable", property(forgetful_of_what_runs)),
    "waiting": (WorkLedger, "hand_back", forgetful_of_what_waits),
    "lanes": (WorkLedger, "forget", quick_to_free_lanes),
}


@pytest.mark.parametrize("mistake", effort.variants(MISTAKES, "keys"))
def test_the_state_machine_finds_mistakes(monkeypatch, mistake):
    monkeypatch.setattr(*MISTAKES[mistake])
    with pytest.raises((AssertionError, KeyError, FlakyFailure)):
        run_state_machine_as_test(
            LedgerMachine,
            settings=settings(
                max_examples=2000,
                stateful_step_count=40,
                database=None,
                deadline=None,
                phases=[Phase.generate],
                derandomize=True,
            ),
        )


def test_a_partition_whose_outputs_are_not_committed_gets_no_more_records(monkeypatch):
    monkeypatch.setattr("minikafka.worker.partitions.ledger.MAX_OUTPUTS", 1)
    name, ledger = TopicPartition("t", 0), WorkLedger(1, 10)
    ledger.admit(name, [ConsumerRecord("t", 0, 0, -1, 0, None, b"", (), 0)], 0.0)
    work = ledger.take()
    work.partition.outputs[0] = Output(work, [])
    ledger.done(work)
    assert ledger.limits([name]) == {name: 0}
    ledger.committed({name: OffsetAndMetadata(1)})
    assert ledger.limits([name]) == {name: 10}


ID = b"i" * 16


def lost_ledger(**options) -> tuple[WorkLedger, list]:
    """Return a ledger that has lost the offsets 0 to 3, of which 1 is done and the others run."""
    ledger = WorkLedger(4, 100, **options)
    ledger.admit(P0, [record(offset) for offset in range(4)], 0.0, ID)
    works = [ledger.take() for _ in range(4)]
    ledger.done(works[1])
    ledger.forget([P0])
    return ledger, works


def started_again(ledger: WorkLedger, first: int = 0, topic_id: bytes = ID) -> list[int]:
    ledger.admit(P0, [record(offset) for offset in range(first, 5)], 0.0, topic_id)
    return [work.record.offset for work in iter(ledger.take, None)]


@pytest.mark.parametrize(
    ("offset", "topic_id", "skips_finished", "started"),
    [
        (0, ID, True, [2, 4]),
        (1, ID, True, [1, 2, 3, 4]),
        (0, b"n" * 16, True, [0, 1, 2, 3, 4]),
        (0, ID, False, [0, 1, 2, 3, 4]),
    ],
)
def test_finished_records_count_if_their_partition_returns_unchanged(
    offset, topic_id, skips_finished, started
):
    ledger, works = lost_ledger(skips_finished=skips_finished)
    ledger.slots = 10
    ledger.done_late(works[0])
    ledger.done(works[2])  # It has failed.
    ledger.open(P0, offset, None, topic_id)
    ledger.done_late(works[3])
    assert started_again(ledger, offset, topic_id) == started


def test_the_finished_records_of_both_owners_count():
    ledger, works = lost_ledger()
    ledger.done_late(works[0])
    ledger.done(works[2])
    ledger.done(works[3])
    ledger.open(P0, 0, Finished(ID, -1, (Span(0, 0, 4),), (0, 1, 3)), ID)
    assert started_again(ledger) == [3]


def test_a_reset_to_the_same_offset_repeats_the_finished_records():
    ledger = WorkLedger(10, 100)
    ledger.open(P0, 0, Finished(ID, -1, (Span(0, 0, 4),), (0,)), ID)
    assert started_again(ledger) == [0]
    [work] = ledger.running
    ledger.forget([P0])
    ledger.done_late(work)
    ledger.open(P0, 0, None, ID)
    assert started_again(ledger) == [0, 1, 2, 3, 4]


def test_a_waiting_record_that_a_new_leader_has_replaced_never_runs():
    ledger = WorkLedger(5, 100)
    for epoch, value in enumerate([b"lost", b"new"]):
        read = ConsumerRecord("t", 0, 0, -1, 0, None, value, (), epoch)
        ledger.admit(TopicPartition("t", 0), [read], 0)
    assert [each.record.value for each in iter(ledger.take, None)] == [b"new"]
