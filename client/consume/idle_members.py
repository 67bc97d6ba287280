"""Warns a new consumer of an earlier one in the same process and group that no longer reads.

This happens when a notebook's cell with `start` is run again. The earlier consumer still sends
heartbeats, but gives up its partitions only when the program asks it for records. So the new one
may get nothing until the earlier one's `max_poll_interval_ms` has passed.

The consumers may run in different threads, so they only read each other's state.
"""

import asyncio
import logging
import os
import weakref
from collections.abc import Callable
from typing import Final

from ..group.classic_member import ClassicMember
from ..group.consumer_member import ConsumerMember
from ..network.network import Network

log = logging.getLogger(__name__)

IDLE_S: Final = 5.0
"""How long an earlier consumer may go without a read before the new one warns."""

_members: Final[set[weakref.ref[LocalMember]]] = set()
"""Not a WeakSet, which cannot be copied while another thread adds to it."""


class LocalMember:
    """A member of a consumer group in this process, which watches those that joined before it."""

    def __init__(
        self,
        network: Network,
        member: ClassicMember | ConsumerMember,
        positions: Callable[[], object],
    ) -> None:
        """`positions` returns a value that changes with each record that the program takes."""
        self._loop = network.loop
        self._member = member
        self._positions = positions
        self._group = os.getpid(), network.metadata.cluster_id, member.settings.group_id
        self._poll_count = 0
        self._timers: list[asyncio.TimerHandle] = []
        others = filter(None, (each() for each in _members.copy()))
        self._earlier = [
            each for each in others if each._group == self._group and each._loop.is_running()
        ]
        _members.add(weakref.ref(self, _members.discard))
        # A member that has never read does not delay the rebalance. It matters once this one reads.
        self._watch([each for each in self._earlier if each._member.owned])

    def note_poll(self) -> None:
        """Note that the program asks this consumer for records."""
        self._poll_count += 1
        if self._earlier:
            self._watch(self._earlier)
            self._earlier = []

    def close(self) -> None:
        """Stop watching, and being watched."""
        _members.discard(weakref.ref(self))
        self._stop_watching()

    def _watch(self, others: list[LocalMember]) -> None:
        for other in others:
            if not other._member.is_polling:
                timer = self._loop.call_later(IDLE_S, self._warn_if_idle, other, other._activity())
                self._timers.append(timer)

    def _stop_watching(self) -> None:
        for timer in self._timers:
            timer.cancel()
        self._timers, self._earlier = [], []

    def _activity(self) -> object:
        return self._poll_count, self._positions()

    def _warn_if_idle(self, other: LocalMember, activity: object) -> None:
        member = other._member
        if weakref.ref(other) in _members and member.is_member and other._activity() == activity:
            self._stop_watching()
            log.warning(
                "group %r has an earlier consumer in this process (member %s) that is open but "
                "not reading, and can keep partitions from the new one for up to %.0f s: read "
                "from it or call its close(); if a notebook cell with start() was run again, "
                "restart the kernel, and use a `with` block instead",
                member.settings.group_id,
                member.member_id,
                member.settings.max_poll_interval_ms / 1000,
            )
