"""The SQL statements for events, and for the lease that lets one worker at a time send them.

The lease is a row of the same table, so events need no migration:

    id             -1; with Django, a negative number for each backend
    queue          .relay
    envelope       a random name, which tells this outbox from others in the cluster
    held_until_us  the end of the lease, which changes only by compare-and-set
"""

import os
from collections.abc import Sequence
from typing import Final, NamedTuple
from zlib import crc32

from .database import MYSQL, SQLITE, Database, listed
from .event import EVENTS, ID_END
from .held_back import Lanes
from .store import Entry

LEASE: Final = ".relay"
_IS_LEASED: Final = "id = :lease AND held_until_us = :held_us"


class Row(NamedTuple):
    """An event's row: its id, the hash of its topic and key (`lane`), and the encoded event."""

    key: int
    lane: int
    envelope: bytes


class EventStore:
    """Reads and deletes the events in an outbox table; raises the errors of the database."""

    def __init__(self, database: Database) -> None:
        """Prepare the SQL for an outbox's event rows; nothing connects before the first call."""
        self._database = database
        self._is_event = database.is_ours("queue")
        self._lease_key = -1 - crc32((database.backend or "").encode())

    def first(self, limit: int, without: Sequence[Lanes], only: Lanes | None) -> list[Entry]:
        """Return id and size of the oldest events, except `without`; with `only`, just those.

        One statement sees all transactions that have committed before any that it sees. So no
        event is in the result without the earlier ones of its key.
        """
        tests = [self._is_event]
        for shift in {each.shift for each in without}:
            values = listed(each.value for each in without if each.shift == shift)
            tests.append(f"(held_until_us >> {shift}) NOT IN ({values})")
        if only is not None:
            start, end = only.value << only.shift, (only.value + 1) << only.shift
            tests.append(f"held_until_us >= {start} AND held_until_us < {end}")
        query = f"SELECT id, LENGTH(envelope) FROM $outbox WHERE {' AND '.join(tests)} ORDER BY id"
        found = self._database.execute(f"{query} LIMIT {limit}", queue=EVENTS)
        return [Entry(*row) for row in found.rows]

    def read(self, keys: Sequence[int]) -> list[Row]:
        """Return the event rows, or the lease row, with these ids, in ascending order."""
        query = (
            "SELECT id, held_until_us, envelope FROM $outbox "
            f"WHERE id IN ({listed(keys)}) AND queue LIKE '.%'"  # A job may have reused a key.
        )
        return sorted(Row(*row) for row in self._database.execute(query).rows)

    def delete(self, rows: Sequence[Row], held_us: int) -> int:
        """Delete the rows of sent events, and return their number.

        Nothing is deleted unless the sender's lease still expires at `held_us`, which shows that
        nobody has taken over.
        """
        database = self._database
        lock = "" if database.vendor == SQLITE else "FOR UPDATE"
        # MySQL lets a DELETE read its own table only through a derived table with a limit.
        lease = f"SELECT 1 FROM (SELECT id FROM $outbox WHERE {_IS_LEASED} LIMIT 1 {lock}) AS lease"
        delete = f"DELETE FROM $outbox WHERE EXISTS ({lease})"
        if database.vendor == SQLITE:  # It reuses the key of a row that an operator has deleted.
            ids = ", ".join(f"x'{each.envelope[:ID_END].hex()}'" for each in rows)
            delete += f" AND SUBSTR(envelope, 1, {ID_END}) IN ({ids})"
        keys, values = [each.key for each in rows], {"lease": self._lease_key, "held_us": held_us}
        return database.run(lambda execute: database.change(execute, delete, keys, **values))

    def lease(self) -> tuple[str, int]:
        """Return the outbox's random name, and when the lease on sending events ends, in µs.

        The first call creates the row of the lease.
        """
        if not (found := self.read([self._lease_key])):
            self._insert_lease()
            found = self.read([self._lease_key])
        [(_, held_us, name)] = found
        return bytes(name).hex(), held_us

    def move_lease(self, held_us: int, until_us: int) -> bool:
        """Set the lease's end to `until_us` if it is still `held_us`; return whether it was."""
        update = f"UPDATE $outbox SET held_until_us = :until_us WHERE {_IS_LEASED}"
        values = {"lease": self._lease_key, "held_us": held_us, "until_us": until_us}
        return self._database.execute(update, **values).changed == 1

    def _insert_lease(self) -> None:
        database, name = self._database, os.urandom(16)
        row = {"id": self._lease_key, "queue": LEASE, "envelope": name, "held_until_us": 0}
        is_mysql = database.vendor == MYSQL
        once = "ON DUPLICATE KEY UPDATE id = id" if is_mysql else "ON CONFLICT DO NOTHING"
        database.execute(f"{database.insert(*row)} {once}", **row)
