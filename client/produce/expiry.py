"""Warns of records whose timestamps are older than the retention of their topic.

A broker acknowledges such records, and its next check of retention deletes them. They are written
nevertheless: a refusal would stop a program that forwards old records, at each of its starts.
The producer refuses only a timestamp that looks like seconds, which needs no look-up.

The retention is looked up in the background, when a record is older than any before it and than
the last known retention. So a retention that was raised meanwhile causes no warning.
"""

import logging
import math
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from typing import Final

from ..errors import KafkaError
from ..lifecycle.waking import Signal
from ..network.network import Network

log = logging.getLogger(__name__)

MIN_AGE_MS: Final = 1000
"""Younger records cause no look-up: their program only reads the clock itself."""
CLOSE_WAIT_MS: Final = 2000
"""How long a producer that closes waits for its look-ups; a short script may end before them."""

type Configs = Mapping[str, str | None]


def looks_like_seconds(timestamp_ms: int, now_ms: float) -> bool:
    """Return whether a timestamp has ten digits, unless the clock is that early, as in a test.

    As seconds, these are the years from 2001 to 2286. As milliseconds, they end in April 1970.
    """
    return 10**9 <= timestamp_ms < 10**10 <= now_ms


def retention_ms(configs: Configs) -> float:
    """Return the age of a timestamp from which a topic deletes its record; infinity for never."""
    deletes = "delete" in (configs.get("cleanup.policy") or "")
    keeps_timestamps = configs.get("message.timestamp.type") != "LogAppendTime"
    limit_ms = int(configs.get("retention.ms") or -1)
    return limit_ms if deletes and keeps_timestamps and limit_ms >= 0 else math.inf


class ExpiryWarnings:
    """The warnings of one producer: at most one for each topic."""

    def __init__(self, network: Network, configs_of: Callable[[str], Awaitable[Configs]]) -> None:
        """`configs_of` returns the configs of a topic, or none if the client may not read them."""
        self._network = network
        self._configs_of = configs_of
        self._ages_ms: dict[str, float] = {}
        """For each topic, the age up to which a record needs no further attention."""
        self._pending: set[str] = set()
        self._finished = Signal(network.loop)

    def note(self, topic: str, age_ms: float) -> None:
        """Check the age of a record in the background. Any thread can call this."""
        if age_ms > self._ages_ms.get(topic, MIN_AGE_MS):
            self._ages_ms[topic] = age_ms
            if topic not in self._pending:
                self._pending.add(topic)
                self._network.loop.call_soon_threadsafe(self._start, topic)

    async def finish(self, deadline_ms: float) -> None:
        """Wait for the look-ups in progress, for CLOSE_WAIT_MS at most."""
        until_ms = int(min(deadline_ms, self._network.now_ms() + CLOSE_WAIT_MS))
        while self._pending and await self._finished.wait(until_ms):
            pass

    def _start(self, topic: str) -> None:
        if not self._network.changed.is_closed:
            self._network.start_task(partial(self._check, topic))

    async def _check(self, topic: str) -> None:
        age_ms = self._ages_ms[topic]
        try:
            limit_ms = retention_ms(await self._configs_of(topic))
        except KafkaError as error:
            limit_ms = MIN_AGE_MS if error.retriable else math.inf
        else:
            if age_ms > limit_ms:
                log.warning(
                    "topic %r may delete records within minutes, because their timestamp_ms is "
                    "older than its retention.ms=%d: raise that config, or leave timestamp_ms out",
                    *(topic, limit_ms),
                )
                limit_ms = math.inf
        greatest_ms, self._ages_ms[topic] = self._ages_ms[topic], limit_ms
        self._pending.discard(topic)
        if greatest_ms > age_ms:  # The retention may have been raised before that record was sent.
            self.note(topic, greatest_ms)
        self._finished.fire()
