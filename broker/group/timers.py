"""The timer of a group of any kind, and the monotonic time by which its members time out."""

import asyncio
from collections.abc import Callable

from .shard import GroupShard, GroupState

MAX_LATE_MS = 100
"""A timer that runs later than this shows that the process was paused."""
CATCH_UP_S = 0.2
"""Time after a pause in which members can still show that they are alive."""
MIN_SLEEP_MS = 5000
"""A timer that runs later than this shows that the machine was asleep, probably with the members.

On macOS, the clock of uvloop includes the time asleep.
"""


class GroupTimers:
    """Runs one timer for each group.

    `wake_up_s` replaces CATCH_UP_S after a sleep: the time in which members send a heartbeat.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, wake_up_s: float) -> None:
        self._loop = loop
        self._wake_up_s = wake_up_s

    def now_ms(self) -> int:
        """Return the current monotonic time."""
        return int(self._loop.time() * 1000)

    def schedule(
        self,
        shard: GroupShard,
        state: GroupState,
        deadline_ms: int | None,
        tick: Callable[[int], None],
    ) -> None:
        """Call `tick` with the time at a deadline, unless the group has an earlier timer.

        So every `tick` must schedule the next one. This also keeps `GroupShard.active` up to date.
        """
        group = state.group
        if shard.groups.get(group.group_id) is not state:  # It is deleted, or no longer led here.
            return
        if deadline_ms is None and state.timer is None and group.is_empty:
            shard.active.pop(group.group_id, None)
        else:
            shard.active[group.group_id] = state
        if deadline_ms is None:
            return
        if state.timer is not None:
            if state.timer_ms <= deadline_ms:
                return
            state.timer.cancel()
        state.timer = self._loop.call_at(deadline_ms / 1000, self._run, state, tick)
        state.timer_ms = deadline_ms

    def _run(
        self, state: GroupState, tick: Callable[[int], None], is_postponed: bool = False
    ) -> None:
        late_ms = self.now_ms() - state.timer_ms
        if not is_postponed and late_ms > MAX_LATE_MS:
            # This process was paused. First read the heartbeats that have arrived meanwhile.
            delay_s = self._wake_up_s if late_ms > MIN_SLEEP_MS else CATCH_UP_S
            state.timer = self._loop.call_later(delay_s, self._run, state, tick, True)
            return
        state.timer = None
        # After rounding, the clock may be just short of the deadline that has triggered this call.
        tick(max(self.now_ms(), state.timer_ms))
