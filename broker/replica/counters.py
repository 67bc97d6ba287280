"""What happened to a partition on this node, as totals for metrics. PURE."""

from collections.abc import Callable, Sequence
from operator import attrgetter
from typing import Final


class PartitionCounters:
    """Totals since the partition was opened. The code that does the work increases them."""

    __slots__ = (
        "batches_in",
        "bytes_in",
        "bytes_out",
        "failed_fetches",
        "fetches",
        "isr_expansions",
        "isr_shrinks",
        "records_in",
        "refused_batches",
        "replicated_bytes_in",
        "replicated_bytes_out",
        "unclean_elections",
    )

    def __init__(self) -> None:
        self.batches_in = self.records_in = self.bytes_in = 0
        """Batches, records and bytes appended by producers."""
        self.refused_batches = 0
        """Batches of producers that were not appended."""
        self.fetches = self.bytes_out = 0
        """Responses to consumers that contain the partition, and their bytes."""
        self.failed_fetches = 0
        """Reads that failed because of the disk or a damaged log."""
        self.replicated_bytes_in = self.replicated_bytes_out = 0
        """Bytes fetched from the leader, and by followers."""
        self.isr_shrinks = self.isr_expansions = 0
        """Changes of the in-sync replicas while this node was the leader."""
        self.unclean_elections = 0
        """How often this node became leader although it was not in sync."""

    @property
    def is_used(self) -> bool:
        """Whether any of this partition's counters is above zero."""
        return any(_values(self))

    def note_isr(self, before: int, after: int) -> None:
        """Count a change of the number of in-sync replicas."""
        self.isr_shrinks += after < before
        self.isr_expansions += after > before


_NAMES: Final = PartitionCounters.__slots__
_values: Callable[[PartitionCounters], tuple[int, ...]] = attrgetter(*_NAMES)


def add_up(counters: Sequence[PartitionCounters]) -> PartitionCounters:
    """Return the sum of each counter over one or more partitions."""
    if len(counters) == 1:
        return counters[0]
    result = PartitionCounters()
    used = [values for values in map(_values, counters) if any(values)]
    for name, numbers in zip(_NAMES, zip(*used, strict=True), strict=False):
        setattr(result, name, sum(numbers))
    return result
