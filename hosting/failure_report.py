"""Describes a failure as text of bounded size, for logs, dead letters and the pipe of a process.

An exception keeps the frames of its traceback alive, with all their local variables. So whatever
outlives the failed call holds a `FailureReport`, and `drop_frames` frees the rest.
"""

import traceback
from types import FrameType
from typing import Final, NamedTuple

MAX_TRACEBACK_BYTES: Final = 8192
MAX_PART_BYTES: Final = 1000
"""The limit of one frame or message in a traceback, and of one error in a chain."""
MAX_FRAMES: Final = 50
"""The number of innermost frames that a traceback has of each error."""
MAX_CAUSES: Final = 3
_GAP: Final = " [...] "
_MACHINERY: Final = (
    *(f"minikafka.{each}." for each in ("client", "typed_values", "worker")),
    *(f"minikafka.{each}." for each in ("tasks", "testing", "django_backend")),
    *("asyncio.", "concurrent.", "contextlib.", "asgiref.", "django.tasks.", "django_tasks."),
)


class FailureReport(NamedTuple):
    """A failure as text: `error` is from `describe`; `traceback` has at most 8 KiB in UTF-8."""

    error: str
    traceback: str


class RemoteFailure(Exception):
    """Stands for an exception of another process; the message has its type and its message."""

    traceback = ""


class LoggedNote(str):
    """A note on an exception that the worker has already logged, with its traceback."""


def report_of(error: BaseException) -> FailureReport:
    """Return the report of an exception, also of one that was raised in another process."""
    if isinstance(error, RemoteFailure):
        return FailureReport(describe(error), error.traceback)
    drop_outer_frames(error)
    try:
        parts = traceback.format_exception(error, limit=-MAX_FRAMES)
    except Exception:  # noqa: BLE001 - the attributes of the exception are the user's code
        parts = traceback.format_tb(error.__traceback__, limit=-MAX_FRAMES)
    text = "".join(_shorten(part, MAX_PART_BYTES) for part in parts)
    return FailureReport(describe(error), _shorten(text, MAX_TRACEBACK_BYTES))


def describe(error: BaseException) -> str:
    """Return type and message of an exception and of its causes, as one text.

    Of a long chain of causes, only the last MAX_CAUSES are shown. For example: "Retry: busy; caused
    by OSError: 429 Too Many Requests".
    """
    chain = {id(error): error}
    cause = error
    while (cause := _cause_of(cause)) is not None and id(cause) not in chain:
        chain[id(cause)] = cause
    _, *causes = chain.values()
    if not causes:
        return _headline(error)
    shown = (_shorten(_headline(each), MAX_PART_BYTES) for each in (error, *causes[-MAX_CAUSES:]))
    return "; caused by ".join(text.removesuffix(": ") for text in shown)


def is_machinery(frame: FrameType) -> bool:
    """Return whether a frame is in the code that enqueues jobs or calls handlers."""
    return f"{frame.f_globals.get('__name__')}.".startswith(_MACHINERY)


def drop_outer_frames(error: BaseException) -> None:
    """Remove the worker's own frames from the start of a traceback, if it has any of the user's."""
    first = error.__traceback__
    while first is not None and is_machinery(first.tb_frame):
        first = first.tb_next
    if first is not None or isinstance(error, RemoteFailure):  # That has the frames in a note.
        BaseException.with_traceback(error, first)


def drop_frames(error: BaseException) -> None:
    """Remove the tracebacks of an exception, of its causes, and of the members of a group.

    `traceback.clear_frames` would also close a suspended task that has caught one of them.
    """
    pending: list[BaseException | None] = [error]
    seen: set[int] = set()
    while pending:
        if (each := pending.pop()) is not None and id(each) not in seen:
            seen.add(id(each))
            BaseException.with_traceback(each, None)  # A frozen dataclass refuses an assignment.
            pending += each.__cause__, each.__context__, *_members_of(each)


def _cause_of(error: BaseException) -> BaseException | None:
    if members := _members_of(error):
        return members[0]
    return error.__cause__ if error.__suppress_context__ else error.__context__


def _members_of(error: BaseException) -> tuple[BaseException, ...]:
    match error:
        case BaseExceptionGroup():
            return error.exceptions
        case _:
            return ()


def _headline(error: BaseException) -> str:
    """Return type and message; RemoteFailure has both in its message."""
    try:
        message = str(error)
    except BaseException:  # noqa: BLE001 - `__str__` is the user's code
        message = "<str() of the exception failed>"
    return message if isinstance(error, RemoteFailure) else f"{type(error).__name__}: {message}"


def _shorten(text: str, max_bytes: int) -> str:
    """Return text that UTF-8 can encode in `max_bytes`; if it is too long, without its middle."""
    data = text.encode(errors="replace")
    if len(data) > max_bytes:
        half = (max_bytes - len(_GAP)) // 2
        data = data[:half] + _GAP.encode() + data[-half:]
    return data.decode(errors="ignore")
