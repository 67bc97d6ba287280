"""Counts the requests of clients by API, and measures the time until their responses are sent.

With `--metrics`, `RequestTimes.add` is an after hook of the node's dispatcher.
"""

from collections import Counter, defaultdict
from typing import Final

from ...hosting.durations import Durations
from ...protocol.api import ApiKey, api_name
from ..replica.fetcher import CLIENT_ID_END
from ..requests.exchange import Exchange
from ..runtime.process import stopwatch_s

CONSUMER_FETCH: Final = ApiKey.FETCH
FOLLOWER_FETCH: Final = -CONSUMER_FETCH
"""Stands for Fetch requests of followers, which Kafka counts apart from those of consumers."""


class RequestTimes:
    """The number and the durations of requests."""

    def __init__(self) -> None:
        self.by_key: defaultdict[int, Durations] = defaultdict(Durations)
        """The durations of each API, by its key, and of FOLLOWER_FETCH."""
        self.counts: Counter[tuple[int, int]] = Counter()
        """The number of requests, by the same keys and by version."""

    def add(self, exchange: Exchange) -> None:
        """Count a request that has its response. A forwarded one counts at the client's broker."""
        if exchange.session.is_forwarded:
            return
        key = exchange.route.api_key
        if key == CONSUMER_FETCH and exchange.client_id.endswith(CLIENT_ID_END):
            key = FOLLOWER_FETCH
        self.by_key[key].add(stopwatch_s() - exchange.arrived_s)
        self.counts[key, exchange.version] += 1

    def by_name(self) -> dict[str, Durations]:
        """Return the durations by Kafka's names of the requests."""
        return {_name(key): durations for key, durations in self.by_key.items()}

    def counts_by_name(self) -> dict[tuple[str, int], int]:
        """Return the number of requests by Kafka's names and by version."""
        return {(_name(key), version): count for (key, version), count in self.counts.items()}


def _name(key: int) -> str:
    if key == CONSUMER_FETCH:
        return "FetchConsumer"
    return "FetchFollower" if key == FOLLOWER_FETCH else api_name(key)
