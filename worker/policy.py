"""The decisions of a worker that a task queue can change.

The dispatcher, the writer of dead letters and the forwarder ask the `Policy` of their worker. Its
own answers are those for a plain topic; `tasks/worker/job_policy.py` has those for a queue.
"""

from collections.abc import Callable

from ..client.delay.steps import DelayedRecord
from ..client.record import ConsumerRecord
from ..protocol.envelope import JobOutcome
from .dead_letters.letter import DeadLetter
from .in_flight import Work


class Policy:
    """The decisions that a task queue can override, with the defaults for a plain topic.

    The event loop calls the methods, except where noted.
    """

    trust_s: float | None = None
    """For how many seconds the worker relies on the operators' instructions that it has read.

    Instructions pause a queue or cancel a job, for example. None means that there are no
    instructions, so nothing is checked before a call.
    """

    # Asked immediately before a call, in any thread

    def is_informed(self, ready_s: float) -> bool:
        """Return whether the worker has read its queue's instructions recently enough to act.

        The action is a call of the handler or the move of a delayed job. It has been ready since
        `ready_s`, a time of `monotonic_s`.
        """
        return True

    def is_cancelled(self, work: Work) -> bool:
        """Return whether to drop a record without a call."""
        return False

    def is_ready(self) -> bool:
        """Return whether the resources that the handler needs in this process are open."""
        return True

    # Asked by the dispatcher

    def check(self) -> None:
        """Pause or resume the worker if necessary; called often, and after each refused call."""

    def outcome_of(self, work: Work, error: BaseException) -> BaseException:
        """Return the error by which the worker decides what follows a failed call."""
        return error

    def holds(self, work: Work, outcome: JobOutcome, duration_s: float) -> bool:
        """Return whether a record that has ended must stay unfinished until its outcome is stored.

        If so, the policy finishes it later with `Dispatcher.release`.
        """
        return False

    # Asked by the writer of dead letters

    def worker_name(self, client_id: str) -> str:
        """Return how a dead letter names the worker with this client id."""
        return client_id

    async def after_letter(self, letter: DeadLetter) -> None:
        """Act on a dead letter that was written, before its record is finished; raises nothing."""

    # Asked by the forwarder

    async def wait_for_delay_topic(self) -> None:
        """Wait until the topic for delayed jobs may exist, so that looking for it is worthwhile."""

    def on_news(self, wake: Callable[[], None]) -> None:
        """Register `wake`, to be called when a delayed record may have to move before its time."""

    def leaves_early(self, record: ConsumerRecord) -> bool:
        """Return whether a record must leave its partition of the delay topic before its time."""
        return False

    async def route(self, record: ConsumerRecord, job: DelayedRecord, now_ms: int) -> DelayedRecord:
        """Return a delayed job that is moving on, perhaps with another partition or due time."""
        return job
