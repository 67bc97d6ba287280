"""Which disk has an intact copy of which committed batch.

The invariant: no step of a node removes an intact, committed batch from its log. The ledger judges
by the bytes on the disks, across restarts. Files that a node has set aside count as removed.
"""

from collections.abc import Iterator
from posixpath import dirname
from random import Random

from minikafka.protocol.batch import HEADER_BYTES, crc_matches, read_header

from ..sim.cluster import DATA_DIR
from ..sim.crash import Way, crash
from ..sim.disk import SimulatedDisk
from ..sim.machine import Machine
from ..support.parts import parts_of
from .cases import METADATA


def segments_of(disk: SimulatedDisk, folder: str) -> dict[str, bytes]:
    """Return the content of each segment of a log, by its path."""
    return {
        path: content
        for path, content in disk.tree().items()
        if dirname(path) == f"{DATA_DIR}/{folder}" and path.endswith((".log", ".log.swap"))
    }


def stored(disk: SimulatedDisk) -> bytes:
    """Return all segments of orders-0 in one piece."""
    return b"".join(segments_of(disk, "orders-0").values())


def batches_from(content: bytes, position: int = 0) -> Iterator[bytes]:
    """Yield batches, up to the first one with a wrong checksum."""
    while position + HEADER_BYTES <= len(content):
        header = read_header(content, position)
        batch = content[position : position + header.size_bytes]
        if len(batch) < HEADER_BYTES or not crc_matches(batch, header):
            return
        yield batch
        position += len(batch)


class Ledger:
    """The committed batches of one log, which is neither compacted nor deleted."""

    def __init__(self, folder: str, machines: list[Machine]) -> None:
        self.folder = folder
        self.machines = machines
        self.batches: list[bytes] = []
        self._end_offset = 0
        self._held: dict[Machine, set[bytes]] = {each: set() for each in machines}

    def check(self) -> None:
        """Learn the new committed batches, and fail if a node has lost an old one."""
        for machine in self.machines:
            content = self._content(machine.disk)
            self._learn(content, self._high_watermark(machine))
            held = {each for each in self.batches if each in content}
            lost = sorted(read_header(each).base_offset for each in self._held[machine] - held)
            assert not lost, f"{machine.name} has given up the batches {lost} of {self.folder}"
            self._held[machine] = held

    def excuse(self, machine: Machine) -> None:
        """Accept what a fault has just taken from a disk."""
        self._held[machine] = self.intact_on(machine.disk)

    def intact_on(self, disk: SimulatedDisk) -> set[bytes]:
        """Return the committed batches that a disk has."""
        content = self._content(disk)
        return {each for each in self.batches if each in content}

    def spare_on(self, machine: Machine) -> list[bytes]:
        """Return the batches of which another machine has a copy that survives a power failure."""
        others = (each.disk for each in self.machines if each is not machine)
        safe = set().union(
            *(self.intact_on(crash(each, Way.NOTHING, Random(0))) for each in others)
        )
        return [each for each in self.batches if each in safe]

    def incomplete(self) -> list[str]:
        """Name the machines that lacked a batch at the last check."""
        count = len(self.batches)
        return [
            f"{self.folder} on {one.name}" for one, held in self._held.items() if len(held) < count
        ]

    def _content(self, disk: SimulatedDisk) -> bytes:
        return b"".join(segments_of(disk, self.folder).values())

    def _learn(self, content: bytes, high_watermark: int) -> None:
        """Only known batches are damaged, so the new ones are intact."""
        position = -1
        while self._end_offset < high_watermark:
            position = content.find(self._end_offset.to_bytes(8), position + 1)
            if position < 0:
                return
            batch = next(batches_from(content, position), None)
            if batch and not any(each[8:] == batch[8:] for each in self.batches):
                self.batches.append(batch)
                self._end_offset = read_header(batch).next_offset

    def _high_watermark(self, machine: Machine) -> int:
        if not machine.is_on or not (parts := parts_of(machine.node)).has_parts:
            return 0
        if self.folder == METADATA:
            return parts.controller.committed_offset
        partition = parts.replicas.find(self.folder.removesuffix("-0"), 0)
        return partition.high_watermark if partition else 0
