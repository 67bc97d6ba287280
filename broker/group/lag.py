"""The lag of a group of any kind, for the metrics and for DescribeShareGroupOffsets. PURE.

Commands and the web UI get theirs from `client/administration/lag.py`. It takes the lag of a share
group from the broker, and applies the same rule to committed offsets.
"""


def lag_of(offset: int, high_watermark: int, finished_count: int) -> int:
    """Return the number of unfinished offsets from a committed offset or a start offset on.

    Only a share group has finished records above `offset` (KIP-1226). The result is never negative,
    although a truncated log may end before `offset`.
    """
    return max(high_watermark - offset - finished_count, 0)
