"""One direction between two hosts, with its delay. Data waits while the link is cut."""

import asyncio
from collections.abc import Callable
from random import Random
from typing import Any

from .process import NETWORK_CONTEXT, Process
from .trace import Trace

RETRANSMIT_S = 0.5
"""Maximum time until the waiting data of a restored link is sent again."""
MIN_RTO_S, SYN_RTO_S = 0.2, 1.0
"""The time until Linux sends a lost segment again: after a round trip, and for a new connection."""
SEGMENT_BYTES = 4096
"""On a link with a limited speed, the connections take turns after so many bytes."""


class Medium:
    """What all links and pipes share; `delay_s`, `jitter_s` and `split` apply to new links."""

    def __init__(
        self, loop: asyncio.AbstractEventLoop, trace: Trace, random: Random | None
    ) -> None:
        self.loop = loop
        self.trace = trace
        self.random = random or Random(0)
        self.delay_s = self.jitter_s = self.split = 0.0
        self.without_power: set[str] = set()

    def soon(
        self, process: Process | None, function: Callable[..., object], *arguments: Any
    ) -> None:
        """Call a function as part of a process, or of the network if it is None."""
        context = NETWORK_CONTEXT if process is None else process.context
        self.loop.call_soon(function, *arguments, context=context)


class Link:
    """One direction of the network between two hosts."""

    def __init__(self, medium: Medium, source: str, target: str) -> None:
        self.name = f"{source}>{target}"
        self.delay_s = medium.delay_s
        """Minimum delay of a segment; a random time of up to `jitter_s` is added."""
        self.jitter_s = medium.jitter_s
        self.split = medium.split
        """The probability that a segment arrives in two parts."""
        self.loss = 0.0
        """The probability that a segment is lost, and has to be sent again."""
        self.bytes_per_s: float | None = None
        self._busy_until_s = 0.0
        self.is_cut = False
        self.held: dict[Callable[[float], None], None] = {}
        """`Pipe.go_on` of the pipes with data that waits for the link."""
        self._medium = medium
        self._target = target
        self._waiting: list[asyncio.Future[None]] = []

    @property
    def is_open(self) -> bool:
        """Whether the link transmits data."""
        return not self.is_cut and self._target not in self._medium.without_power

    def draw_delay_s(self, rto_s: float | None = None) -> float:
        """Return the delay of the next segment, including its retransmissions."""
        random = self._medium.random
        delay_s = self.delay_s + (self.jitter_s * random.random() ** 3 if self.jitter_s else 0.0)
        rto_s = rto_s or MIN_RTO_S + 2 * self.delay_s
        while self.loss and random.random() < self.loss:
            delay_s, rto_s = delay_s + rto_s, 2 * rto_s
        return delay_s

    def next_turn_s(self) -> float:
        """Occupy the link with one segment, and return when it is free again."""
        start_s = max(self._busy_until_s, self._medium.loop.time())
        self._busy_until_s = start_s + SEGMENT_BYTES / self.bytes_per_s
        return self._busy_until_s

    async def passage(self, rto_s: float | None = SYN_RTO_S) -> None:
        """Wait until a packet has passed the link, with retransmissions."""
        while True:
            while not self.is_open:
                self._waiting.append(asyncio.get_running_loop().create_future())
                await self._waiting[-1]
                await asyncio.sleep(self._medium.random.random() * RETRANSMIT_S)
            await asyncio.sleep(self.draw_delay_s(rto_s))
            if self.is_open:
                return

    def opened(self) -> None:
        """Send the waiting data, if the link is open again."""
        if self.is_open:
            waiting, self._waiting = self._waiting, []
            for each in waiting:
                if not each.done():
                    each.set_result(None)
            held, self.held = self.held, {}
            for go_on in held:
                go_on(self._medium.random.random() * RETRANSMIT_S)
