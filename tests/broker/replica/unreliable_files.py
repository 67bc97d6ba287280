"""Files for tests: flushes that wait for the test, and disks that are full or broken."""

import asyncio
import os
from collections.abc import Collection, Sequence
from pathlib import Path

from minikafka.broker.config.topic import TopicConfig
from minikafka.broker.log.files import (
    DiskFull,
    File,
    Files,
    OutOfDescriptors,
    StorageError,
    StorageFailed,
)
from minikafka.broker.log.log import Log, LogOptions
from minikafka.broker.log.scan import Gaps
from minikafka.broker.metadata.image import PartitionImage
from minikafka.broker.replica.epochs import LeaderEpochs
from minikafka.broker.replica.partition import Partition
from minikafka.broker.replica.producers import Producers
from minikafka.protocol.primitives import Buffer

from ...support.waiting import DEADLINE_S


class UnreliableFile(File):
    """A file whose appends fail on request."""

    __slots__ = ("owner",)

    def append(self, chunks: Sequence[Buffer]) -> None:
        if self.owner.append_error is not None:
            raise self.owner.append_error
        super().append(chunks)


class UnreliableFiles(Files):
    """Set `append_error` or `flush_error` to fail; delay `flush` with `hold` and `release`."""

    def __init__(self) -> None:
        super().__init__()
        self.append_error: StorageError | None = None
        self.flush_error: StorageFailed | None = None
        self.flushes = 0
        self._gate = asyncio.Event()
        self._gate.set()
        self.flushing = asyncio.Event()

    def open(self, path: str, *, create: bool = False) -> File:
        opened = super().open(path, create=create)
        file = UnreliableFile(path, os.dup(opened.fileno()))
        file.owner = self
        return file

    async def flush(self, files: Sequence[File | str], *, has_records: bool = False) -> None:
        self.flushes += 1
        self.flushing.set()
        await self._gate.wait()
        if self.flush_error is not None:
            raise self.flush_error
        await super().flush(files, has_records=has_records)

    def hold(self) -> None:
        """Delay all flushes."""
        self._gate.clear()
        self.flushing.clear()

    async def held(self) -> None:
        """Wait until a flush is being delayed."""
        async with asyncio.timeout(DEADLINE_S):
            await self.flushing.wait()

    def release(self) -> None:
        """Let the flushes end."""
        self._gate.set()


FULL = DiskFull("no space left")
SHORTAGE = StorageError("too many open files")
BROKEN = StorageFailed("input/output error")


class NoStorage:
    """Replaces the storage of a partition that is never restarted."""

    savepoint_batches = 2**63

    async def save_epochs(self, partitions: Collection[Partition]) -> None:
        """Keep the epochs in memory."""

    async def before_truncations(self, offsets) -> None:
        """Do nothing: there are no checkpoints."""

    def before_truncation(self, partition: Partition, offset: int) -> None:
        """Do nothing: there are no checkpoints."""

    def allow_gaps(self, partition: Partition, gaps: Gaps) -> None:
        """Keep the gaps in memory."""
        partition.log.expected.gaps = partition.log.expected.gaps.including(gaps)

    def after_truncation(self, partition: Partition) -> None:
        """Restore the producers from the log."""
        partition.producers = Producers()
        for header in partition.log.headers(partition.log.log_start_offset):
            if header.producer_id >= 0:
                partition.producers.replay(header, 0)


def open_partition(
    files: Files,
    data_dir: Path,
    *,
    index: int = 0,
    flush: str = "fsync",
    config: TopicConfig | None = None,
) -> Partition:
    """Open a partition of `orders` that this node leads alone in epoch 0."""
    options = LogOptions(flush_mode="os" if flush == "os" else "fsync")
    log = Log.open(files, str(data_dir / f"orders-{index}"), options)
    epochs = LeaderEpochs([(0, 0)])
    config = config or TopicConfig()
    partition = Partition("orders", index, log, config, Producers(), epochs, NoStorage())
    partition.lead(PartitionImage(index, (1,), (1,), 1, 0, 0), {}, 0)
    return partition


def lack_descriptors_once(monkeypatch, owner: object, method: str) -> list[OutOfDescriptors]:
    """Let the next call of a method find no free descriptor; the list is empty after that."""
    errors, real = [OutOfDescriptors("too many open files")], getattr(owner, method)

    def call(*arguments):
        if errors:
            raise errors.pop()
        return real(*arguments)

    monkeypatch.setattr(owner, method, call)
    return errors
