"""Decides whether a job has failed only because the lifespan of its queue ended too early."""

from ..worker import CannotStartHandler, LifespanState, Postpone, Retry, decision_of, next_wait_s


def may_be_excused(error: BaseException) -> bool:
    """Return whether an error is an ordinary failure, which the end of a lifespan may explain."""
    stops_worker = isinstance(error, KeyboardInterrupt | CannotStartHandler)
    return not stops_worker and isinstance(decision_of(error), Retry | None)


class LifespanEnded(Postpone):
    """Replaces the error of a job whose lifespan ended while it ran, so that it uses no attempt."""


def outcome_of(
    error: BaseException, state: LifespanState, began_s: float, *, is_repeat: bool = False
) -> BaseException:
    """Return LifespanEnded if that may explain the failure of a call, and otherwise `error`.

    `is_repeat` says that the job was already postponed in this attempt, for whatever reason.
    """
    # The job itself may be what ends the lifespan. If each of its calls were excused, it would
    # never become a dead letter, and would keep interrupting the other jobs.
    if is_repeat or state.ended_s < began_s or not may_be_excused(error):
        return error
    decision = decision_of(error)
    delay_s = decision.after_s if isinstance(decision, Retry) else None
    ended = LifespanEnded("it ended while the job ran", after_s=delay_s or next_wait_s(0))
    ended.__cause__ = error
    return ended
