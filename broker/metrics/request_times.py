"""Counts the requests of clients by API, and measures the time until their responses are sent.

With `--metrics`, connections are objects of `TimedConnection`. Without it they are not, and cost
nothing more.
"""

import asyncio
from collections import Counter, defaultdict, deque
from typing import Final

from ...protocol.api import api_name
from ..addresses import PLAINTEXT
from ..durations import Durations
from ..handlers.exchange import Exchange, Route
from ..handlers.routes import FETCH_KEY
from ..network.connection import Connection
from ..network.server import Server
from ..process import stopwatch_s
from ..replica.fetcher import CLIENT_ID_END

FOLLOWER_FETCH: Final = -FETCH_KEY
"""Stands for Fetch requests of followers, which Kafka counts apart from those of consumers."""


class RequestTimes:
    """The number and the durations of requests."""

    def __init__(self) -> None:
        self.by_key: defaultdict[int, Durations] = defaultdict(Durations)
        """The durations of each API, by its key, and of FOLLOWER_FETCH."""
        self.counts: Counter[tuple[int, int]] = Counter()
        """The number of requests, by the same keys and by version."""

    def connect(
        self, server: Server, loop: asyncio.AbstractEventLoop, listener: str = PLAINTEXT
    ) -> "TimedConnection":
        """Return a new connection that measures its requests."""
        return TimedConnection(server, loop, listener, self)

    def by_name(self) -> dict[str, Durations]:
        """Return the durations by Kafka's names of the requests."""
        return {_name(key): durations for key, durations in self.by_key.items()}

    def counts_by_name(self) -> dict[tuple[str, int], int]:
        """Return the number of requests by Kafka's names and by version."""
        return {(_name(key), version): count for (key, version), count in self.counts.items()}


class TimedConnection(Connection):
    """A client connection that reports the durations of its requests."""

    def __init__(
        self,
        server: Server,
        loop: asyncio.AbstractEventLoop,
        listener: str,
        times: RequestTimes,
    ) -> None:
        super().__init__(server, loop, listener)
        self._times = times
        self._begun: deque[tuple[int, int, float]] = deque()
        """For each of `_exchanges`: the API's key and version, and when the request arrived."""
        self._arrived_s = 0.0
        """When the last bytes arrived."""

    def buffer_updated(self, nbytes: int) -> None:
        """Called by asyncio when bytes have arrived."""
        self._arrived_s = stopwatch_s()
        super().buffer_updated(nbytes)

    def _begin_exchange(self, route: Route, correlation_id: int) -> Exchange:
        key = route.api_key
        if key == FETCH_KEY and (self.client_id or "").endswith(CLIENT_ID_END):
            key = FOLLOWER_FETCH
        self._begun.append((key, route.version, self._arrived_s))
        return super()._begin_exchange(route, correlation_id)

    def send_responses(self) -> None:
        """Send the responses that are ready, and count their requests."""
        super().send_responses()
        begun, waiting = self._begun, len(self._exchanges)
        if len(begun) > waiting:
            now_s = stopwatch_s()
            while len(begun) > waiting:
                key, version, arrived_s = begun.popleft()
                self._times.by_key[key].add(now_s - arrived_s)
                self._times.counts[key, version] += 1


def _name(key: int) -> str:
    if key == FETCH_KEY:
        return "FetchConsumer"
    return "FetchFollower" if key == FOLLOWER_FETCH else api_name(key)
