"""Warnings about errors that the client retries, so that no endless retry is silent.

A leader that moves and a coordinator that loads its groups are normal and take less than a second,
so these errors are logged only if they last longer. Errors that should not happen are logged at
once. A client logs at most one warning in ten seconds for each API.

A worker has a dozen clients, which all notice the same outage. So a client also leaves out a line
that another client in its event loop has just logged. A line with any other text is not affected.

CONCURRENT_TRANSACTIONS is never logged: a producer may get it at each transaction, while the
markers of the previous one are written.
"""

import logging
from collections.abc import Callable
from typing import Final
from weakref import WeakKeyDictionary

from ...protocol.errors import ErrorCode, KafkaError
from ..errors import named

log = logging.getLogger(__name__)

LOG_AFTER_MS: Final = 1000
LOG_EVERY_MS: Final = 10_000
FORGET_AFTER_MS: Final = 60_000
"""After this time without an error, the next one counts as new."""
MAX_ERRORS: Final = 1000

_AT_ONCE: Final = frozenset(
    {
        ErrorCode.UNKNOWN_SERVER_ERROR,
        ErrorCode.CORRUPT_MESSAGE,
        ErrorCode.REQUEST_TIMED_OUT,
        ErrorCode.KAFKA_STORAGE_ERROR,
    }
)
_recent_by_loop: Final = WeakKeyDictionary[object, dict[str, int]]()


def recent_warnings(loop: object) -> dict[str, int]:
    """Return the lines that the clients of an event loop have logged lately, with their times."""
    return _recent_by_loop.setdefault(loop, {})


class RetryLog:
    """The warnings of one client."""

    def __init__(self, now_ms: Callable[[], int], recent: dict[str, int]) -> None:
        """`now_ms` returns the loop's time, and `recent` is from `recent_warnings`."""
        self._now_ms = now_ms
        self._recent = recent
        self._errors: dict[tuple[str, str], tuple[int, int]] = {}
        """The times of the first and the last error, by API and partition or group."""
        self._quiet_until_ms: dict[str, int] = {}

    def note(self, api: str, where: str, error: KafkaError) -> None:
        """Note an error before a request is sent again; `where` names the partition or group."""
        is_normal = error.code is ErrorCode.CONCURRENT_TRANSACTIONS
        if not is_normal and self._is_due(api, where, error):
            self._warn(api, "%s (%s) failed, retrying: %s", api, where, named(error))

    def note_connection(self, address: str, error: KafkaError) -> None:
        """Note that connecting failed and will be tried again; the error names the address."""
        if self._is_due("connect", address, error):
            self._warn("connect", "%s; retrying", error)

    def _is_due(self, api: str, where: str, error: KafkaError) -> bool:
        """Record the error and return whether to log it."""
        now_ms = self._now_ms()
        first_ms, last_ms = self._errors.pop((api, where), (now_ms, now_ms))
        if now_ms - last_ms > FORGET_AFTER_MS:
            first_ms = now_ms
        if len(self._errors) >= MAX_ERRORS:
            self._errors.clear()
        self._errors[api, where] = first_ms, now_ms
        is_normal = now_ms - first_ms < LOG_AFTER_MS and error.code not in _AT_ONCE
        return not is_normal and now_ms >= self._quiet_until_ms.get(api, now_ms)

    def _warn(self, api: str, text: str, *arguments: object) -> None:
        now_ms, recent, line = self._now_ms(), self._recent, text % arguments
        for old in [each for each, at_ms in recent.items() if now_ms >= at_ms + LOG_EVERY_MS]:
            del recent[old]
        if line not in recent:
            recent[line] = now_ms
            self._quiet_until_ms[api] = now_ms + LOG_EVERY_MS
            log.warning(text, *arguments)
