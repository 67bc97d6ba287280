"""What a worker does when the lifespan of its queue, which has the tasks' resources, ends early.

It starts no job until the lifespan is open again. A running job that fails may only have lacked its
resources, so it runs again without using an attempt; tasks/interrupted_jobs has that rule.

A job that always ends the lifespan returns together with the jobs that it has interrupted, and
could use up their attempts along with its own. So in a share group, the last call of such a job
runs alone, like that of a job that may crash its worker (see quarantine).
"""

import logging
from typing import Any

from ...hosting.failure_report import describe
from ...worker import Dispatcher, LifespanState, LifespanWatch, Work
from ..formats.attempts import was_postponed
from ..interrupted_jobs import LifespanEnded, outcome_of

log = logging.getLogger("minikafka.client.worker")


class LifespanGuard:
    """Protects the jobs of one worker from the failures of its lifespan."""

    def __init__(self, dispatcher: Dispatcher[Any]) -> None:
        """The lifespan counts as open until it reports something else to `watch`."""
        self.watch = LifespanWatch()
        self._dispatcher = dispatcher

    def states(self) -> list[LifespanState]:
        """Return the state of the lifespan in each process that runs the worker's jobs."""
        runner = self._dispatcher.runner
        return [] if runner is None else runner.lifespans() or [self.watch.state]

    def check(self) -> None:
        """Pause while no process can run a job, so that a share group gives them to others."""
        dispatcher, states = self._dispatcher, self.states()
        is_closed = bool(states) and all(each.problem for each in states)
        if is_closed != dispatcher.pauses.lacks_lifespan:
            dispatcher.pauses.note_lifespan(is_closed=is_closed)
            dispatcher.empty_runner()
            dispatcher.dispatch()

    def outcome_of(self, work: Work, error: BaseException) -> BaseException:
        """Return LifespanEnded if a job's failure uses no attempt, and otherwise `error`."""
        state = self.watch.take_state(error)
        is_repeat = was_postponed(work.record, work.failures + 1)
        outcome = outcome_of(error, state, work.began_s, is_repeat=is_repeat)
        if is_excused := isinstance(outcome, LifespanEnded):
            log.warning("%s: will run again, and has used no attempt: %s", work, describe(outcome))
        work.must_run_alone = is_excused and self._needs_isolation(work)
        return outcome

    def _needs_isolation(self, work: Work) -> bool:
        """Return whether another job could make the last call of this one fail."""
        runner = self._dispatcher.runner
        if runner is None or runner.lifespans():  # Each child has a lifespan of its own.
            return False
        # The first attempt is exempt. With max_attempts=1, any outage would otherwise make all
        # running jobs wait for each other, however long they take.
        return work.failures > 0 and self._dispatcher.retries.tries_of(work, None).are_over(None)
