"""The methods by which tests reset a `Broker` or a `Cluster`, and change its time.

    broker.reset()                      no topics, records, offsets or groups
    saved = broker.snapshot()
    broker.restore(saved)               all of them as they were
    broker.clock.advance(hours=25)      retention runs, consumers lose their sessions, ...

Clients stay connected. See testing/node/snapshots.py and testing/node/clock.py for the details.
"""

# pyright: reportPrivateUsage=false

import time
from abc import abstractmethod
from collections.abc import Callable, Generator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import timedelta
from functools import cached_property
from typing import TYPE_CHECKING, Any, Final

from ..hosting.real_time import block_for, monotonic_s
from .clock_file import read_ahead_s, write_ahead_s
from .controlled_node import ControlledNode
from .kafka import Kafka

if TYPE_CHECKING:
    from .json_client import JsonClient

CONTROLLER_TIMEOUT_S: Final = 20.0
MILLISECOND: Final = timedelta(milliseconds=1)


@dataclass(frozen=True, eq=False)
class Snapshot:
    """The state of a broker or cluster, for its `restore`."""

    id: str
    owner: "ControlledKafka"


class Clock:
    """The clock of a broker or of all brokers of a cluster; `Worker(clock=...)` follows it too."""

    def __init__(self, advance_ms: Callable[[int], None], ahead_s: float = 0.0) -> None:
        self.ahead_s = ahead_s
        """The seconds by which this clock is ahead of the real time."""
        self._advance_ms = advance_ms
        self._kept: list[str | None] = []

    @property
    def kept_groups(self) -> list[str]:
        """The groups whose members keep their sessions during an advance."""
        return [group_id for group_id in self._kept.copy() if group_id is not None]

    def time(self) -> float:
        """Return the seconds since 1970 by this clock, for `Producer(wall_clock=clock.time)`."""
        return time.time() + self.ahead_s

    @contextmanager
    def keep_sessions(self, group_id: str | None) -> Generator[None]:
        """Within a `with` block, do not let an advance end the sessions of this group."""
        self._kept.append(group_id)
        try:
            yield
        finally:
            self._kept.remove(group_id)

    def advance(
        self,
        duration: timedelta = timedelta(),
        /,
        *,
        days: float = 0,
        hours: float = 0,
        minutes: float = 0,
        seconds: float = 0,
        milliseconds: float = 0,
    ) -> None:
        """Advance the time, and return when the brokers have done all work that became due.

        Log retention and compaction run; members of classic groups miss their sessions, and so do
        those of other groups that are not connected; locks of share groups, committed offsets and
        producer ids expire. A Worker with this clock stays in its group, and soon runs the
        delayed jobs and retries that became due. Timeouts of connections and requests do not
        change. Raises ValueError for a time that is not positive.
        """
        duration += timedelta(
            days=days, hours=hours, minutes=minutes, seconds=seconds, milliseconds=milliseconds
        )
        self._advance_ms(round(duration / MILLISECOND))


