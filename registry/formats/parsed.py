"""What every format offers. PURE."""

from collections.abc import Callable, Sequence
from typing import Any, Protocol

type Dependencies = Sequence[tuple[str, str]]
"""The names and texts of the schemas that one schema uses, each after those that it uses itself."""
type Encode = Callable[[Any], bytes]
"""Takes a value of JSON with Decimal in place of float. Its ValueError names the field."""


class Misfit(ValueError):
    """The value at a path, such as `.lines[2].price`, does not fit its type."""

    def __init__(self, path: str, reason: str) -> None:
        super().__init__(f"field {path.removeprefix('.'):.200}: {reason}" if path else reason)
        self.path = path


class Parsed(Protocol):
    """A usable schema. Its class takes the text and its `Dependencies`, and raises ValueError."""

    def check_new(self) -> None:
        """Raise ValueError if the schema breaks a rule from which stored schemas are exempt."""
        ...

    def text(self, *, normalize: bool) -> str:
        """Return the canonical text; with `normalize`, also sort whatever has no order."""
        ...

    def meaning(self, *, normalize: bool) -> str:
        """Return a text that is the same for all spellings of the schema."""
        ...

    def problems(self, writer: Any) -> list[str]:
        """Return why this schema cannot read all data of another one of the same class.

        Each sentence begins with the field that it is about.
        """
        ...

    def decode(self, payload: bytes) -> str:
        """Return as JSON what follows the id in a record; raises ValueError."""
        ...

    def encoder(self, message: str | None = None) -> Encode:
        """Return the inverse of `decode`. Only Protobuf has a choice of `message`."""
        ...
