"""Chooses the partition of records sent without one. PURE.

    name               with a key                       without a key
    murmur2            murmur2(key) & 0x7fffffff        sticky: one partition for the bytes of a
                       mod partitions (Java clients)    full batch, then a random one (KIP-794)
    consistent_random  crc32(key) mod partitions        random, also for an empty key
                       (librdkafka-based clients)
    round_robin        in turn                          in turn

Clients send a key to the same partition only if they use the same function. Java clients and
librdkafka differ by default; set `partitioner=murmur2_random` in librdkafka.

Records without a key only go to partitions with a leader. A key always has the same partition, with
or without a leader. The caller passes the random generator.
"""

import zlib
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from struct import Struct
from typing import TYPE_CHECKING, Final, Literal

if TYPE_CHECKING:
    from random import Random

PartitionerName = Literal["murmur2", "consistent_random", "round_robin"]
PartitionFunction = Callable[[bytes | None, Sequence[int], Sequence[int]], int]
"""A user's function: (key, all partitions, those with a leader) -> partition, as in aiokafka."""

_SEED: Final = 0x9747B28C
_MULTIPLIER: Final = 0x5BD1E995
_MASK: Final = 0xFFFFFFFF
_WORD: Final = Struct("<I")  # four bytes of the key, little-endian


class Partitioner(ABC):
    """Chooses partitions; may keep state for each topic."""

    is_sticky = False
    """Whether the partition of a record without a key depends on how full the batches are."""

    @abstractmethod
    def partition(self, topic: str, key: bytes | None, count: int, available: Sequence[int]) -> int:
        """Return a partition below `count`; `available` are those with a leader, perhaps none."""

    def batch_full(self, topic: str) -> None:
        """Note that a partition got a full batch: a sticky partitioner then changes partition."""
        return


def murmur2(key: bytes) -> int:
    """Return Austin Appleby's MurmurHash2 with Kafka's seed, as an unsigned 32-bit number."""
    length = len(key)
    hashed = _SEED ^ length
    whole = length & ~3
    for (word,) in _WORD.iter_unpack(key[:whole]):
        word = (word * _MULTIPLIER) & _MASK
        word = ((word ^ (word >> 24)) * _MULTIPLIER) & _MASK
        hashed = ((hashed * _MULTIPLIER) & _MASK) ^ word
    if whole < length:
        hashed ^= int.from_bytes(key[whole:], "little")
        hashed = (hashed * _MULTIPLIER) & _MASK
    hashed = ((hashed ^ (hashed >> 13)) * _MULTIPLIER) & _MASK
    return hashed ^ (hashed >> 15)


class Murmur2Partitioner(Partitioner):
    """Chooses by the key's murmur2 hash, else sticky, as Java clients do by default."""

    is_sticky = True

    def __init__(self, random: "Random") -> None:
        """`random` chooses the partition of a record without a key."""
        self._random = random
        self._sticky: dict[str, tuple[Sequence[int], int]] = {}

    def partition(self, topic: str, key: bytes | None, count: int, available: Sequence[int]) -> int:
        """Choose by the key's murmur2 hash, or without a key stay until `batch_full`."""
        if key is not None:
            return (murmur2(key) & 0x7FFFFFFF) % count
        known, sticky = self._sticky.get(topic, (None, -1))
        if known is not available:  # other leaders than last time, or the first time
            if sticky not in available:
                sticky = _random_partition(self._random, count, available)
            self._sticky[topic] = (available, sticky)
        return sticky

    def batch_full(self, topic: str) -> None:
        """Choose another partition for the next record without a key."""
        self._sticky.pop(topic, None)


class ConsistentRandomPartitioner(Partitioner):
    """Chooses by the key's CRC-32, else at random, as librdkafka does by default."""

    def __init__(self, random: "Random") -> None:
        """`random` chooses the partition of a record whose key is missing or empty."""
        self._random = random

    def partition(self, topic: str, key: bytes | None, count: int, available: Sequence[int]) -> int:
        """Choose by the key's CRC-32, or at random if the key is missing or empty."""
        return zlib.crc32(key) % count if key else _random_partition(self._random, count, available)


class RoundRobinPartitioner(Partitioner):
    """Takes the partitions in turn, with or without a key."""

    def __init__(self) -> None:
        """Start at the first available partition."""
        self._next: dict[str, int] = {}

    def partition(self, topic: str, key: bytes | None, count: int, available: Sequence[int]) -> int:
        """Choose the partition after the topic's last one, among those with a leader."""
        index = self._next.get(topic, 0)
        self._next[topic] = index + 1
        return available[index % len(available)] if available else index % count


class FunctionPartitioner(Partitioner):
    """Chooses partitions with a function of the user."""

    def __init__(self, function: PartitionFunction) -> None:
        """Call `function` for each record."""
        self._function = function

    def partition(self, topic: str, key: bytes | None, count: int, available: Sequence[int]) -> int:
        """Return the function's result; raises ValueError if it is not a partition."""
        partition = self._function(key, range(count), available)
        if not 0 <= partition < count:
            raise ValueError(
                f"the partitioner returned {partition} for topic {topic}: it must return 0 to "
                f"{count - 1}"
            )
        return partition


def make_partitioner(kind: PartitionerName | PartitionFunction, random: "Random") -> Partitioner:
    """Return the partitioner with this name, or one for this function; raises ValueError."""
    if callable(kind):
        return FunctionPartitioner(kind)
    match kind:
        case "murmur2":
            return Murmur2Partitioner(random)
        case "consistent_random":
            return ConsistentRandomPartitioner(random)
        case "round_robin":
            return RoundRobinPartitioner()
    names = "murmur2, consistent_random, round_robin or a function"
    raise ValueError(f"partitioner must be {names}, not {kind!r}")


def _random_partition(random: "Random", count: int, available: Sequence[int]) -> int:
    return random.choice(available) if available else random.randrange(count)
