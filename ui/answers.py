"""The answer to a request, which all open pages share for a short time."""

import asyncio
from collections.abc import Callable, Coroutine
from math import inf
from typing import Any, Final

MIN_AGE_S: Final = 0.5
MAX_AGE_S: Final = 5.0
AGE_PER_DURATION: Final = 500
"""How much longer than its request an answer is used, between MIN_AGE_S and MAX_AGE_S."""


class SharedAnswer:
    """The answer to one request, for all pages that are open.

    An answer that took long stays recent for longer, so that a large cluster is not kept busy.
    `age_s_of` replaces this rule: it returns for how many seconds a result stays recent.
    """

    def __init__(
        self, request: Coroutine[Any, Any, Any], age_s_of: Callable[[Any], float] | None = None
    ) -> None:
        self._age_s_of = age_s_of
        self._loop = asyncio.get_running_loop()
        self._asked_s = self._loop.time()
        self._expires_s = inf
        self.task = self._loop.create_task(request)
        self.task.add_done_callback(self._finish)

    @property
    def is_recent(self) -> bool:
        """Whether the answer is still to come, or young enough."""
        return self._loop.time() < self._expires_s

    def _finish(self, task: asyncio.Task[Any]) -> None:
        now_s = self._loop.time()
        # Without this call of `exception`, asyncio would log an error that no page waits for.
        has_result = not task.cancelled() and task.exception() is None
        if has_result and self._age_s_of is not None:
            age_s = self._age_s_of(task.result())
        else:
            age_s = min((now_s - self._asked_s) * AGE_PER_DURATION, MAX_AGE_S)
        self._expires_s = now_s + max(age_s, MIN_AGE_S)
