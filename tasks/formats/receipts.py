"""The receipt of a finished job. A record has many receipts, one in each line. PURE.

    done 1 1896092363862 12.5 {"version":1,"id":"4f1c2a","task":"welcome","args":[7]}

These are the outcome, the attempt, the end in ms since 1970, the duration in ms, and the envelope.
A record for each receipt would cost a worker more than a short job does.
"""

import re
from typing import Final, NamedTuple, get_args

from ...protocol.envelope import JobOutcome

OUTCOMES: Final[tuple[JobOutcome, ...]] = get_args(JobOutcome)

_HEAD: Final = re.compile(rb"(done|cancelled) (\d{1,10}) (\d{1,14}) (\d{1,14}\.\d) ")


class Receipt(NamedTuple):
    """The note of how a job has ended, which a queue with `keep_done` stores for searches."""

    outcome: JobOutcome
    attempt: int
    time_ms: int
    duration_ms: float
    envelope: bytes


def receipt_line(
    outcome: JobOutcome, attempt: int, time_ms: int, duration_ms: float, envelope: bytes
) -> bytes:
    """Return the line, with its newline, that records how a job has ended.

    Line breaks in `envelope`, the job's JSON, become spaces, which does not change its meaning.
    """
    job = envelope.replace(b"\n", b" ")
    return b"%b %d %d %.1f %b\n" % (outcome.encode(), attempt, time_ms, duration_ms, job)


def envelope_in(line: bytes) -> bytes:
    """Return the job's JSON from a line that records a finished job, without checking the rest."""
    return line[line.find(b"{") :]


def parse_receipt(line: bytes) -> Receipt | None:
    """Parse a line that records how a job has ended; return None for any other text."""
    if (head := _HEAD.match(line)) is None:
        return None
    outcome = "done" if head[1] == b"done" else "cancelled"
    return Receipt(outcome, int(head[2]), int(head[3]), float(head[4]), line[head.end() :])
