"""Decides which retried errors of one cluster are logged, so that an event is reported once. PURE.

A process has many clients, and an outage makes each of them fail in many ways. So errors are ranked
from cause to effect, and an effect is not logged while one of its causes is present:

    problem                                 first warning       last line
    no broker responds                      after GRACE_MS      when one responds
    one broker cannot be reached            after GRACE_MS      when it is reached
    a leader or coordinator is unavailable  after GRACE_MS

GRACE_MS is longer than a restart or a failover, which need no person. A request may also break its
connection each time, as when a proxy refuses its size. That looks like a series of short outages,
so the request is logged after MAX_HIDDEN_MS, or after LARGE_AFTER_MS if it is large.

Any other error, such as a missing permission, is not an effect of an outage. It is logged after
LOG_AFTER_MS, or at once if it should never happen. Each warning is repeated every LOG_EVERY_MS
while its problem lasts.
"""

from collections.abc import Hashable
from typing import Final, NamedTuple

from ...protocol.errors import ErrorCode, KafkaError
from ...transport.errors import LargeRequestLost

GRACE_MS: Final = 10_000
MAX_HIDDEN_MS: Final = 30_000
LARGE_AFTER_MS: Final = 3000
LOG_AFTER_MS: Final = 1000
LOG_EVERY_MS: Final = 60_000
RETRIED_WITHIN_MS: Final = 3000
"""Clients retry about once a second. A problem that has caused no error for this long has ended."""
FORGET_AFTER_MS: Final = 60_000
"""The same for errors that come less often, such as timeouts."""
MAX_PROBLEMS: Final = 1000

_UNAVAILABLE: Final = frozenset(
    {
        ErrorCode.NETWORK_EXCEPTION,
        ErrorCode.REQUEST_TIMED_OUT,
        ErrorCode.BROKER_NOT_AVAILABLE,
        ErrorCode.LEADER_NOT_AVAILABLE,
        ErrorCode.NOT_LEADER_OR_FOLLOWER,
        ErrorCode.FENCED_LEADER_EPOCH,
        ErrorCode.UNKNOWN_LEADER_EPOCH,
        ErrorCode.OFFSET_NOT_AVAILABLE,
        ErrorCode.NOT_ENOUGH_REPLICAS,
        ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND,
        ErrorCode.NOT_CONTROLLER,
        ErrorCode.NOT_COORDINATOR,
        ErrorCode.COORDINATOR_NOT_AVAILABLE,
        ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
    }
)
_AT_ONCE: Final = frozenset(
    {ErrorCode.UNKNOWN_SERVER_ERROR, ErrorCode.CORRUPT_MESSAGE, ErrorCode.KAFKA_STORAGE_ERROR}
)


def is_unavailability(error: object) -> bool:
    """Return whether this is an error that a stopped or restarting broker causes."""
    return isinstance(error, KafkaError) and error.code in _UNAVAILABLE


class _Span(NamedTuple):
    """The times of the first and the latest error of a problem."""

    first_ms: int
    last_ms: int

    @property
    def length_ms(self) -> int:
        return self.last_ms - self.first_ms


def _extended(span: _Span | None, now_ms: int, max_gap_ms: int) -> _Span:
    """Add an error to a problem; after a longer gap, it is the first of a new problem."""
    if span is None or now_ms - span.last_ms > max_gap_ms:
        return _Span(now_ms, now_ms)
    return _Span(span.first_ms, now_ms)


