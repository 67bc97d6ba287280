"""A window behaves like a simple model with one entry for each record, also across restarts."""

from dataclasses import dataclass, replace

from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule

from minikafka.broker.share.state import ShareState
from minikafka.broker.share.window import (
    ACKNOWLEDGED,
    ACQUIRED,
    ARCHIVED,
    ARCHIVING,
    AVAILABLE,
    Limits,
    ShareCounters,
    Window,
)
from minikafka.protocol.api.share_acknowledge import ACCEPT, GAP, REJECT, RELEASE, RENEW
from minikafka.protocol.errors import Refusal

from ...support import effort

END, LOCK_MS = 30, 10
MEMBERS = st.sampled_from("AB")
OFFSETS = st.integers(0, END - 1)


@dataclass(frozen=True)
class Entry:
    state: int = AVAILABLE
    count: int = 0
    member: str = ""
    deadline_ms: int = 0


class WindowMachine(RuleBasedStateMachine):
    @initialize(locks=st.integers(3, 12), limit=st.integers(2, 5), dead_letters=st.booleans())
    def begin(self, locks, limit, dead_letters):
        self.limits = Limits(locks, limit, LOCK_MS, has_dead_letters=dead_letters)
        self.window = Window(0, (), self.limits, ShareCounters())
        self.state = ShareState(0, start_offset=0)
        self.writes = []
        self.model = [Entry()] * END
        self.stored = list(self.model)
        self.now_ms = self.log_start = 0

    def start(self):
        finished = (ACKNOWLEDGED, ARCHIVED)
        return next((at for at, each in enumerate(self.model) if each.state not in finished), END)

    def held(self, member):
        return [at for at, each in enumerate(self.model) if each.member == member]

    def change(self, offset, state):
        self.model[offset] = Entry(state, self.model[offset].count)

    def take_back(self, offset, is_rejected=False):
        if is_rejected or self.model[offset].count >= self.limits.delivery_limit:
            self.change(offset, ARCHIVING if self.limits.has_dead_letters else ARCHIVED)
        else:
            self.change(offset, AVAILABLE)

    def archive(self, offsets, *states):
        for offset in offsets:
            if self.model[offset].state in states:
                self.change(offset, ARCHIVED)

    @rule(member=MEMBERS, max_records=st.integers(1, 8))
    def fetch(self, member, max_records):
        reach = max(self.start() + self.limits.max_record_locks, self.window.end_offset)
        free = [at for at, each in enumerate(self.model[:reach]) if each.state == AVAILABLE]
        offer = self.window.offer(max_records, END)
        assert (offer is None) == (not free)
        if offer is None:
            return
        runs = self.window.acquire(member, offer.first_offset, offer.end_offset, self.now_ms)
        got = [at for run in runs for at in range(run.first_offset, run.end_offset)]
        assert got == free[: min(len(got), max_records)] != []
        counts = [self.model[at].count for at in free[:max_records]]
        if max(counts) < 2:
            assert len(got) == len(counts)
        if max(counts[: len(got)]) == self.limits.delivery_limit - 1 > 1:
            assert len(got) == 1
        for at in got:
            count = self.model[at].count + 1
            self.model[at] = Entry(ACQUIRED, count, member, self.now_ms + LOCK_MS)

    @rule(
        member=MEMBERS,
        types=st.lists(st.sampled_from([GAP, ACCEPT, RELEASE, RELEASE, REJECT, RENEW, None])),
        stranger=st.none() | OFFSETS,
    )
    def acknowledge(self, member, types, stranger):
        held = self.held(member)
        kinds = {at: kind for at, kind in zip(held, types, strict=False) if kind is not None}
        if stranger is not None:
            kinds[stranger] = ACCEPT
        batches = []
        for at, kind in sorted(kinds.items()):
            if batches and batches[-1][1] == at - 1:
                batches[-1] = (batches[-1][0], at, [*batches[-1][2], kind])
            else:
                batches.append((at, at, [kind]))
        floor = max(self.start(), self.log_start)
        kinds = {at: kind for at, kind in kinds.items() if at >= floor}
        result = self.window.acknowledge(member, batches, self.now_ms)
        assert isinstance(result, Refusal) == bool(kinds.keys() - held)
        for at, kind in () if isinstance(result, Refusal) else kinds.items():
            if kind == RENEW:
                self.model[at] = replace(self.model[at], deadline_ms=self.now_ms + LOCK_MS)
            elif kind in (RELEASE, REJECT):
                self.take_back(at, kind == REJECT)
            else:
                self.change(at, ACKNOWLEDGED if kind == ACCEPT else ARCHIVED)

    @rule(member=MEMBERS)
    def close(self, member):
        self.window.release_all(member)
        for at in self.held(member):
            self.take_back(at)

    @rule(duration_ms=st.sampled_from([4, 6, LOCK_MS]))
    def wait(self, duration_ms):
        self.now_ms += duration_ms
        self.window.expire(self.now_ms)
        for at, each in enumerate(self.model):
            if each.state == ACQUIRED and each.deadline_ms <= self.now_ms:
                self.take_back(at)

    @rule(offset=OFFSETS)
    def skip(self, offset):
        self.window.skip([(offset, min(offset + 2, END))])
        self.archive(range(offset, min(offset + 2, END)), AVAILABLE)

    @rule()
    def delete_records(self):
        self.log_start = min(self.log_start + 2, END)
        self.window.follow_log_start(self.log_start)
        self.archive(range(self.log_start), AVAILABLE, ACQUIRED)

    @rule(end_offset=OFFSETS)
    def write_dead_letters(self, end_offset):
        self.window.finish_dead_letters(self.window.dead_letters(), end_offset)
        self.archive(range(end_offset), ARCHIVING)

    @rule(late=st.integers(0, 9), restarts=st.booleans())
    def store(self, late, restarts):
        if self.window.has_changes:
            self.writes.append((self.window.start_offset, self.window.take_changes()))
            for write in (self.writes[-1], self.writes[late % len(self.writes)]):
                self.state = self.state.updated(*write)
        self.stored = [
            Entry(AVAILABLE, each.count - 1) if each.state == ACQUIRED else each
            for each in self.model
        ]
        if restarts:
            self.restart()

    @rule()
    def restart(self):
        state = self.state
        self.window = Window(state.start_offset, state.batches, self.limits, ShareCounters())
        self.model = list(self.stored)
        self.window.follow_log_start(self.log_start)
        self.archive(range(self.log_start), AVAILABLE)

    @invariant()
    def equals_the_model(self):
        window = self.window
        assert window.start_offset == self.start()
        entries = [Entry(*run.status[:4]) for run in window.runs for _ in range(len(run))]
        assert entries + [Entry()] * (END - window.end_offset) == self.model[self.start() :]
        assert all(each.count <= self.limits.delivery_limit for each in self.model)
        deadlines = [each.deadline_ms for each in self.model if each.state == ACQUIRED]
        assert window.deadline_ms() == min(deadlines, default=None)


TestWindow = WindowMachine.TestCase
TestWindow.settings = settings(max_examples=effort.scaled(40), stateful_step_count=40)
