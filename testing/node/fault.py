"""What all faults have in common: their options, and a record of when they fired."""

import time
from collections import deque
from collections.abc import Collection
from dataclasses import dataclass, field, fields
from typing import Any, ClassVar, Final

from ..json_server import BadInput
from .node import TestedNode

MAX_TIMES: Final = 1000


@dataclass(kw_only=True, eq=False)
class Fault:
    """A fault that a test has requested. The fields of a subclass are the options of the fault."""

    name: ClassVar[str]
    is_exclusive: ClassVar[bool] = True
    """Whether a node can have only one such fault at a time."""
    fired: int = field(default=0, init=False)
    """How often the fault had an effect."""
    fired_by_fixture: int = field(default=0, init=False)
    """How many of these times it hit a request of the test kit's own client."""
    fired_at_ms: deque[int] = field(default_factory=lambda: deque(maxlen=MAX_TIMES), init=False)
    """When it had an effect: the latest times, in milliseconds since 1970."""

    def start(self, node: TestedNode) -> None:
        """Let the fault begin."""

    def end(self, node: TestedNode) -> None:
        """Let everything work again; called once."""

    def fire(self) -> None:
        """Note that the fault has an effect now."""
        self.fired += 1
        self.fired_at_ms.append(time.time_ns() // 1_000_000)

    def describe(self) -> dict[str, Any]:
        """Return the fault as JSON."""
        options = {each.name: getattr(self, each.name) for each in fields(self) if each.init}
        counts = {"fired": self.fired, "fired_by_fixture": self.fired_by_fixture}
        return {"fault": self.name, **options, **counts, "fired_at_ms": list(self.fired_at_ms)}


def check_known(kind: str, name: object, known: Collection[str]) -> None:
    """Raise BadInput unless `name` is one of the known ones."""
    if name not in list(known):  # It may be of any JSON type, also unhashable.
        raise BadInput(f"unknown {kind}: {name!r}; known: {', '.join(known) or 'none'}")


def check_integer(name: str, value: object, minimum: int) -> None:
    """Raise BadInput unless the value of the option is an integer of at least `minimum`."""
    if type(value) is not int or value < minimum:
        raise BadInput(f"{name} must be an integer of at least {minimum}, not {value!r}")
