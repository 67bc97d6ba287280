"""The user's function that a worker calls for each record, and the ways in which it fails.

    def handle(record): ...              async def handle(record): ...

A record is done when the handler has run to its end (calls). With `exactly_once`, the handler
returns the records to write (`outputs_of`); otherwise its result is ignored. Any exception but
KeyboardInterrupt is a failure of the record, and so are the `Handler...` exceptions, which are
raised for the handler. With `Reject`, `Retry`, `Pause` and `Postpone`, the handler decides what
follows the call.

This module does not import multiprocessing, which takes long: only `Processes` needs it.
"""

import logging
import math
import reprlib
from collections.abc import Awaitable, Callable
from contextvars import ContextVar
from datetime import timedelta
from enum import Enum
from typing import Final, cast

from ..client.record import ConsumerRecord, Key, ProducerRecord, Value
from ..hosting.failure_report import RemoteFailure
from ..protocol.errors import public

log = logging.getLogger("minikafka.client.worker")

Handler = Callable[[ConsumerRecord[Key, Value]], Awaitable[object] | object]

ATTEMPT: Final = ContextVar("attempt", default=1)
LONGEST_PLAIN_DELAY_S: Final = 24 * 3600
"""A larger number in `Retry(n)` and the like logs a warning: it is probably an id, not a delay."""


def current_attempt() -> int:
    """In a handler, return the number of this attempt for its record: 1, 2 and so on.

    A job of a queue keeps its count through restarts. For other records, the count starts again
    when the record is read again. Outside of a worker, the result is 1.
    """
    return ATTEMPT.get()


@public
class Reject(Exception):
    """Raise this in a handler to make the record a dead letter at once, without another attempt.

    Without a `dead_letter_topic`, the worker stops at the record.
    """


class _Wait(Exception):
    """The base of the exceptions with which a handler can set the delay until its next call."""

    after_s: float | None = None

    def __init__(self, *message: object, after_s: float | timedelta | None = None) -> None:
        """Wait `after_s` seconds, or with None the usual backoff; raises ValueError for NaN or inf.

        The time may be a timedelta, and needs no keyword if it is the only argument. A negative
        time counts as 0. If the worker stops or gives up the partition before, the next worker does
        not wait.
        """
        if after_s is None and self.after_s is None and len(message) == 1:
            after_s = _as_delay(message[0])
            if isinstance(after_s, int | float) and LONGEST_PLAIN_DELAY_S < after_s < math.inf:
                log.warning(
                    "%s(%s) waits for %.1f days: use after_s= for a delay, or a string as message",
                    *(type(self).__name__, after_s, after_s / (24 * 3600)),
                )
        if isinstance(after_s, timedelta):
            after_s = after_s.total_seconds()
        if after_s is not None:
            if not math.isfinite(after_s):
                raise ValueError(f"after_s must be a finite number of seconds, not {after_s}")
            self.after_s = max(float(after_s), 0.0)
        super().__init__(*message)


def _as_delay(value: object) -> float | timedelta | None:
    """Return `value` if it can be a delay: a number or a timedelta. Otherwise return None.

    A bool, or a member of an enum such as HTTPStatus, is not a delay.
    """
    is_code = isinstance(value, bool | Enum)
    return value if isinstance(value, int | float | timedelta) and not is_code else None


@public
class Retry(_Wait):
    """Raise this in a handler to set the time until the next attempt; `max_attempts` applies.

    `Retry(30)` and `Retry("busy", after_s=30)` wait for 30 seconds, and `Retry()` for the usual
    backoff. The time may be a timedelta.
    """


@public
class Pause(_Wait):
    """Raise this in a handler if a service that it needs is down; the call does not use an attempt.

    This worker then starts no handlers, but keeps its partitions. After `after_s` seconds, or by
    default after each backoff, it tries a single record, which is called a probe. When a probe
    succeeds or raises `Reject`, the worker resumes. A probe that fails with an ordinary exception
    uses an attempt.

    If the same record raises `Pause` again after the worker has resumed, only that record waits.
    """


@public
class Postpone(_Wait):
    """Raise this in a task to run its job later, without using an attempt or logging a warning.

    `Postpone(after_s=30)` waits for 30 seconds, and `Postpone()` as long as a retry would. The job
    waits in the cluster, and the worker continues with others. There is no limit to how often a job
    can be postponed.
    """


class NotCalled(Exception):
    """This worker lacks the function for a job, which another worker may have."""


type Decision = Reject | Retry | Pause | Postpone | NotCalled


@public
class HandlerTimeout(Exception):
    """The handler took longer than handler_timeout_s, and was stopped."""


@public
class HandlerCancelled(Exception):
    """The handler ended with CancelledError, for example because it awaited a cancelled task."""


@public
class HandlerDied(Exception):
    """The handler's process exited while it processed the record."""


@public
class HandlerFailed(RemoteFailure):
    """Stands for an exception that the handler raised in a child process.

    The message has the original type and message, and a note has the traceback.
    """

    decision: Decision | None = None


@public
class TooManyDeliveries(Exception):
    """A share group has delivered the record so often that it would drop it next."""


class NotStarted(Exception):
    """A record's call was refused at the last moment, for example because of a pause or a stop.

    `Work.was_called` is then false, so the dispatcher does not count an attempt.
    """


@public
class CannotStartHandler(Exception):
    """The handler's thread or process does not start. The record is not at fault."""


def decision_of(error: BaseException | None) -> Decision | None:
    """Return the Reject, Retry, Pause, Postpone or NotCalled that `error` stands for, or None.

    The result is a plain copy, which can be pickled. Exception groups are searched too.
    """
    match error:
        case HandlerFailed():
            return error.decision
        case Pause():
            return Pause(after_s=error.after_s)
        case Postpone():
            return Postpone(after_s=error.after_s)
        case Retry():
            return Retry(after_s=error.after_s)
        case Reject():
            return Reject()
        case NotCalled():
            return NotCalled()
        case BaseExceptionGroup():  # from a TaskGroup
            return next(filter(None, map(decision_of, error.exceptions)), None)
        case _:
            return None


def is_output(result: object) -> bool:
    """Return whether a handler has returned a ProducerRecord, or a list that begins with one."""
    if isinstance(result, list):
        return bool(cast("list[object]", result)) and isinstance(result[0], ProducerRecord)
    return isinstance(result, ProducerRecord)


def outputs_of(result: object) -> list[ProducerRecord]:
    """Return the records that a handler has returned: none, one, or a list of them.

    Raises TypeError for anything else.
    """
    if result is None:
        return []
    if isinstance(result, ProducerRecord):
        return [result]
    if isinstance(result, list):
        outputs = cast("list[object]", result)
        if all(isinstance(output, ProducerRecord) for output in outputs):
            return cast("list[ProducerRecord]", outputs)
    raise TypeError(
        "with exactly_once, the handler must return None, a ProducerRecord or a list of them, "
        f"not {reprlib.repr(cast('object', result))}"
    )
