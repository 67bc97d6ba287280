"""The records of one `send_many`: a table if they are all known, and else an iterator."""

import copy
from bisect import bisect
from collections.abc import Iterable, Iterator, Mapping, Sequence, Sized
from functools import cached_property
from itertools import accumulate, chain, repeat
from typing import Any

from ...protocol.records import RecordHeader, encode_record_headers
from .buffers import PLAIN_TYPES
from .bulk import OVERHEAD_BYTES, Columns

Headers = Mapping[str, bytes | None] | Sequence[RecordHeader]
type Arguments = tuple[str, Any, Any, Headers | None, int | None, int | None]
"""The arguments of `send`, as in a ProducerRecord."""


class Table:
    """Records of one topic, whose keys and values can be checked a column at a time."""

    def __init__(
        self,
        topic: str,
        values: Sequence[Any],
        keys: Sequence[Any],
        headers: Sequence[RecordHeader] = (),
        partition: int | None = None,
    ) -> None:
        """`headers`, which must be valid, and `partition` are for all records."""
        self.topic, self.partition = topic, partition
        self._values, self._keys, self._headers = values, keys, encode_record_headers(headers)
        self._rows = zip(repeat(topic), values, keys, *map(repeat, (headers, partition, None)))

    def __iter__(self) -> Iterator[Arguments]:
        """Return the records that no earlier loop has taken."""
        return self._rows

    def __len__(self) -> int:
        return len(self._values)

    @cached_property
    def largest_bytes(self) -> int:
        """The size of the largest record; 0 unless all keys and values are bytes or None."""
        is_plain = PLAIN_TYPES.issuperset(map(type, chain(self._keys, self._values)))
        return max(self._sizes, default=0) if is_plain else 0

    def chunks(self, max_bytes: int) -> Iterator[range]:
        """Yield the numbers of as many records as fit into this size, but at least one."""
        starts, first = [0, *accumulate(self._sizes)], 0
        while first < len(self):
            end = max(bisect(starts, starts[first] + max_bytes) - 1, first + 1)
            yield range(first, first := end)

    def columns(self, numbers: range, partition_count: int, time_ms: int) -> Columns:
        """Return these records, with their numbers as tags."""
        part, count = slice(numbers.start, numbers.stop), len(numbers)
        same = self.topic, partition_count, self.partition, time_ms
        sizes, keys, values = self._sizes[part], self._keys[part], self._values[part]
        headers = [self._headers] * count
        return Columns._make([sizes, *([e] * count for e in same), keys, values, headers, numbers])

    @cached_property
    def _sizes(self) -> list[int]:
        rest = len(self._headers) + OVERHEAD_BYTES
        if not any(self._keys):  # This takes half the time.
            return [len(value or b"") + rest for value in self._values]
        pairs = zip(self._keys, self._values, strict=True)
        return [len(key or b"") + len(value or b"") + rest for key, value in pairs]


def many_arguments(
    topic: str, values: Iterable[Any], key: Any, partition: int | None, keys: Iterable[Any] | None
) -> Iterable[Arguments]:
    """Return the arguments of `send` for those of `send_many`; raises ValueError or TypeError."""
    if isinstance(values, str | bytes | Mapping):  # A serializer would accept its parts.
        raise TypeError("send_many needs a list of values: for one string or dict, use send")
    if keys is not None:
        if key is not None:
            raise ValueError("pass key for all records, or keys with one for each, but not both")
        # The keys are read first. If they share an iterator with the values, that gives an error,
        # and not keys with the values of other records.
        keys = [*keys] if isinstance(keys, Sized) else [*map(_copy_of, keys)]
        if isinstance(values, Sized) and len(values) != len(keys):
            raise ValueError(f"send_many has got {len(keys)} keys for {len(values)} values")
    if isinstance(values, list | tuple):
        return Table(topic, values[:], [key] * len(values) if keys is None else keys, (), partition)
    pairs = zip(values, repeat(key)) if keys is None else _with_keys(values, keys)
    return ((topic, value, key, None, partition, None) for value, key in pairs)


def _with_keys(values: Iterable[Any], keys: list[Any]) -> Iterator[tuple[Any, Any]]:
    """Yield each value with its key; raises ValueError as soon as their numbers differ."""
    count = 0
    for count, value in enumerate(values, 1):
        if count > len(keys):
            raise ValueError(f"send_many has got {len(keys)} keys for more values than that")
        yield value, keys[count - 1]
    if count < len(keys):
        raise ValueError(f"send_many has got {len(keys)} keys for {count} values")


def _copy_of(key: Any) -> Any:
    """Return a key that stays as it is, even if its generator reuses the object."""
    return key.tobytes() if isinstance(key, memoryview) else copy.deepcopy(key)
