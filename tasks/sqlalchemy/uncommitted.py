"""Finds the rows that a test's session has committed only into an outer transaction.

Many suites bind their sessions to a connection whose transaction they roll back after each test.
No relay ever sees such rows, so a test that expects no job would pass whatever the code does.
"""

from typing import Final
from weakref import WeakKeyDictionary

import sqlalchemy as sa
from sqlalchemy import event
from sqlalchemy.orm import Session, SessionTransaction

type _Rows = set[tuple[sa.RootTransaction, str]]
"""The transaction of a connection, and the topic of rows in it."""


class Uncommitted:
    """Follows the rows of one outbox through the transactions of sessions, for the test kit."""

    def __init__(self) -> None:
        """Start without rows."""
        self._in_sessions: Final = WeakKeyDictionary[SessionTransaction, _Rows]()
        self._committed: _Rows = set()

    def note(self, session: object, connection: sa.Connection, topic: str) -> None:
        """Note that a session has inserted a row for this topic."""
        if not isinstance(session, Session) or (outer := connection.get_transaction()) is None:
            return
        if not event.contains(session, "after_commit", self._after_commit):
            event.listen(session, "after_commit", self._after_commit)
        if (current := _current(session)) is not None:
            self._in_sessions.setdefault(current, set()).add((outer, topic))

    def has_rows_for(self, topic: str) -> bool:
        """Return whether a session has committed such rows, and their connection has not."""
        return any(outer.is_active and each == topic for outer, each in self._committed)

    def _after_commit(self, session: Session) -> None:
        if (current := _current(session)) is None:
            return
        rows = self._in_sessions.pop(current, set())
        if current.parent is not None:
            self._in_sessions.setdefault(current.parent, set()).update(rows)
        else:
            self._committed = {each for each in self._committed | rows if each[0].is_active}


def _current(session: Session) -> SessionTransaction | None:
    return session.get_nested_transaction() or session.get_transaction()
