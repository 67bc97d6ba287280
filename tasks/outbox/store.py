"""The statements with which a relay takes the jobs of one queue out of the table."""

from collections.abc import Sequence
from typing import NamedTuple

from .database import POSTGRESQL, TESTED, Database, Execute, listed


class Entry(NamedTuple):
    """The id and size of an outbox row, which may have been rolled back or deleted since."""

    key: int
    size_bytes: int


class Store:
    """The SQL for one queue's outbox rows; each method is a transaction, and may raise.

    A sender reserves, or holds, a row by setting its `held_until_us` to a time in the future.
    """

    def __init__(self, database: Database, queue: str) -> None:
        """Prepare the SQL for a queue's outbox rows; nothing connects before the first call."""
        self._database = database
        self._queue = queue
        self._is_ours = database.is_ours("queue")

    def free(self, now_us: int, limit: int) -> list[Entry]:
        """Return up to `limit` rows that no sender has reserved at `now_us`, the earliest first."""
        return self._entries("held_until_us <= :us", now_us, limit)

    def held(self, held_us: int, limit: int) -> list[Entry]:
        """Return up to `limit` outbox rows whose reservation ends exactly at `held_us`."""
        return self._entries("held_until_us = :us", held_us, limit)

    def hold(self, keys: Sequence[int], now_us: int, until_us: int) -> dict[int, bytes]:
        """Reserve these rows until `until_us`, except those that another sender has reserved.

        Returns the job's JSON for each row that it got, by row id.
        """
        values = {"queue": self._queue, "now_us": now_us, "until_us": until_us}
        is_named, is_free = f"id IN ({listed(keys)})", "held_until_us <= :now_us"
        hold = f"UPDATE $outbox SET held_until_us = :until_us WHERE {self._is_ours} AND {is_free}"
        read = f"SELECT id, envelope FROM $outbox WHERE {is_named} AND held_until_us = :until_us"

        def hold_and_read(execute: Execute) -> list[tuple[int, bytes]]:
            if self._database.vendor == POSTGRESQL:
                return execute(f"{hold} AND {is_named} RETURNING id, envelope", **values).rows
            count = self._database.change(execute, hold, keys, **values)
            return execute(read, **values).rows if count else []

        return dict(self._database.run(hold_and_read))

    def extend(self, keys: Sequence[int], held_us: int, until_us: int) -> int:
        """Extend the rows' reservation to `until_us`, if it ends at `held_us`; return how many."""
        update = "UPDATE $outbox SET held_until_us = :until_us"
        return self._change(update, keys, held_us=held_us, until_us=until_us)

    def delete(self, keys: Sequence[int], held_us: int) -> int:
        """Delete those of the rows that are still reserved until `held_us`; return how many."""
        return self._change("DELETE FROM $outbox", keys, held_us=held_us)

    def _change(self, start: str, keys: Sequence[int], **values: int) -> int:
        statement, database = f"{start} WHERE held_until_us = :held_us", self._database
        return database.run(lambda execute: database.change(execute, statement, keys, **values))

    def _entries(self, condition: str, us: int, limit: int) -> list[Entry]:
        vendor = self._database.vendor
        length = "DATALENGTH" if vendor in ("mssql", "microsoft") else "LENGTH"
        first = "LIMIT {}" if vendor in TESTED else "OFFSET 0 ROWS FETCH FIRST {} ROWS ONLY"
        query = (
            f"SELECT id, {length}(envelope) FROM $outbox WHERE {self._is_ours} AND {condition} "
            f"ORDER BY held_until_us {first.format(limit)}"
        )
        return [Entry(*row) for row in self._database.execute(query, queue=self._queue, us=us).rows]
