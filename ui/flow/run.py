"""One run of the page Flow: its clients, the changes that a learner makes, and its state as JSON.

The group's members, their partitions and the committed offsets come from the coordinator. The other
figures are those that the clients have noted in the ledger.
"""

import asyncio
from collections import deque
from collections.abc import Coroutine
from dataclasses import asdict
from itertools import count
from typing import Any, Final

from ...client.admin import GroupDescription
from ...client.administration.positions import find_group
from ...client.errors import KafkaError
from ...client.record import ConsumerRecord
from ..groups import EMPTY
from ..reading import PART_TIMEOUT_S, ClusterReader, Fields, or_nothing
from ..sandbox import PARTITIONS, Sandbox
from .ledger import Ledger
from .member import SESSION_TIMEOUT_MS, Member
from .sender import BURST_RECORDS, MAX_BACKLOG, Sender, id_of

RATES: Final = (0, 10, 30, 60, 100, 200)
"""The choices for the producer, in records per second."""
WORK_TIMES_MS: Final = (5, 10, 20, 50, 100)
FIRST_RATE: Final = 30
FIRST_WORK_MS: Final = 20
SECOND_WORK_MS: Final = 4
"""The second group is faster than the highest rate, so it always catches up."""
MAX_MEMBERS: Final = PARTITIONS + 1
PAUSE_AFTER_S: Final = 60.0
SAMPLE_S: Final = 0.25
HISTORY_S: Final = 60
TOPIC_CHECK_S: Final = 1.0
MAX_MISSES: Final = 3
MAX_EVENTS: Final = 20
STABLE: Final = "Stable"
TOPIC_DELETED: Final = "the topic of the flow was deleted"
ENDED: Final = "the flow was ended, but its topic is not deleted yet"
LIMITS: Final = {
    "rates": RATES,
    "work_times_ms": WORK_TIMES_MS,
    "burst": BURST_RECORDS,
    "backlog": MAX_BACKLOG,
    "members": MAX_MEMBERS,
}


