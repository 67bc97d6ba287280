"""What the relay needs of the table of an outbox.

id             the key of a row. Keys do not commit in order, so there is no cursor
queue          the name of the job's queue
envelope       the job
held_until_us  microseconds since 1970. Until then, only the relay that has set this value sends
               the job. A new row has a time long ago
"""

from collections.abc import Sequence
from typing import Final, NamedTuple, Protocol

TABLE: Final = "minikafka_outbox"

_MISSING: Final = ("42P01", "no such table", "doesn't exist")
_DENIED: Final = ("42501", "readonly database", "command denied")
"""PostgreSQL's SQLSTATE, and the words of SQLite and MySQL."""


class Entry(NamedTuple):
    """A row that may or may not exist."""

    key: int
    size_bytes: int


class Store(Protocol):
    """The rows of one queue. Each thread has its own connection, which commits each statement."""

    table: str
    how_to_create: str
    """The remedy if the table is missing."""

    def free(self, now_us: int, limit: int) -> list[Entry]:
        """Return the rows whose hold has ended, the earliest first."""
        ...

    def hold(self, keys: Sequence[int], now_us: int, until_us: int) -> dict[int, bytes]:
        """Hold those of these rows that are free, and return their envelopes by key."""
        ...

    def extend(self, keys: Sequence[int], held_us: int, until_us: int) -> int:
        """Change the hold of those of these rows that have `held_us`; return their number."""
        ...

    def delete(self, keys: Sequence[int] | None, held_us: int) -> int:
        """Delete those of these rows, or of all, that have `held_us`; return their number."""
        ...

    def release(self) -> None:
        """Give this thread's connection back if it belongs to the application's pool."""
        ...

    def close(self) -> None:
        """Close this thread's connection; the next statement opens another."""
        ...


def remedy_for(error: Exception, table: str, how_to_create: str) -> str | None:
    """Return what to do if the table or a permission is missing; None for any other error."""
    cause = error.__cause__ or error  # Both frameworks wrap the exception of the driver.
    text = getattr(cause, "sqlstate", None) or getattr(cause, "pgcode", None) or str(cause)
    if any(each in text for each in _MISSING):
        return f"the table {table} is missing: {how_to_create}"
    if any(each in text for each in _DENIED):
        return f"grant the database user SELECT, INSERT, UPDATE and DELETE on {table}"
    return None