class ControlledKafka(Kafka):
    """A Kafka cluster whose state and time tests can change."""

    @property
    @abstractmethod
    def _nodes(self) -> Sequence[ControlledNode]:
        """The brokers of the cluster."""

    @cached_property
    def clock(self) -> Clock:
        """The clock of the brokers."""
        return Clock(self._advance, self._read_ahead_s())

    def reset(self) -> None:
        """Delete all topics, records, offsets and groups, and set the clock to the real time.

        Dynamic options get their defaults. ACLs and users are deleted, except the first user of
        --secure. Producers and consumers stay connected, and see the same as after the deletion of
        their topics. Open transactions are aborted; transactional ids stay, so that their producers
        can continue.
        """
        self._change("/reset")
        self._set_other_clocks(0.0)
        self.disconnect()  # A new producer needs less time than one that knows deleted topics.

    def snapshot(self) -> Snapshot:
        """Return a snapshot of all topics, records, offsets, groups, users and ACLs."""
        self._check_all_run("take a snapshot")
        with self._held(replicated=True):
            first, *others = self._nodes
            found = self._request_all("/transactions", method="GET") if others else []
            body = {"transactions": [each for of_node in found for each in of_node]}
            name = first._test_port.request("POST", "/snapshots", body)["id"]
            for node in others:
                node._test_port.request("POST", "/snapshots", {**body, "id": name})
        return Snapshot(name, self)

    def restore(self, saved: Snapshot) -> None:
        """Bring back the topics, records, offsets, groups and the time of a snapshot.

        Groups have no members then: consumers join again, and continue at the committed offsets.
        A share group gets the records again that it had not finished at the snapshot.
        Raises ValueError for a snapshot of another broker, version or options.
        """
        if saved.owner is not self:
            raise ValueError(
                "the snapshot is from another broker or cluster: restore it there, or take a new "
                "one here"
            )
        self._check_all_run("restore a snapshot")
        self._change(f"/snapshots/{saved.id}/restore")
        self.clock.ahead_s = self._read_ahead_s()

    def delete_snapshot(self, saved: Snapshot) -> None:
        """Delete a snapshot before the end of the brokers, which removes all."""
        for node in self._nodes:
            if node.is_running:
                node._test_port.request("DELETE", f"/snapshots/{saved.id}")

    def _advance(self, advance_ms: int) -> None:
        body = {"advance_ms": advance_ms, "keep_sessions": self.clock.kept_groups}
        self._set_other_clocks(self._request_all("/clock", body)[0]["ahead_s"])

    def _read_ahead_s(self) -> float:
        return max((read_ahead_s(node.data_dir) for node in self._nodes), default=0.0)

    def _test_ports(self) -> "list[JsonClient]":
        """Return those of the running brokers; raises ValueError if none runs, or one is paused."""
        ports = [node._test_port for node in self._nodes if node.is_running]
        if not ports:
            raise ValueError("no broker is running: start one first")
        return ports

    def _request_all(self, path: str, body: Any = None, method: str = "POST") -> list[Any]:
        """Send a request to all running brokers at the same time, and return their responses."""
        pending = [port.begin(method, path, body) for port in self._test_ports()]
        answers: list[Any] = []
        errors: list[ValueError] = []
        for finish in pending:
            try:
                answers.append(finish())
            except ValueError as error:
                errors.append(error)
        if errors:
            raise errors[0]
        return answers

    def _set_other_clocks(self, ahead_s: float) -> None:
        """Give the time of the running brokers to workers, and to the brokers that are down."""
        self.clock.ahead_s = ahead_s
        for node in self._nodes:
            if not node.is_running and node.data_dir.exists():
                write_ahead_s(node.data_dir, ahead_s)

    def _change(self, path: str) -> None:
        """Let the active controller change the topics, and wait until all brokers have done it."""
        if len(self._nodes) == 1:
            self._request_all(path)
            return
        # Brokers that are held would not write the markers.
        self._request_all("/transactions", method="DELETE")
        with self._held() as progress:
            end_s = monotonic_s() + CONTROLLER_TIMEOUT_S
            while not progress["offset"]:
                progress["offset"] = max(answer["offset"] for answer in self._request_all(path))
                if not progress["offset"]:  # A new controller is being elected.
                    if monotonic_s() > end_s:
                        raise TimeoutError("the cluster has no controller: start more brokers")
                    block_for(0.05)

    @contextmanager
    def _held(self, *, replicated: bool = False) -> Generator[dict[str, int]]:
        """Let the brokers handle no requests; the caller sets the offset to wait for at the end."""
        progress = {"offset": 0}
        if len(self._nodes) == 1:  # It does that itself.
            yield progress
            return
        self._test_ports()  # Without them, there is nothing to release.
        try:
            self._request_all("/hold", {"replicated": replicated})
            yield progress
        finally:
            self._request_all("/release", progress)

    def _check_all_run(self, purpose: str) -> None:
        for node in self._nodes:
            if not node.is_running:
                raise ValueError(f"node {node.node_id} is not running: start it to {purpose}")