class Run:
    """Starts a producer and one member. A change raises ValueError if it is not possible."""

    def __init__(self, reader: ClusterReader, sandbox: Sandbox) -> None:
        self.sandbox = sandbox
        self._reader = reader
        self._loop = asyncio.get_running_loop()
        self._ledger = Ledger(PARTITIONS)
        self._sender = Sender(reader, sandbox.topic, self._ledger, FIRST_RATE)
        self._work_ms = FIRST_WORK_MS
        self._members: dict[int, Member] = {}
        """By number. A crashed member stays until the group has removed it."""
        self._numbers = count(1)
        self._owners: list[int | None] = [None] * PARTITIONS
        """The number of each partition's member; during a rebalance, the previous one."""
        self._leaders: list[Fields] = [{}] * PARTITIONS
        """The `leader` of each partition, as soon as the metadata have the topic."""
        self._joined: set[int] = set()
        """The members that took part in the last rebalance."""
        self._group_state: str | None = EMPTY
        """None while the coordinator does not answer."""
        self._second: Member | None = None
        self._second_positions = [0] * PARTITIONS
        self._tasks: dict[object, asyncio.Task[None]] = {}
        self._history: deque[tuple[float, int]] = deque(maxlen=int(HISTORY_S / SAMPLE_S))
        self._events: deque[Fields] = deque(maxlen=MAX_EVENTS)
        self._kinds: set[str] = set()
        self.error: str | None = None
        """Why the run has stopped; None while it runs."""
        self._started_s = self._asked_s = self._loop.time()
        self._spawn(self._sender, self._sender.run(self._is_paused))
        self._spawn("history", self._record_history())
        self._spawn("group", self._watch_group())
        self._spawn("topic", self._watch_topic())
        self._add_member()

    def describe(self) -> Fields:
        """Return the state, and let a paused run continue. Times are seconds since the start."""
        if self._is_paused() and self._sender.rate:
            self._note("resume")
        now_s = self._asked_s = self._loop.time()
        ledger, sender = self._ledger, self._sender
        return {
            "topic": self.sandbox.topic,
            "group_id": self.sandbox.group_ids[0],
            "error": self.error,
            "time_s": self._time_s(),
            "rate": sender.rate,
            "work_ms": self._work_ms,
            "room": sender.room,
            "unacknowledged": sender.unacknowledged,
            "waited_s": round(sender.waited_s(now_s), 1),
            "group_state": self._group_state,
            "partitions": [
                asdict(offsets) | {"member": owner} | leader
                for offsets, owner, leader in zip(
                    ledger.partitions, self._owners, self._leaders, strict=True
                )
            ],
            "members": [self._member_row(*each) for each in self._members.items()],
            "second": self._second and self._second_positions,
            "sent": ledger.sent,
            "done": ledger.done,
            "twice": ledger.twice,
            "lost": ledger.lost,
            "history": list(self._history),
            "events": list(self._events),
            "tried": sorted(self._kinds),
        }

    def change(self, action: str, body: Fields) -> None:
        """Carry out one of the actions that `control` lists, other than `start` and `end`."""
        if self.error is not None:
            raise ValueError("the flow has stopped: start it again")
        match action:
            case "burst":
                self._sender.burst()
                self._note(action)
            case "rate":
                self._sender.rate = _setting(body, "rate", RATES, self._sender.rate)
                self._note(action)
            case "work":
                self._work_ms = _setting(body, "work_ms", WORK_TIMES_MS, self._work_ms)
                for each in self._members.values():
                    each.work_ms = self._work_ms
                self._note(action)
            case "add":
                self._note(action, member=self._add_member())
            case "stop" | "crash":
                self._end_member(action, body)
            case "second":
                self._add_second_group()
                self._note(action)
            case _:
                raise ValueError(f"the flow has no action {action!r}")

    async def close(self) -> None:
        """Disconnect all clients. The members do not leave, which a broken cluster would delay."""
        self.error = self.error or ENDED
        tasks = list(self._tasks.values())
        self._cancel_all()
        await asyncio.gather(*tasks, return_exceptions=True)

    def _add_member(self) -> int:
        if len(self._members) >= MAX_MEMBERS:
            raise ValueError(f"the group of the flow has at most {MAX_MEMBERS} members")
        number = next(self._numbers)
        # The assignor sorts the members by name, and the page shows them in that order.
        self._members[number] = member = Member(
            self._reader,
            self.sandbox.topic,
            self.sandbox.group_ids[0],
            f"member-{number:03}",
            self._work_ms,
            lambda record: self._ledger.note_done(id_of(record), record.partition, record.offset),
        )
        self._spawn(member, member.run())
        return number

    def _end_member(self, action: str, body: Fields) -> None:
        running = tuple(n for n, each in self._members.items() if each.state == "running")
        number = _choice(body, "member", running)
        member = self._members[number]
        own = (e for e, n in zip(self._ledger.partitions, self._owners, strict=True) if n == number)
        uncommitted = sum(each.position - each.committed for each in own)
        self._note(action, member=number, twice=self._ledger.twice, uncommitted=uncommitted)
        if action == "stop":
            member.stop()
        else:
            member.crash()
            self._tasks[member].cancel()

    def _add_second_group(self) -> None:
        def note(record: ConsumerRecord) -> None:
            self._second_positions[record.partition] = record.offset + 1

        if self._second is not None:
            raise ValueError("the second group is already reading")
        topic, group_id = self.sandbox.topic, self.sandbox.group_ids[1]
        self._second = Member(self._reader, topic, group_id, "reader", SECOND_WORK_MS, note)
        self._spawn(self._second, self._second.run())

    def _member_row(self, number: int, member: Member) -> Fields:
        row = {
            "number": number,
            "state": member.state,
            "has_joined": number in self._joined,
            "pace": member.pace,
        }
        if member.state != "crashed":
            return row
        left_s = member.crashed_s + SESSION_TIMEOUT_MS / 1000 - self._loop.time()
        return row | {"session_left_s": round(max(left_s, 0), 1)}

    async def _record_history(self) -> None:
        while True:
            if not self._is_paused():
                self._history.append((self._time_s(), self._ledger.waiting))
            await asyncio.sleep(SAMPLE_S)

    async def _watch_group(self) -> None:
        while True:
            if not self._is_paused() and not await or_nothing(self._read_group(), PART_TIMEOUT_S):
                self._group_state = None
            await asyncio.sleep(SAMPLE_S)

    async def _watch_topic(self) -> None:
        """Note the leaders; raise ValueError if the topic is deleted."""
        misses = 0
        while misses < MAX_MISSES:  # A single node may be behind.
            await asyncio.sleep(TOPIC_CHECK_S)
            if not self._is_paused() and (cluster := await or_nothing(self._reader.fresh(), 1)):
                topic = cluster.topics.get(self.sandbox.topic)
                misses = 0 if topic and topic.id == self.sandbox.topic_id else misses + 1
                if topic and not misses:
                    self._leaders = [{"leader": e.leader} for e in topic.partitions[:PARTITIONS]]
        raise ValueError(TOPIC_DELETED)

    async def _read_group(self) -> str:
        """Note the members and the committed offsets, and return the state of the group."""
        _, admin = await self._reader.connect()
        group_id = self.sandbox.group_ids[0]
        ended = {number for number, each in self._members.items() if each not in self._tasks}
        group = await find_group(admin, group_id)
        found = await admin.list_group_offsets(group_id)
        self._group_state = state = group.state if group else EMPTY
        self._note_members(group, ended)
        unassigned = [index for index, each in enumerate(self._owners) if each is None]
        offsets = [found[each].offset if each in found else 0 for each in self.sandbox.partitions]
        self._ledger.note_committed(offsets, unassigned)
        return state

    def _note_members(self, group: GroupDescription | None, ended: set[int]) -> None:
        numbers = {each.client_id: number for number, each in self._members.items()}
        assigned = {
            numbers[each.client_id]: each.assignment
            for each in (group.members if group else ())
            if each.client_id in numbers
        }
        for number in ended - assigned.keys():
            del self._members[number]
        if self._group_state in (STABLE, EMPTY):
            self._joined = set(assigned)
            owners = {name: number for number, names in assigned.items() for name in names}
            self._owners = [owners.get(each) for each in self.sandbox.partitions]
        self._owners = [each if each in self._members else None for each in self._owners]

    def _note(self, kind: str, **details: int) -> None:
        self._kinds.add(kind)
        self._events.append({"kind": kind, "time_s": self._time_s(), **details})

    def _time_s(self) -> float:
        return round(self._loop.time() - self._started_s, 2)

    def _is_paused(self) -> bool:
        return self._loop.time() > self._asked_s + PAUSE_AFTER_S

    def _spawn(self, owner: object, work: Coroutine[Any, Any, None]) -> None:
        """Run a task. If it fails, the whole run stops, because its figures would be wrong."""

        def finish(task: asyncio.Task[None]) -> None:
            del self._tasks[owner]
            error = None if task.cancelled() else task.exception()
            if error is not None and self.error is None:
                is_expected = isinstance(error, KafkaError | ValueError)
                self.error = str(error) if is_expected else f"internal error: {error!r}"
                self._cancel_all()

        self._tasks[owner] = self._loop.create_task(work)
        self._tasks[owner].add_done_callback(finish)

    def _cancel_all(self) -> None:
        for task in self._tasks.values():
            if not task.cancelling():
                task.cancel()


def _setting(body: Fields, name: str, choices: tuple[int, ...], current: int) -> int:
    """Return the value in a request, or the choice that its `step` leads to from the current."""
    if "step" not in body:
        return _choice(body, name, choices)
    index = choices.index(current) + _choice(body, "step", (-1, 1))
    return choices[index] if 0 <= index < len(choices) else current


def _choice(body: Fields, name: str, choices: tuple[int, ...]) -> int:
    value = body.get(name)
    if type(value) is not int or value not in choices:
        raise ValueError(f"{name!r} must be one of {list(choices)}, not {value!r}")
    return value
