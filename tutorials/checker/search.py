"""Searches for a schedule under which a reader's code breaks a rule, and shrinks it.

Each part of the exercise plays a schedule without failures, its hard cases, and random schedules.
Their seeds are fixed, so the same code gets the same story. The last failure comes first in its
part, so that the story stays while the reader works on it. It also breaks the rules of earlier
parts if the code does, so it must not come before them.
"""

from collections.abc import Iterator
from itertools import combinations
from random import Random
from typing import Final

from ..checks.missing import Missing
from .reader_code import ReaderCode
from .replicas import Replicas
from .story import Step, Story
from .voters import Voters
from .world import NAMES, SETTLE, Move, Schedule, World

WORLDS: Final[dict[int, type[World]]] = {9: Voters, 10: Replicas}
MOVES: Final = 30
"""The random choices in a schedule."""
CANDIDATES: Final = 4
"""The shortest story of this many failures is told, if the part has as many."""
MORE_SCHEDULES: Final = 200
"""The longest search for further failures."""
REPORT_EVERY: Final = 25

type Event = float | str | Story
"""The share of the search that is done, the claim of a part that holds, or the failure."""


def search(chapter: int, source: str | bytes, last_failure: str = "") -> Iterator[Event]:
    """Check a reader's file. `last_failure` is the `schedule` of an earlier story."""
    try:
        code = ReaderCode(source)
        code.start()
        yield from Search(WORLDS[chapter], code).run(last_failure)
    except Missing as missing:
        yield Story(missing.problem, missing.hint)


class Search:
    """The search in one file."""

    def __init__(self, world: type[World], code: ReaderCode) -> None:
        self._world = world
        self._code = code

    def run(self, last_failure: str) -> Iterator[Event]:
        """Yield the events; a story is the last one."""
        last = self._parse(last_failure)
        done, total = 0, sum(each.schedules for each in self._world.PARTS)
        for number, part in enumerate(self._world.PARTS, 1):
            if last and last.part == number and self._play(last):
                yield self._story(last)
                return
            stories: list[Story] = []
            since_first = 0
            for index, failed in enumerate(self._attempts(number)):
                if failed or index % REPORT_EVERY == 0:
                    yield (done + min(index, part.schedules)) / total
                if failed:
                    stories.append(self._story(failed))
                since_first += bool(stories)
                if len(stories) == CANDIDATES or since_first > MORE_SCHEDULES:
                    break
            if stories:
                yield min(stories, key=_effort_to_read)
                return
            done += part.schedules
            yield part.claim

    def _parse(self, text: str) -> Schedule | None:
        """Return a stored schedule, unless it is damaged or from another exercise."""
        try:
            part, size, moves = schedule = Schedule.parse(text)
        except ValueError, TypeError:
            return None
        if not 1 <= part <= len(self._world.PARTS) or size not in self._world.SIZES:
            return None
        if text in self._world.HARD_CASES:
            return schedule
        kinds, names = self._world.PARTS[part - 1].weights, [*NAMES[:size]]
        for kind, node, other, _ in {*moves} - {SETTLE}:
            needs_other = kind in ("ask", "fetch", "propose")
            if kind not in kinds or node not in names or node == other:
                return None
            if needs_other and other not in names:
                return None
        return schedule

    def _attempts(self, part: int) -> Iterator[Schedule | None]:
        """Play the schedules of a part; yield each one that fails, and None for the others."""
        calm = Schedule(part, self._world.SIZES[0], [SETTLE])
        for each in (calm, *map(Schedule.parse, self._world.HARD_CASES)):
            if each.part == part:
                yield each if self._play(each) else None
        for seed in range(self._world.PARTS[part - 1].schedules):
            yield self._play_random(part, Random(seed))

    def _play_random(self, part: int, chance: Random) -> Schedule | None:
        size, weights = chance.choice(self._world.SIZES), self._world.PARTS[part - 1].weights
        world = self._world(self._code, part, size)
        chosen = [chance.choice(each) for each in weights.values()]
        moves: list[Move] = []
        try:
            for kind in chance.choices([*weights], chosen, k=MOVES):
                for move in world.random_moves(kind, chance):
                    moves.append(move)
                    if not world.play(move):
                        moves.pop()
            moves.append(SETTLE)
            world.play(SETTLE)
        except Missing:
            return Schedule(part, size, moves)
        return None

    def _play(self, schedule: Schedule, steps: list[Step] | None = None) -> Missing | None:
        """Return how a schedule fails. `steps` gets the state at the start, and then each step."""
        world = self._world(self._code, schedule.part, schedule.size)
        if steps is not None:
            self._code.printed.clear()
            steps.append(Step("At the start:", world.picture()))
            world.steps = steps
        try:
            for move in schedule.moves:
                world.play(move)
        except Missing as missing:
            missing.hint = f"{missing.hint} {world.remark()}".strip()
            return missing
        return None

    def _story(self, schedule: Schedule) -> Story:
        while smaller := next(filter(self._play, _smaller(schedule)), None):
            schedule = smaller
        steps: list[Step] = []
        if (missing := self._play(schedule, steps)) is None:
            raise Missing(
                "Your code fails, but not when the same events happen again.",
                "Its decisions must depend only on its arguments, and not on a clock or a file.",
            )
        title = f"Part {schedule.part} fails."
        legend = self._world.LEGEND if any(n.log for s in steps for n in s.nodes) else ""
        return Story(missing.problem, missing.hint, title, legend, steps, str(schedule))


def _smaller(schedule: Schedule) -> Iterator[Schedule]:
    """Yield the schedule without a run of moves, without a network fault, and without two moves."""
    moves = [*schedule.moves]
    for width in (16, 8, 4, 2, 1):
        for at in range(0, len(moves) - width + 1, max(1, width // 2)):
            yield schedule._replace(moves=moves[:at] + moves[at + width :])
    for at, move in enumerate(moves):
        if move.fate:
            yield schedule._replace(moves=[*moves[:at], move._replace(fate=""), *moves[at + 1 :]])
    for pair in combinations(range(len(moves)), 2):
        yield schedule._replace(moves=[each for at, each in enumerate(moves) if at not in pair])


def _effort_to_read(story: Story) -> int:
    """Prefer few steps and few nodes, and a lost record to a lack of progress."""
    return len(story.steps) + 2 * len(story.steps[0].nodes) + 3 * (SETTLE.kind in story.schedule)
