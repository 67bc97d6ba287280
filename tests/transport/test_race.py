"""Overlapping attempts, in simulated time."""

import asyncio

import pytest

from minikafka.transport.race import first_success

from ..sim.loop import run_simulated

FIRST, SECOND, FINAL = OSError(), OSError(), ValueError()


@pytest.mark.parametrize(
    ("attempts", "outcome", "after_s", "discarded"),
    [
        ([(0, "a"), (0, "b")], "a", 0, []),
        ([(60, "a"), (60, "b"), (0, "c")], "c", 2, []),
        ([(3, "a"), (0, FIRST)], "a", 3, []),
        ([(0, FIRST), (0, "b")], "b", 0, []),
        ([(0, FIRST), (5, SECOND)], SECOND, 5, []),
        ([(0, FINAL), (0, "b")], FINAL, 0, []),
        ([(3, "a"), (3, "b")], "a", 3, ["b"]),
    ],
)
def test_the_first_success_wins(attempts, outcome, after_s, discarded):
    """Each attempt has the time at which it ends, and its result or error."""

    async def main():
        loop, late = asyncio.get_running_loop(), []

        async def attempt(choice):
            ended = asyncio.Event()
            loop.call_at(choice[0], ended.set)
            await ended.wait()
            if isinstance(choice[1], Exception):
                raise choice[1]
            return choice[1]

        race = first_success(attempt, attempts, 1, lambda error: error is FINAL, late.append)
        assert await asyncio.gather(race, return_exceptions=True) == [outcome]
        assert round(loop.time()) == after_s
        await asyncio.sleep(100)
        assert late == discarded

    run_simulated(main())
