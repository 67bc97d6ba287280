"""The cells of the matrix, and their results."""

import re
from enum import StrEnum
from typing import NamedTuple

from .calls import CALLS, Call


class Victim(StrEnum):
    """The role of the failed node. It is also a follower of all partitions that it doesn't lead."""

    FOLLOWER = "follower"
    LEADER = "leader"
    """Of the cell's partition."""
    COORDINATOR = "coordinator"
    """Of the cell's transaction, or of its group; for a share group, also of its state."""
    CONTROLLER = "controller"


class Outcome(StrEnum):
    """How a call ended."""

    RIGHT = "right"
    ERROR = "error"
    HANG = "HANG"
    CRASH = "CRASH"
    WRONG = "WRONG"


class Cell(NamedTuple):
    """A call of a client during a fault."""

    fault: str
    victim: Victim
    client: str
    call: Call

    def __str__(self) -> str:
        return f"{self.fault} {self.victim} {self.client} {self.call.name}"


class Result(NamedTuple):
    """What became of a cell, and how long its client took after the start of the fault."""

    outcome: Outcome
    after_s: float
    detail: str = ""


def cells_of(fault: str, victims: list[Victim], pattern: str = "") -> list[Cell]:
    """Return the cells of a round whose descriptions contain a regular expression."""
    cells = (
        Cell(fault, victim, client, call)
        for call in CALLS
        for client in call.clients
        for victim in victims
    )
    return [each for each in cells if re.search(pattern, str(each))]