class RetryWarnings:
    """What a process knows about the problems of one cluster.

    The methods take an event with its time in ms, and return the line to log, or None.
    """

    def __init__(self) -> None:
        self._silence: _Span | None = None
        """The failures since a broker last responded."""
        self._recovering_until_ms = 0
        self._unreachable: dict[str, _Span] = {}
        """The failed attempts to connect, by HOST:PORT."""
        self._problems: dict[Hashable, _Span] = {}
        self._is_reported_lost = False
        self._reported_brokers: set[str] = set()
        self._quiet_until_ms: dict[Hashable, int] = {}

    def is_lost(self, now_ms: int, least_ms: int = 0) -> bool:
        """Return whether no broker has responded for `least_ms`, or the cluster is only just back.

        With the default, one broken connection is enough, until a broker responds.
        """
        if now_ms < self._recovering_until_ms:
            return True
        if (silence := self._silence) is None:
            return False
        return silence.length_ms >= least_ms and now_ms - silence.last_ms <= FORGET_AFTER_MS

    def connection_failed(self, now_ms: int) -> None:
        """Note that a connection broke or did not open; the client now asks for metadata."""
        self._extend_silence(now_ms)

    def metadata_failed(self, now_ms: int, cluster: str, error: KafkaError) -> str | None:
        """Note that a request for metadata got no response; `cluster` is for the message."""
        self._extend_silence(now_ms)
        return self._lost(now_ms, cluster, error)

    def metadata_arrived(self, now_ms: int, cluster: str) -> str | None:
        """Note that a broker has responded, which ends an outage of the whole cluster."""
        was_lost, silence, self._silence = self.is_lost(now_ms), self._silence, None
        if silence is None:
            return None
        if was_lost and now_ms - silence.first_ms >= RETRIED_WITHIN_MS:
            # Requests from the time of the outage may still fail.
            self._recovering_until_ms = now_ms + GRACE_MS
        if not self._is_reported_lost:
            return None
        self._is_reported_lost = False
        self._quiet_until_ms.pop("cluster", None)
        self._unreachable.clear()  # The other brokers get their time to start.
        seconds = (now_ms - silence.first_ms) // 1000
        return f"the cluster at {cluster} is back after {seconds} s"

    def broker_unreachable(
        self, now_ms: int, cluster: str, address: str, error: KafkaError
    ) -> str | None:
        """Note that a client needs a broker to which it cannot connect; the error names it."""
        span = _extended(self._unreachable.get(address), now_ms, RETRIED_WITHIN_MS)
        self._unreachable[address] = span
        if self._silence is not None:
            self._extend_silence(now_ms)
            # One broker's failure also starts a silence, which the next one soon ends.
            if self._silence.length_ms >= RETRIED_WITHIN_MS:
                return self._lost(now_ms, cluster, error)
        if span.length_ms < GRACE_MS or not self._take_turn(now_ms, address):
            return None
        self._reported_brokers.add(address)
        return f"{error}; retrying"

    def broker_reached(self, address: str) -> str | None:
        """Note that a connection to a broker has opened."""
        self._unreachable.pop(address, None)
        if address not in self._reported_brokers:
            return None
        self._reported_brokers.remove(address)
        return f"the broker at {address} can be reached again"

    def request_failed(
        self, now_ms: int, client: Hashable, api: str, where: str, error: KafkaError
    ) -> str | None:
        """Note an error before a request is sent again; `where` names the partition or group."""
        if error.code is ErrorCode.CONCURRENT_TRANSACTIONS:
            return None  # Normal while the markers of the previous transaction are written.
        key, is_effect = (api, where, error.code), is_unavailability(error)
        if is_effect and (self._is_reported_lost or self._has_unreachable_broker(now_ms)):
            self._problems.pop(key, None)
            return None
        comes_often = is_effect and error.code is not ErrorCode.REQUEST_TIMED_OUT
        span = self._track(now_ms, key, RETRIED_WITHIN_MS if comes_often else FORGET_AFTER_MS)
        if is_effect:
            wait_ms = MAX_HIDDEN_MS if self.is_lost(now_ms) else GRACE_MS
            if isinstance(error, LargeRequestLost):
                wait_ms = LARGE_AFTER_MS
            is_due = span.length_ms >= wait_ms and self._take_turn(now_ms, error.code)
        else:
            # One line for all partitions of a client, and one for all clients of a partition.
            has_lasted = span.length_ms >= LOG_AFTER_MS or error.code in _AT_ONCE
            is_due = has_lasted and self._take_turn(now_ms, (client, api, error.code), key)
        return f"{api} ({where}) failed, retrying: {error.name}: {error}" if is_due else None

    def _track(self, now_ms: int, key: Hashable, max_gap_ms: int) -> _Span:
        """Add an error to its problem. A full table keeps the old ones, so that some are logged."""
        span = _extended(self._problems.pop(key, None), now_ms, max_gap_ms)
        if len(self._problems) >= MAX_PROBLEMS:
            stalest = next(iter(self._problems))
            if now_ms - self._problems[stalest].last_ms <= RETRIED_WITHIN_MS:
                return span
            del self._problems[stalest]
        self._problems[key] = span
        return span

    def _extend_silence(self, now_ms: int) -> None:
        if self._silence is not None and self._is_reported_lost:
            self._silence = _Span(self._silence.first_ms, now_ms)
        else:
            self._silence = _extended(self._silence, now_ms, FORGET_AFTER_MS)

    def _lost(self, now_ms: int, cluster: str, error: KafkaError) -> str | None:
        length_ms = 0 if self._silence is None else self._silence.length_ms
        if length_ms < GRACE_MS or not self._take_turn(now_ms, "cluster"):
            return None
        self._is_reported_lost = True
        seconds = length_ms // 1000
        return f"the cluster at {cluster} has not responded for {seconds} s, retrying: {error}"

    def _has_unreachable_broker(self, now_ms: int) -> bool:
        spans = self._unreachable.values()
        return any(now_ms - each.last_ms <= RETRIED_WITHIN_MS for each in spans)

    def _take_turn(self, now_ms: int, *subjects: Hashable) -> bool:
        """Return whether a line about these subjects is due; if so, the next one has to wait."""
        if any(now_ms < self._quiet_until_ms.get(each, now_ms) for each in subjects):
            return False
        recent = {each: ms for each, ms in self._quiet_until_ms.items() if ms > now_ms}
        self._quiet_until_ms = recent | dict.fromkeys(subjects, now_ms + LOG_EVERY_MS)
        return True
