"""The rule that decides where a consumer starts in a partition. PURE."""

from typing import NamedTuple

from ...protocol.api.list_offsets import EARLIEST_TIMESTAMP as EARLIEST
from ...protocol.api.list_offsets import LATEST_TIMESTAMP as LATEST
from ..record import OffsetAndMetadata


class Facts(NamedTuple):
    """What is known about a partition without a position; times are as in ListOffsets."""

    reset_to: int | None
    """The time that auto_offset_reset stands for; None for "none"."""
    committed: OffsetAndMetadata | None = None
    worker_start: OffsetAndMetadata | None = None
    seek_time: int | None = None
    noted_end: OffsetAndMetadata | int | None = None
    """See `first_assignment`. It is EARLIEST if the topic was created again since."""
    new_since: int | None = None
    """See `unread`: EARLIEST, or the time until which the topic was missing or hidden."""
    is_recreated: bool = False
    is_added_without_group: bool = False


def choose_start(facts: Facts) -> OffsetAndMetadata | int | None:
    """Return an offset, a time to look up, or None if the program has to seek.

    The first row that applies decides. Programs rely on each of them, so the table is frozen:

    | row       | if | the consumer starts at |
    |-----------|---|---|
    | committed | the group has committed an offset | that offset |
    | worker    | a `Worker` regains a partition that has no commit yet | its earlier start offset |
    | beginning | you call `seek_to_beginning()` before the first read | the oldest record |
    | end       | you call `seek_to_end()` before the first read | the end as of that call |
    | time      | you call `seek_to_time()` before the first read | the time that you pass |
    | added     | a consumer without a group finds an added partition | the oldest record |
    | new       | with `"latest"`, the partition or its topic is new | the oldest record |
    | hidden    | with `"latest"`, a topic appears that may be old | the last time it was unlisted |
    | first     | with `"latest"`, the partition is in the first assignment | the end at `start` |
    | recreated | with `"latest"`, the topic was created again | the oldest record |
    | default   | none of these applies | `auto_offset_reset` |
    """
    is_latest = facts.reset_to == LATEST
    is_new = is_latest and facts.new_since is not None
    rows = {
        "committed": (facts.committed is not None, facts.committed),
        "worker": (facts.worker_start is not None, facts.worker_start),
        "beginning": (facts.seek_time == EARLIEST, EARLIEST),
        "end": (facts.seek_time == LATEST, facts.noted_end or facts.new_since or LATEST),
        "time": (facts.seek_time is not None, facts.seek_time),
        "added": (facts.is_added_without_group, EARLIEST),
        "new": (is_new and (facts.new_since == EARLIEST or facts.is_recreated), EARLIEST),
        "hidden": (is_new, facts.new_since),
        "first": (is_latest and facts.noted_end is not None, facts.noted_end),
        "recreated": (is_latest and facts.is_recreated, EARLIEST),
        "default": (True, facts.reset_to),
    }
    return next(start for applies, start in rows.values() if applies)
