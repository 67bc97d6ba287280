"""Finds lost, duplicated, reordered and changed records. PURE.

    ledger = Ledger()
    number = ledger.add()                          for each record of one producer
    producer.send("orders", ledger.value(number))
    ledger.acknowledge(number)                     when the broker has acknowledged it
    ledger.read(partition, values)                 for all records, in the order of a partition
    assert not ledger.faults()

A value follows from its number, so the ledger keeps two bytes per record and no values.
"""

from collections.abc import Callable, Hashable, Iterable
from typing import Final, Literal, NamedTuple, get_args

FaultKind = Literal["lost", "duplicated", "out of order", "changed"]
FAULT_KINDS: Final[tuple[FaultKind, ...]] = get_args(FaultKind)


class Fault(NamedTuple):
    """Something wrong with a record."""

    kind: FaultKind
    record: str


class Ledger:
    """The records of one producer: sent, acknowledged and read."""

    def __init__(self, name: str = "", text: Callable[[int], bytes] = lambda number: b"") -> None:
        """Values are "<name> <number> <text>"; the text has to follow from the number."""
        self.name = name
        self.acknowledged_count = 0
        self.read_count = 0
        self._prefix = f"{name} ".encode() if name else b""
        self._text = text
        self._is_acknowledged = bytearray()
        self._is_read = bytearray()
        self._last_read: dict[Hashable, int] = {}
        self._faults: list[Fault] = []

    @property
    def sent_count(self) -> int:
        """The number of records added."""
        return len(self._is_acknowledged)

    def add(self) -> int:
        """Return the number of a new record: 0, 1, 2, ..."""
        self._is_read.append(False)
        self._is_acknowledged.append(False)
        return len(self._is_acknowledged) - 1

    def value(self, number: int) -> bytes:
        """Return the value of a record."""
        return b"%s%d %s" % (self._prefix, number, self._text(number))

    def acknowledge(self, number: int) -> None:
        """Note that a record was acknowledged, so that it must not be missing."""
        self._is_acknowledged[number] = True
        self.acknowledged_count += 1

    def read(self, partition: Hashable, values: Iterable[bytes]) -> None:
        """Note the next records of a partition."""
        prefix, text, is_read = self._prefix, self._text, self._is_read
        last = self._last_read.get(partition, -1)
        for value in values:
            self.read_count += 1
            digits, _, rest = value.removeprefix(prefix).partition(b" ")
            number = int(digits) if digits.isdigit() else self.sent_count
            if number >= len(is_read) or rest != text(number) or not value.startswith(prefix):
                self._faults.append(Fault("changed", f"{value!r} in {partition}"))
                continue
            if is_read[number]:
                self._faults.append(Fault("duplicated", self._describe(number)))
            if number < last:
                self._faults.append(Fault("out of order", f"{self._describe(number)} after {last}"))
            is_read[number] = True
            last = number
        self._last_read[partition] = last

    def faults(self) -> list[Fault]:
        """Return all faults, after all partitions were read to their ends."""
        both = zip(self._is_acknowledged, self._is_read, strict=True)
        return self._faults + [
            Fault("lost", self._describe(number))
            for number, (is_acknowledged, is_read) in enumerate(both)
            if is_acknowledged and not is_read
        ]

    def _describe(self, number: int) -> str:
        return f"{self.name} {number}".strip()
