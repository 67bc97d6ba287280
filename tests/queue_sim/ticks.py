"""Decides which ticks of the schedule must become jobs.

After an outage, workers send only the latest tick. So a tick is owed only if the cluster is healthy
and one and the same worker is working from just before it until SEND_S after it, whatever the other
workers do. `history` checks that such a tick runs, and that no tick at all is sent twice.
"""

import asyncio
import math

from .history import TICK_EVERY_S
from .world import QueueWorld

BEFORE_S = 0.5
SEND_S = 2.0
CHECK_EVERY_S = 0.1


async def expect_ticks(world: QueueWorld, end_s: float) -> None:
    """Watch the ticks from now until `end_s`."""
    first_s = math.ceil((world.loop.now_s + BEFORE_S) / TICK_EVERY_S) * TICK_EVERY_S
    ticks_s = range(first_s, int(end_s), TICK_EVERY_S)
    await asyncio.gather(*(_expect(world, each) for each in ticks_s))


async def _expect(world: QueueWorld, tick_s: int) -> None:
    await asyncio.sleep(tick_s - BEFORE_S - world.loop.now_s)
    steady = world.workers
    while world.loop.now_s < tick_s + SEND_S:
        steady = [each for each in steady if each.is_working]
        await asyncio.sleep(CHECK_EVERY_S)
    if steady and world.calm_from_s < tick_s - BEFORE_S:
        world.tick(tick_s).is_acknowledged = True
