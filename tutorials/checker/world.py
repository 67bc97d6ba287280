"""What the simulations of both chapters share.

A *move* is something that may happen, such as "fetch B A lost", and a *schedule* is a list of
moves. A move that is impossible at its time does nothing, so a schedule stays valid when moves are
left out. Each move that does something is a *step* of the story.
"""

import random
from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from string import ascii_lowercase
from typing import ClassVar, Final, NamedTuple

from .given import Record
from .reader_code import ReaderCode
from .story import Node, Step

NAMES: Final = "ABCDE"


class Move(NamedTuple):
    """`kind` is the method of the world that plays it, and `fate` what the network does."""

    kind: str
    node: str = "A"
    other: str = ""
    fate: str = ""


SETTLE: Final = Move("settle")
"""The failures end, and the nodes have to make progress."""


class Schedule(NamedTuple):
    """Moves for `size` nodes, under the rules of the parts up to `part`."""

    part: int
    size: int
    moves: Sequence[Move]

    @staticmethod
    def parse(text: str) -> Schedule:
        """Read a text such as "1, 3, time_out A, ask A B"; raises ValueError and TypeError."""
        part, size, *moves = text.split(",")
        return Schedule(int(part), int(size), [Move(*each.split()) for each in moves])

    def __str__(self) -> str:
        moves = (" ".join(each).strip() for each in self.moves)
        return ", ".join([str(self.part), str(self.size), *moves])


class Part(NamedTuple):
    """A part of an exercise: what it proves, and with how many random schedules."""

    claim: str
    schedules: int
    weights: Mapping[str, Sequence[float]]
    """How often each kind of move happens. A schedule picks one weight for each kind: rare failures
    show up sooner if some schedules have many moves of a kind, and others none (swarm testing)."""


class World(ABC):
    """Nodes that run a reader's code. A move that breaks a rule raises Missing."""

    PARTS: ClassVar[Sequence[Part]]
    SIZES: ClassVar[Sequence[int]]
    HARD_CASES: ClassVar[Sequence[str]]
    """Schedules that a random search rarely finds."""
    LEGEND: ClassVar[str]

    def __init__(self, code: ReaderCode, part: int, size: int) -> None:
        random.seed(0)  # A reader may choose a leader at random, and the story must repeat that.
        self.code = code
        self.part = part
        self.names = NAMES[:size]
        self.steps: list[Step] | None = None
        """Set it to a list to get the story."""
        self._sentences: list[str] = []
        self._arrow: Sequence[str] = ()
        self._written = 0

    def play(self, move: Move) -> bool:
        """Play a move, test the rules, and return whether the move was possible."""
        if move == SETTLE:
            for each in self.settle():
                self.play(each)
            return True
        self._sentences, self._arrow = [], ()
        try:
            getattr(self, move.kind)(move)
            if self._sentences:
                self.check_rules()
        finally:
            if self.steps is not None and self._sentences:
                text, printed = " ".join(self._sentences), self.code.printed
                self.steps.append(Step(text, self.picture(), self._arrow, [*printed]))
                printed.clear()
        return bool(self._sentences)

    def tell(self, sentence: str, *arrow: str) -> None:
        """Set the sentence of this step, and the sender and the receiver of its message."""
        self._sentences[:1], self._arrow = [sentence], arrow

    def add(self, sentence: str) -> None:
        """Add a consequence to this step."""
        self._sentences.append(sentence)

    def hold_back(self, sentence: str) -> None:
        """Add why the response of this step does not arrive. The arrow then shows the request."""
        self.add(sentence)
        self._arrow = self._arrow[::-1]

    def remark(self) -> str:
        """Return what the story has shown about the reader's code, to add to the hint."""
        return ""

    def new_record(self, epoch: int) -> Record:
        """Return a record that is different from all earlier ones."""
        rounds, letter = divmod(self._written, len(ascii_lowercase))
        self._written += 1
        return Record(epoch, ascii_lowercase[letter] * (rounds + 1))

    @abstractmethod
    def random_moves(self, kind: str, chance: random.Random) -> list[Move]:
        """Return a move of this kind, preferably a possible one, and any that usually follow it."""

    @abstractmethod
    def check_rules(self) -> None:
        """Raise Missing if an invariant does not hold."""

    @abstractmethod
    def settle(self) -> Iterator[Move]:
        """Yield moves without failures; raises Missing if they bring no progress."""

    @abstractmethod
    def picture(self) -> list[Node]:
        """Return the state of each node."""


def listed(things: Sequence[object]) -> str:
    """Return names or records as a part of a sentence."""
    return ", ".join(map(str, things))
