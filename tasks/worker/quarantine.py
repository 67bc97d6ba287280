"""Lets a job that is suspected of killing workers run alone in its process.

A crash costs every job that the process holds a delivery, whatever its queue. So all queues in
one event loop share a quarantine:

    off ──a queue keeps a suspect──> on ──all other jobs have ended──> the suspect runs ──> off

While it is on, no queue fetches or starts a job, and each gives back those that wait.
jobs_in_flight decides when a queue keeps its suspect. While it is off, it has no timer, and costs
a job nothing.
"""

import asyncio
from collections.abc import Collection
from typing import Any, Final, Protocol
from weakref import WeakKeyDictionary

from ...client.work.dispatcher import Dispatcher
from ...client.work.in_flight import Work
from ...client.work.real_time import monotonic_s
from ...client.work.shares.in_flight import ShareWork
from .jobs_in_flight import JobsInFlight

CHECK_EVERY_S: Final = 0.05
HEAD_START_S: Final = 0.04
"""The time for the suspects that a crash has released, before its other jobs start again."""


class Member(Protocol):
    """The source of a queue with a share group; others have no suspects, and only have to wait."""

    dispatcher: Dispatcher[ShareWork]
    jobs: JobsInFlight

    @property
    def is_settled(self) -> bool:
        """Whether no job runs, or is on its way to or from the cluster."""
        ...

    def suspect_to_keep(self, running: Collection[Work]) -> ShareWork | None:
        """Return the suspect that runs, or that waits for these jobs."""
        ...

    def give_back(self) -> None:
        """Give back the jobs that cannot start soon."""
        ...


class Quarantine:
    """The workers of one process."""

    def __init__(self) -> None:
        """Start without workers."""
        self.suspect: ShareWork | None = None
        """The job that is to run alone."""
        self.is_watching = False
        """Whether the arrival of any job needs an `update`."""
        self._holder: Member | None = None
        self._workers: dict[Dispatcher[Any], Member | None] = {}
        self._held_until_s = 0.0
        self._timer: asyncio.TimerHandle | None = None

    def add(self, dispatcher: Dispatcher[Any], member: Member | None) -> None:
        """Include a worker that starts."""
        self._workers[dispatcher] = member
        dispatcher.is_held = self.suspect is not None

    def remove(self, dispatcher: Dispatcher[Any]) -> None:
        """Forget a worker that is closed."""
        del self._workers[dispatcher]
        self.update()

    def expect_suspects(self) -> None:
        """Start nothing for a moment: a job has come that may crash before they are seen."""
        self._held_until_s, self.is_watching = monotonic_s() + HEAD_START_S, True

    def update(self) -> None:
        """Begin or end a quarantine, and start what may start; repeats while there are suspects."""
        members, now_s = list(filter(None, self._workers.values())), monotonic_s()
        self._holder, self.suspect = self._choose(members)
        is_on = self.suspect is not None or now_s < self._held_until_s
        for member in members:
            member.jobs.is_drain_over = False
            member.give_back()
        allowed = self._allowed(now_s)
        for dispatcher in self._workers:
            dispatcher.is_held = is_on and dispatcher is not allowed
            if dispatcher.is_held:
                dispatcher.empty_runner()
            dispatcher.dispatch()
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        self.is_watching = is_on or any(each.jobs.has_suspects for each in members)
        if self.is_watching and self._workers:
            self._timer = asyncio.get_running_loop().call_later(CHECK_EVERY_S, self.update)

    def _choose(self, members: list[Member]) -> tuple[Member | None, ShareWork | None]:
        running = [work for each in self._workers for work in each.running]
        for member in sorted(members, key=lambda each: each is not self._holder):
            if (suspect := member.suspect_to_keep(running)) is not None:
                return member, suspect
        return None, None

    def _allowed(self, now_s: float) -> Dispatcher[Any] | None:
        """Return the suspect's dispatcher if the other queues are out of its way."""
        if (holder := self._holder) is None or self.suspect is None:
            return None
        holder.jobs.is_drain_over = holder.jobs.has_waited_enough(self.suspect, now_s)
        is_alone = all(
            not dispatcher.running if member is None else member.is_settled
            for dispatcher, member in self._workers.items()
            if member is not holder
        )
        return holder.dispatcher if is_alone or holder.jobs.is_drain_over else None


_quarantines: Final = WeakKeyDictionary[object, Quarantine]()


def current_quarantine() -> Quarantine:
    """Return the quarantine of the running event loop."""
    return _quarantines.setdefault(asyncio.get_running_loop(), Quarantine())
