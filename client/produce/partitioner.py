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
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from itertools import groupby
from struct import Struct, unpack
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
_MIN_LANES: Final = 8
"""For fewer keys, `murmur2` is faster than `_murmur2_in_lanes`."""


class Partitioner:
    """Chooses partitions by a rule of the table above, or with a function of the program."""

    partition: Callable[[str, bytes | None, int, Sequence[int]], int]
    """(topic, key, count of partitions, those with a leader, perhaps none) -> partition."""

    def __init__(self, kind: PartitionerName | PartitionFunction, random: Random) -> None:
        """`random` chooses for records without a key. Raises ValueError for an unknown name."""
        self.is_function = callable(kind)
        self.is_sticky = kind == "murmur2"
        """If so, the producer lets it choose only when the records are appended."""
        self._random = random
        self._sticky: dict[str, tuple[Sequence[int], int]] = {}
        self._turns: dict[str, int] = {}
        rules = {
            "murmur2": self._by_murmur2,
            "consistent_random": self._by_crc32,
            "round_robin": self._in_turn,
        }
        if not callable(kind) and kind not in [*rules]:
            raise ValueError(f"partitioner must be {', '.join(rules)} or a function, not {kind!r}")
        self.partition = partial(_by_function, kind) if callable(kind) else rules[kind]

    def batch_full(self, topic: str) -> None:
        """Note that a partition got a full batch: the sticky rule then chooses another one."""
        self._sticky.pop(topic, None)

    def _by_murmur2(
        self, topic: str, key: bytes | None, count: int, available: Sequence[int]
    ) -> int:
        if key is not None:
            return (murmur2(key) & 0x7FFFFFFF) % count
        known, sticky = self._sticky.get(topic, (None, -1))
        if known is not available:  # other leaders than last time, or the first time
            if sticky not in available:
                sticky = self._at_random(count, available)
            self._sticky[topic] = (available, sticky)
        return sticky

    def _by_crc32(self, _: str, key: bytes | None, count: int, available: Sequence[int]) -> int:
        return zlib.crc32(key) % count if key else self._at_random(count, available)

    def _in_turn(self, topic: str, _: bytes | None, count: int, available: Sequence[int]) -> int:
        index = self._turns.get(topic, 0)
        self._turns[topic] = index + 1
        return available[index % len(available)] if available else index % count

    def _at_random(self, count: int, available: Sequence[int]) -> int:
        return self._random.choice(available) if available else self._random.randrange(count)


def _by_function(
    function: PartitionFunction, topic: str, key: bytes | None, count: int, available: Sequence[int]
) -> int:
    """Return the result of the program's function; raises ValueError if it is not a partition."""
    partition = function(key, range(count), available)
    if not 0 <= partition < count:
        raise ValueError(
            f"the partitioner returned {partition} for topic {topic}: it must return 0 to "
            f"{count - 1}"
        )
    return partition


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


def murmur2_all(keys: Iterable[bytes]) -> dict[bytes, int]:
    """Return the hash of each key; those of similar length are hashed together."""
    hashes = dict.fromkeys(keys, 0)
    groups = defaultdict[tuple[int, int], list[bytes]](list)
    for length, same in groupby(sorted(hashes, key=len), len):
        groups[length % 4, length.bit_length()] += same
    for group in groups.values():
        found = _murmur2_in_lanes(group) if len(group) >= _MIN_LANES else map(murmur2, group)
        hashes.update(zip(group, found, strict=True))
    return hashes


def _murmur2_in_lanes(keys: list[bytes]) -> Sequence[int]:
    """Do the steps of `murmur2` on one long integer, which has a lane of 64 bits for each key.

    A lane holds 32 bits, so a product stays within it. Masks remove what a shift has moved in.

    The keys are sorted by length, and differ by whole words. Shorter ones get words of zeros in
    front. Each of these only multiplies the hash, so the seed is divided as often beforehand.
    """
    count, length, seeds = len(keys), len(keys[-1]), b""
    for size, same in groupby(map(len, keys)):
        seed = (_SEED ^ size) * pow(_MULTIPLIER, (size - length) // 4, 1 << 32) & _MASK
        seeds += seed.to_bytes(8, "little") * len([*same])
    padding, word_count = bytes(-length % 4), -(-length // 4)
    words = memoryview(padding.join([key.rjust(length, b"\0") for key in keys]) + padding).cast("I")
    mask = int.from_bytes(_MASK.to_bytes(8, "little") * count, "little")
    hashed = int.from_bytes(seeds, "little")
    lanes = memoryview(bytearray(8 * count)).cast("I")
    for index in range(word_count):
        lanes[::2] = words[index::word_count]
        word = int.from_bytes(lanes, "little")
        if index < length // 4:
            word = (word * _MULTIPLIER) & mask
            word = (((word ^ (word >> 24)) & mask) * _MULTIPLIER) & mask
            hashed = ((hashed * _MULTIPLIER) & mask) ^ word
        else:
            hashed = ((hashed ^ word) * _MULTIPLIER) & mask
    hashed = (((hashed ^ (hashed >> 13)) & mask) * _MULTIPLIER) & mask
    return unpack(f"<{count}Q", ((hashed ^ (hashed >> 15)) & mask).to_bytes(8 * count, "little"))
