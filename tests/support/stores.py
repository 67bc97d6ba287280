"""Opens, compacts, reads and closes a node's store of logs."""

from pathlib import Path

from minikafka.broker.log.cleaner import Round
from minikafka.broker.log.compaction import NewestOffsets, Survival
from minikafka.broker.log.files import Files
from minikafka.broker.log.offset_checkpoints import OffsetCheckpoints
from minikafka.broker.log.scan import Gaps
from minikafka.broker.replica.partition import Partition
from minikafka.broker.replica.store import PartitionStore
from minikafka.broker.runtime.process import WallClock
from minikafka.client.consume.subscription import AbortedTransactions
from minikafka.protocol.api.fetch import AbortedTransaction
from minikafka.protocol.records import iterate, iterate_batches, read_header

from ..broker.log.appending import PromptFiles
from ..broker.log.compacting import DAY_MS, compact, dirty_part

FILES = Files()


def store_of(data_dir: Path, *, is_clean: bool = False) -> PartitionStore:
    """Open the store of a data directory."""
    data_dir.mkdir(exist_ok=True)
    files, path = PromptFiles(), str(data_dir)
    offset_checkpoints = OffsetCheckpoints(files, path)
    return PartitionStore(
        files, path, WallClock(), offset_checkpoints, flush="fsync", is_clean=is_clean
    )


def close(store: PartitionStore, partition: Partition) -> None:
    """Close a partition as in a clean shutdown, without the checkpoints."""
    store.seal(partition)
    partition.log.close(sync=True)


def committed(partition: Partition) -> dict[bytes | None, int]:
    """Return the offset of the newest committed record of each key."""
    log = partition.log
    hidden = AbortedTransactions(
        AbortedTransaction(producer_id=each.producer_id, first_offset=each.first_offset)
        for each in log.aborted.between(0, log.log_end_offset)
    )
    return {
        record.key: record.offset
        for segment in log.segments
        for batch in iterate_batches(segment.file.pread(segment.size_bytes, 0))
        if not hidden.hides(batch, read_header(batch)) and not read_header(batch).is_control
        for record in iterate(batch)
    }


def compact_once(partition: Partition, now_ms: int, files: Files = FILES) -> None:
    """Compact all closed segments."""
    part = dirty_part(partition.log, high_watermark=partition.last_stable_offset)
    producers = partition.producers
    survival = Survival(
        NewestOffsets(part.start_offset, 1000),
        producers.last_offsets(),
        now_ms,
        DAY_MS,
    )
    partition.storage.allow_gaps(partition, Gaps(part.end_offset, 0))
    compact(files, Round(partition.log, part, survival))
