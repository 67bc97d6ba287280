"""The recent events of this node: its latest log lines, for `minikafka events` and the web UI.

    log.info("…") ──> RecentEvents, a logging handler ──> ReadNodeEvents on the control port
                 └──> stderr

A log line is a sentence with the cause and the values, and its record knows the source file and the
line number, so an event needs no text of its own. If another function has made the decision, the
line names it: `log.info("…", extra={DECIDED_BY: function})`.

Decisions that a busy node makes many times a minute have the level "debug". They are recorded only
while a reader asks for them, and never push out the others: each kind has its own buffer.
"""

import asyncio
import logging
from collections import deque
from heapq import merge
from os.path import dirname, sep
from typing import Final

from ...protocol.control import MAX_ELEMENTS, MAX_EVENT_BYTES, NodeEvent, NodeEvents

MAX_EVENTS: Final = 2000
"""Number of events in each buffer; older ones are dropped."""
MAX_TEXT_CHARACTERS: Final = 2000
DETAILS_S: Final = 5.0
"""Time for which events of level "debug" are recorded after a request for them."""
ROOT_LOGGER: Final = "minikafka"
DECIDED_BY: Final = "decided_by"
"""The attribute of a log record with the function that made the decision."""
_PACKAGE: Final = dirname(dirname(dirname(__file__))) + sep


class RecentEvents(logging.Handler):
    """Keeps the latest log lines of this process, which runs the node `node_id`."""

    def __init__(self, node_id: int, now_ms: int) -> None:
        """`now_ms` is wall clock time; the first sequence number is derived from it."""
        super().__init__()
        self._node_id = node_id
        # A restarted node continues with higher numbers, because no node writes an event per µs.
        self._next_sequence = now_ms * 1000
        self._events: deque[NodeEvent] = deque(maxlen=MAX_EVENTS)
        self._details: deque[NodeEvent] = deque(maxlen=MAX_EVENTS)
        self._logger = logging.getLogger(ROOT_LOGGER)
        self._usual_level = logging.NOTSET
        self._timer: asyncio.TimerHandle | None = None

    def install(self) -> None:
        """Record all log lines from now on, also those of level "info" that stderr does not get."""
        self._usual_level = min(self._logger.getEffectiveLevel(), logging.INFO)
        self._logger.setLevel(self._usual_level)
        self._logger.addHandler(self)

    def emit(self, record: logging.LogRecord) -> None:
        """Keep a log line as an event."""
        try:
            text = record.getMessage()
        except TypeError, ValueError:
            self.handleError(record)
            return
        if record.exc_info and record.exc_info[1] is not None:
            text = f"{text}: {record.exc_info[1]!r}"
        if len(text) > MAX_TEXT_CHARACTERS:
            text = text[: MAX_TEXT_CHARACTERS - 4].rsplit(" ", 1)[0] + " ..."
        file, line = record.pathname, record.lineno
        if (function := getattr(record, DECIDED_BY, None)) is not None:
            file, line = function.__code__.co_filename, function.__code__.co_firstlineno
        event = NodeEvent(
            node_id=self._node_id,
            sequence=self._next_sequence,
            timestamp_ms=int(record.created * 1000),
            level=record.levelname.lower(),
            area=record.name.removeprefix(f"{ROOT_LOGGER}."),
            text=text,
            file=file.removeprefix(_PACKAGE).replace(sep, "/"),
            line=line,
        )
        self._next_sequence += 1
        (self._details if record.levelno < logging.INFO else self._events).append(event)

    def read(self, from_sequence: int, *, is_detailed: bool) -> NodeEvents:
        """Return the events from a sequence number on, as many as fit into one response.

        `is_detailed` includes events of level "debug", and records them for DETAILS_S.
        """
        if is_detailed:
            self._record_details()
        if from_sequence > self._next_sequence:  # The clock was set back before a restart.
            from_sequence = 0
        found: list[NodeEvent] = []
        size_bytes = 0
        buffers = (self._events, self._details) if is_detailed else (self._events,)
        self.acquire()  # Threads that flush files also write log lines.
        try:
            kept = [
                [each for each in buffer if each.sequence >= from_sequence] for buffer in buffers
            ]
            next_sequence = self._next_sequence
        finally:
            self.release()
        for event in merge(*kept, key=lambda each: each.sequence):
            size_bytes += len(event.text.encode())
            if len(found) == MAX_ELEMENTS or size_bytes > MAX_EVENT_BYTES:
                next_sequence = event.sequence
                break
            found.append(event)
        return NodeEvents(next_sequence, tuple(found))

    def _record_details(self) -> None:
        if self._timer is None:
            self._logger.setLevel(logging.DEBUG)
        else:
            self._timer.cancel()
        self._timer = asyncio.get_running_loop().call_later(DETAILS_S, self._end_details)

    def _end_details(self) -> None:
        self._timer = None
        self._logger.setLevel(self._usual_level)
