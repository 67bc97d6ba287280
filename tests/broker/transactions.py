"""A partition with transactions that Apache Kafka wrote, and batches of transactions for a log.

`tests/kafka/transactional_log.py` has created the partition.
"""

import json
import shutil
from pathlib import Path
from typing import Any

from minikafka.broker.replica.partition import Partition
from minikafka.client.consume.subscription import AbortedTransactions
from minikafka.protocol.api.fetch import AbortedTransaction
from minikafka.protocol.markers import Marker, build_marker, read_marker
from minikafka.protocol.records import BatchBuilder, iterate_batches, read_header

FOLDER = Path(__file__).parents[1] / "kafka/transactions"
EXPECTED: dict[str, Any] = json.loads((FOLDER / "expected.json").read_text())
"""The end offset and the records that Apache Kafka returned, by isolation level."""
TOPIC = "payments"
TIME_MS = 1_700_000_000_000


def install(data_dir: Path, name: str = f"{TOPIC}-0", folder: Path = FOLDER) -> Path:
    """Replace the files of a partition, in the directory of a stopped node, by those of Kafka."""
    directory = data_dir / name
    for path in directory.iterdir():
        if path.name != "partition.metadata":
            path.unlink()
    for path in folder.iterdir():
        if path.suffix != ".json":
            shutil.copyfile(path, directory / path.name)
    return directory


def transactional_batch(
    offset: int,
    producer_id: int,
    sequence: int = 0,
    *keys: bytes,
    epoch: int = 0,
    leader_epoch: int = 0,
) -> bytearray:
    """Return a batch of a transaction, with one record for each key."""
    builder = BatchBuilder(transactional=True)
    for key in keys or (b"key",):
        builder.append(TIME_MS, key, b"%d" % producer_id)
    return builder.build(offset, producer_id, epoch, sequence, leader_epoch=leader_epoch)


def marker_batch(
    offset: int, producer_id: int, *, commit: bool, epoch: int = 0, leader_epoch: int = 0
) -> bytearray:
    """Return the marker that ends a transaction."""
    marker = Marker(commit, coordinator_epoch=0)
    return build_marker(marker, producer_id, epoch, TIME_MS, offset, leader_epoch)


def stage(partition: Partition, batch: bytearray) -> None:
    """Stage a batch or a marker of a transaction, without the checks for producers' requests."""
    header = read_header(batch)
    partition.log.stage(memoryview(batch), header)
    if header.is_control:
        partition.end_transaction(header, read_marker(batch, header), TIME_MS)
    else:
        partition.producers.append(header, header.base_offset, TIME_MS)


def check_transactions(partition: Partition) -> None:
    """Compare aborted transactions and last stable offset with the log, read from its beginning."""
    log = partition.log
    batches = [
        batch
        for segment in log.segments
        for batch in iterate_batches(segment.file.pread(segment.size_bytes, 0))
    ]
    transactions: dict[int, list[int]] = {}
    """The offsets of the batches of each open transaction."""
    hidden: set[int] = set()
    unstable: list[int] = []
    for batch in batches:
        header = read_header(batch)
        if header.is_control and (marker := read_marker(batch, header)):
            offsets = transactions.pop(header.producer_id, [])
            hidden.update(() if marker.is_commit else offsets)
            unstable += offsets if header.base_offset >= partition.high_watermark else []
        elif header.is_transactional and not header.is_control:
            transactions.setdefault(header.producer_id, []).append(header.base_offset)
    unstable += [offset for offsets in transactions.values() for offset in offsets]
    headers = [read_header(batch) for batch in batches]
    # Below the log start, there are no records to hide, and a start need not read there.
    readable = {each.base_offset for each in headers if each.next_offset > log.log_start_offset}
    highest = min([*readable.intersection(unstable), partition.high_watermark])
    assert partition.last_stable_offset <= max(highest, log.log_start_offset)
    if log.segments[0].base_offset == 0:
        lowest = max(min([*unstable, partition.high_watermark]), log.log_start_offset)
        assert partition.last_stable_offset >= min(lowest, partition.high_watermark)
    for index, start in enumerate(headers):
        if start.base_offset not in readable:
            continue
        for end in headers[index : index + 4]:
            listed = log.aborted.between(start.base_offset, end.next_offset)
            filtered = AbortedTransactions(
                AbortedTransaction(producer_id=each.producer_id, first_offset=each.first_offset)
                for each in listed
            )
            part = slice(index, headers.index(end) + 1)
            found = {
                header.base_offset
                for batch, header in zip(batches[part], headers[part], strict=True)
                if filtered.hides(batch, header) and not header.is_control
            }
            assert found == {each.base_offset for each in headers[part]} & hidden
