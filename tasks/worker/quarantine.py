"""Quarantine: lets a job that is suspected of crashing workers run alone in its process.

Such a job, a *suspect*, has been delivered several times without being finished.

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

from ...hosting.real_time import monotonic_s
from ...worker import Dispatcher, ShareWork, Work
from .jobs_in_flight import JobsInFlight

CHECK_EVERY_S: Final = 0.05
HEAD_START_S: Final = 0.04
"""How long no job starts after a redelivery that suggests a crash.

The other jobs of that crash can arrive meanwhile, so that the suspected ones are isolated first.
"""


class Member(Protocol):
    """A share group's worker, as seen by the `Quarantine` that makes suspect jobs run alone."""

    dispatcher: Dispatcher[ShareWork]
    jobs: JobsInFlight

    @property
    def is_settled(self) -> bool:
        """Whether no job is running, being fetched, or waiting for a write or an acceptance."""
        ...

    def suspect_to_keep(self, running: Collection[Work]) -> ShareWork | None:
        """Return the job that may be crashing workers, if this worker is to run it alone.

        It is running already, or may wait for the `running` jobs to end. Otherwise returns None.
        """
        ...

    def give_back(self) -> None:
        """Let other workers have the fetched jobs that cannot start here soon."""
        ...


class Quarantine:
    """Stops all workers of a process from starting jobs, while one that may crash it runs alone."""

    def __init__(self) -> None:
        """Prepare to run jobs alone that may crash the process; no worker is registered yet."""
        self.suspect: ShareWork | None = None
        """The job that may be crashing workers, and runs alone or waits to do so, if any."""
        self.is_watching = False
        """Whether a job is or may soon be isolated, so that each new job needs an `update`."""
        self._holder: Member | None = None
        self._workers: dict[Dispatcher[Any], Member | None] = {}
        self._held_until_s = 0.0
        self._timer: asyncio.TimerHandle | None = None

    def add(self, dispatcher: Dispatcher[Any], member: Member | None) -> None:
        """Register a worker, so that it waits while a job that may crash the process runs.

        `member` is None in a consumer group, which only has to wait.
        """
        self._workers[dispatcher] = member
        dispatcher.is_held = self.suspect is not None

    def remove(self, dispatcher: Dispatcher[Any]) -> None:
        """Forget a worker that is closed."""
        del self._workers[dispatcher]
        self.update()

    def expect_suspects(self) -> None:
        """Start no job for HEAD_START_S, because a redelivered job suggests that a worker crashed.

        Jobs that must run alone may follow, and this one could crash the process before they
        arrive.
        """
        self._held_until_s, self.is_watching = monotonic_s() + HEAD_START_S, True

    def update(self) -> None:
        """Choose the job that has to run alone, if any, and block or unblock the workers for it.

        A timer repeats this while any job is suspected of crashing workers.
        """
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
        """Return the dispatcher of the job that has to run alone, if it may start; otherwise None.

        It may when the other queues are idle, or when it has waited long enough.
        """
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
    """Return the `Quarantine` that all workers of the running event loop share."""
    return _quarantines.setdefault(asyncio.get_running_loop(), Quarantine())
