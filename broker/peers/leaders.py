"""Which broker leads a partition, and which one coordinates a key."""

from functools import lru_cache


@lru_cache(maxsize=256)
def partition_of(key: str, partition_count: int) -> int:
    """Return the partition that stores the state of a group or transactional id.

    This is Java's String.hashCode modulo the count. Each request of a group or transaction needs
    the result, so it is cached.
    """
    units = key.encode("utf-16-be", "surrogatepass")
    value = 0
    for high, low in zip(units[::2], units[1::2], strict=True):
        value = (value * 31 + (high << 8) + low) & 0xFFFFFFFF
    return (value & 0x7FFFFFFF) % partition_count
