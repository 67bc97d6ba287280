"""What is wrong with the files of a node, in sentences for `cluster-info` and `doctor`."""

from collections.abc import Iterator, Sequence
from os.path import basename

from ...hosting.shell_command import shell_command
from ...protocol.control import StorageReport
from ..log.damage import describe_holes
from ..log.log import Log
from .manager import ReplicaManager
from .store import PartitionStore

MAX_LISTED = 5


def report_storage(
    replicas: ReplicaManager, store: PartitionStore, metadata_damage: str | None = None
) -> StorageReport:
    """Return the present problems, and the repairs that an operator should know of."""
    of_metadata = [f"the metadata log is damaged: {metadata_damage}"] if metadata_damage else []
    return StorageReport((*of_metadata, *_warnings(replicas, store)))


def describe_damage(log: Log, obstacle: str = "the node has not repaired that yet") -> str:
    """Return a message for operators: what is damaged in a partition's log, and what to do.

    `obstacle` says why the damage is not repaired yet.
    """
    return (
        f"partition {basename(log.directory)} is damaged: {describe_holes(log)}, and {obstacle}. "
        "Start all other replicas, and reassign the partition if one cannot return. "
        "To give up records that none of them has, stop the node and see "
        f"`{shell_command('minikafka log repair --skip --dry-run', log.directory)}`"
    )


def _warnings(replicas: ReplicaManager, store: PartitionStore) -> Iterator[str]:
    opened = (*replicas.partitions.values(), *replicas.unloaded.values())
    problems = [describe_damage(each.log) for each in opened if each.log.damage]
    unserved = replicas.unserved.items()
    problems += [each.message or "" for name, each in unserved if name not in replicas.unloaded]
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
            f"damaged files were set aside in {store.data_dir}: {_listed(names)}; they may have "
            'the only copy of some records, see "Logs that were set aside" in upgrading.md'
        )
    if count := store.repaired_files + replicas.faults.repaired_replicas:
        yield f"files repaired since the start: {count}; check the disk"


def _listed(names: Sequence[str]) -> str:
    return ", ".join(names[:MAX_LISTED]) + (", ..." if len(names) > MAX_LISTED else "")
