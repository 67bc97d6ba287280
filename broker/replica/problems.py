"""What is wrong with the files of a node, in sentences for `cluster-info` and `doctor`."""

from collections.abc import Iterator, Sequence

from ...protocol.control import StorageReport
from .manager import ReplicaManager
from .store import PartitionStore

MAX_LISTED = 5


def report_storage(replicas: ReplicaManager, store: PartitionStore) -> StorageReport:
    """Return the present problems, and the repairs that an operator should know of."""
    return StorageReport(tuple(_warnings(replicas, store)))


def _warnings(replicas: ReplicaManager, store: PartitionStore) -> Iterator[str]:
    problems = [each.message or "" for each in replicas.unserved.values()]
    problems += [
        f"partition {each} is damaged, and waits for another replica to take over: {each.damage}"
        for each in replicas.partitions.values()
        if each.damage
    ]
    yield from problems[:MAX_LISTED]
    if len(problems) > MAX_LISTED:
        yield f"{len(problems) - MAX_LISTED} more replicas are damaged or unavailable"
    if replicas.faults.is_full:
        yield f"the disk of {store.data_dir} is full"
    if replicas.faults.disk.is_suspect:
        yield (
            f"the disk of {store.data_dir} hangs: a flush has taken longer than "
            "replica.lag.time.max.ms; check the disk and the kernel's log"
        )
    if names := store.damaged_directories():
        yield (
            f"damaged files were set aside in {store.data_dir}: {_listed(names)}; check the disk, "
            "and delete them when all replicas are in sync"
        )
    if store.repaired_files:
        yield f"files repaired since the start: {store.repaired_files}; check the disk"


def _listed(names: Sequence[str]) -> str:
    return ", ".join(names[:MAX_LISTED]) + (", ..." if len(names) > MAX_LISTED else "")
