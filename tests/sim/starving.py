"""Slow nodes: each runs only for a part of the time, as on a busy machine or under a CPU quota."""

import asyncio
from collections.abc import Sequence
from random import Random
from typing import NamedTuple

from .machine import Machine


class Slices(NamedTuple):
    """Each node runs for a share of every period, one after the other or all at once."""

    share: float
    period_s: float
    is_in_turn: bool = True


FIFTH_IN_TURN = Slices(0.2, 1.0)
"""A round trip takes a second, so no controller stays in office."""
SLICES = (FIFTH_IN_TURN, Slices(0.1, 0.1), Slices(0.2, 1.0, is_in_turn=False))


async def starve(machines: Sequence[Machine], slices: Slices, random: Random) -> None:
    """Let the nodes run only in their slices, until this is cancelled."""
    groups = [[each] for each in machines] if slices.is_in_turn else [machines]
    gap_s = slices.period_s * max(1 / len(groups) - slices.share, 0)
    try:
        for machine in machines:
            machine.pause()
        while True:
            for group in groups:
                for machine in group:
                    machine.resume()
                await asyncio.sleep(slices.share * slices.period_s)
                for machine in group:
                    machine.pause()
                await asyncio.sleep(gap_s * random.uniform(0.85, 1.15))
    except asyncio.CancelledError:
        for machine in machines:
            machine.resume()
        raise


async def starve_at_random(machine: Machine, pause_s: float, share: float, random: Random) -> None:
    """Let a node run for a share of each period, at a random place in it, until this is cancelled.

    A pause spans the end of one period and the start of the next, and lasts up to `pause_s`.
    """
    idle_s, left_s = pause_s / 2, 0.0
    try:
        while True:
            before_s = random.uniform(0, idle_s)
            machine.pause()
            await asyncio.sleep(left_s + before_s)
            machine.resume()
            await asyncio.sleep(idle_s * share / (1 - share))
            left_s = idle_s - before_s
    except asyncio.CancelledError:
        machine.resume()
        raise
