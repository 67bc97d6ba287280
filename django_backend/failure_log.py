"""Keeps Django's own log of a failed task from repeating the worker's.

Django listens to `task_finished`, and logs each failure as an error with its traceback. Its default
logging mails such records to the ADMINS. But most failed attempts are retried, and the worker logs
all of them too. So a filter changes Django's record, and the signal stays as it is.
"""

import logging
import traceback
from collections.abc import Generator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

from .framework import signals

_IS_FINAL: Final = ContextVar[bool | None]("is_final", default=None)
"""Whether the failure that Django is logging ends its job; None at all other times."""


@contextmanager
def reporting_failure(*, is_final: bool) -> Generator[None]:
    """Adapt what Django logs about tasks during a `with` block, which sends `task_finished`."""
    signals.logger.addFilter(_adapt)  # This has no effect if the logger has it already.
    token = _IS_FINAL.set(is_final)
    try:
        yield
    finally:
        _IS_FINAL.reset(token)


def _adapt(record: logging.LogRecord) -> bool:
    """Change a record of Django's logger for tasks; return whether to log it."""
    if (is_final := _IS_FINAL.get()) is None or not record.exc_info:
        return True
    if is_final:
        # Formatters print `exc_text` in place of the traceback. The mail to the ADMINS, and tools
        # that collect errors, read `exc_info` and still get all of it.
        record.exc_text = "".join(traceback.format_exception_only(record.exc_info[1])).rstrip()
        return True
    record.exc_info, record.levelno, record.levelname = None, logging.INFO, "INFO"
    return signals.logger.isEnabledFor(logging.INFO)
