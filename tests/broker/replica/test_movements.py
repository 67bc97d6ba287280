"""How the offsets of a partition move while it is watched, and that nothing happens otherwise."""

import asyncio
from pathlib import Path

from minikafka.broker.metadata.image import PartitionImage
from minikafka.broker.replica.manager import ReplicaManager
from minikafka.broker.replica.movements import MAX_EPOCHS, MAX_PER_S, WATCH_S, WatchedPartitions
from minikafka.broker.replica.partition import Partition
from minikafka.protocol.control import FollowerOffset, Movements, WatchPartition

from ..in_process import ServedNode, SetClock, SteppedLoop, batch_of, run_stepped
from ..network.peer import Peer
from .unreliable_files import UnreliableFiles, open_partition


class Watched:
    """A partition that this node leads, and the watches of the node."""

    def __init__(self, data_dir: Path, loop: asyncio.AbstractEventLoop) -> None:
        files = UnreliableFiles()
        self.manager = ReplicaManager(files, loop)
        self.partition = open_partition(files, data_dir)
        self.manager.add(self.partition)
        self.watches = WatchedPartitions(self.manager, SetClock(), loop)

    def read(self, from_sequence: int = 0) -> Movements:
        """Request the movements, which starts or extends the watch."""
        return self.watches.read(self.partition, from_sequence)

    def write(self) -> None:
        """Write one record, as at the end of an event."""
        batch = memoryview(batch_of())
        assert not self.manager.append(self.partition, batch, SetClock().now_ms()).error_code
        self.manager._write(self.partition)


def is_watched(partition: Partition) -> bool:
    """Whether anything is registered with the partition."""
    return bool(partition.watchers or partition.end_watchers)


def test_nothing_is_registered_unless_someone_watches(tmp_path: Path) -> None:
    async def test(loop: SteppedLoop) -> None:
        watched = Watched(tmp_path, loop)
        watched.write()
        assert not is_watched(watched.partition)
        watched.read()
        assert is_watched(watched.partition)
        loop.advance(0.6 * WATCH_S)
        watched.read()
        loop.advance(0.6 * WATCH_S)
        await asyncio.sleep(0.01)
        assert is_watched(watched.partition)
        loop.advance(0.4 * WATCH_S)
        await asyncio.sleep(0.01)
        assert not is_watched(watched.partition)
        watched.write()
        assert not is_watched(watched.partition)
        assert all(each.cancelled() for each in loop._scheduled)  # type: ignore[attr-defined]

    run_stepped(test)


def test_each_step_of_a_record_is_a_movement(tmp_path: Path) -> None:
    async def test(loop: SteppedLoop) -> None:
        watched = Watched(tmp_path, loop)
        partition, manager = watched.partition, watched.manager
        partition.lead(PartitionImage(0, (1, 2), (1, 2), 1, 0, 1), {}, 0)
        start = watched.read()
        assert [each.log_end_offset for each in start.movements] == [0]
        watched.write()
        await manager.flush(partition)
        loop.advance(1)
        await asyncio.sleep(0.01)
        assert partition.role.in_sync is not None
        partition.role.in_sync.followers[2].log_end_offset = 1
        manager._advance(partition)
        moved = watched.read(start.next_sequence)
        assert [
            (each.written_offset, each.flushed_offset, each.followers, each.high_watermark)
            for each in moved.movements
        ] == [
            (1, 0, (FollowerOffset(2, -1),), 0),
            (1, 1, (FollowerOffset(2, -1),), 0),
            (1, 1, (FollowerOffset(2, 1),), 1),
        ]
        assert (moved.leader_id, moved.in_sync_replicas) == (1, (1, 2))

    run_stepped(test)


def test_many_movements_are_combined(tmp_path: Path) -> None:
    async def test(loop: SteppedLoop) -> None:
        watched = Watched(tmp_path, loop)
        watched.read()
        for _ in range(2 * MAX_PER_S):
            watched.write()
        assert len(watched.read().movements) == MAX_PER_S
        loop.advance(1)
        await asyncio.sleep(0.01)
        last = watched.read().movements[-1]
        assert (last.log_end_offset, last.is_sampled) == (2 * MAX_PER_S, True)
        watched.write()
        assert not watched.read().movements[-1].is_sampled

    run_stepped(test)


def test_only_the_newest_epochs_are_reported(tmp_path: Path) -> None:
    async def test(loop: SteppedLoop) -> None:
        watched = Watched(tmp_path, loop)
        epochs = [(each, each) for each in range(1, MAX_EPOCHS + 2)]
        for each in epochs:
            watched.partition.epochs.assign(*each)
        assert watched.read().epochs == tuple(epochs[1:])

    run_stepped(test)


async def test_a_client_watches_a_partition(node: ServedNode) -> None:
    await node.create("orders")
    peer = await Peer.connect(node)
    start = await peer.ask(WatchPartition("orders", 0))
    await node.produce("orders", batch_of())
    moved = await peer.ask(WatchPartition("orders", 0, start.next_sequence))
    await peer.close()
    assert moved.movements[-1].high_watermark == 1
