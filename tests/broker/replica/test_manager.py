"""Group commit and waiting requests: acks=all after the fsync, and failures of the disk."""

import asyncio
from dataclasses import replace
from pathlib import Path
from shutil import rmtree
from unittest.mock import Mock, patch

import pytest

from minikafka.broker.log.files import StorageError, StorageFailed
from minikafka.broker.metadata.image import PartitionImage
from minikafka.broker.replica import manager as manager_module
from minikafka.broker.replica.manager import ReplicaManager
from minikafka.broker.replica.partition import AppendResult, Partition
from minikafka.hosting.system.sockets import new_node_loop
from minikafka.protocol.errors import ErrorCode

from ...support.waiting import until
from ..in_process import SteppedLoop, batch_of, run_stepped
from .unreliable_files import BROKEN, FULL, SHORTAGE, UnreliableFiles, open_partition

NOW_MS = 1_700_000_000_000


class Produce:
    """A produce request with acks=all for some partitions."""

    def __init__(
        self, manager: ReplicaManager, *partitions: Partition, timeout_ms: int, batch: bytearray
    ) -> None:
        self._partitions = list(partitions)
        self.appended = [
            manager.append(each, memoryview(bytearray(batch)), NOW_MS) for each in partitions
        ]
        self.codes: list[ErrorCode] | None = None
        self.had_all_acks = False
        manager.finish_after_write(self, timeout_ms)

    def partitions(self) -> list[Partition]:
        return self._partitions

    def is_ready(self) -> bool:
        pairs = zip(self._partitions, self.appended, strict=True)
        return all(
            each.error_code or partition.is_removed or partition.high_watermark >= each.next_offset
            for partition, each in pairs
        )

    def finish(self) -> None:
        assert self.codes is None
        self.had_all_acks = self.is_ready()
        self.codes = [each.error_code for each in self.appended]

    def fail(self, error: Exception) -> None:
        raise error

    @property
    def is_answered(self) -> bool:
        """Whether the client has a response."""
        return self.codes is not None


class Patient:
    """A request that waits until its deadline."""

    is_finished = False

    def is_ready(self) -> bool:
        return False

    def finish(self) -> None:
        self.is_finished = True

    def fail(self, error: Exception) -> None:
        raise error


class Transfer(Patient):
    """A request that writes to partition 1 when partition 0 has a committed record."""

    produce: Produce | None = None

    def __init__(self, setting: Setting) -> None:
        self._setting = setting
        setting.manager.park(self, setting.partitions[:1], 60_000)

    def is_ready(self) -> bool:
        return self._setting.partitions[0].high_watermark > 0

    def finish(self) -> None:
        setting = self._setting
        self.produce = Produce(
            setting.manager, setting.partitions[1], timeout_ms=60_000, batch=batch_of()
        )


class Setting:
    """A manager with partitions on unreliable files."""

    def __init__(self, data_dir: Path, count: int = 2, flush: str = "fsync") -> None:
        self.files = UnreliableFiles()
        self.manager = ReplicaManager(self.files, asyncio.get_running_loop())
        self.failures: list[StorageFailed] = []
        self.manager.on_failure = self.failures.append
        self.partitions = [
            open_partition(self.files, data_dir, index=index, flush=flush) for index in range(count)
        ]
        for partition in self.partitions:
            self.manager.add(partition)
        self.files.flushes = 0

    def follow_silently(self, index: int) -> None:
        """Give a partition a second replica, which never fetches."""
        self.partitions[index].lead(PartitionImage(index, (1, 2), (1, 2), 1, 0, 1), {}, 0)

    def produce(
        self, *indexes: int, timeout_ms: int = 60_000, batch: bytearray | None = None
    ) -> Produce:
        """Handle one request for these partitions, as after a readable event."""
        wanted = [self.partitions[index] for index in indexes or (0,)]
        produce = Produce(self.manager, *wanted, timeout_ms=timeout_ms, batch=batch or batch_of())
        self.manager.settle()
        return produce


def test_requests_with_timeout_0_end_on_uvloop() -> None:
    """If a timer is due at once, uvloop returns a handle without a deadline (`when`)."""

    async def test() -> None:
        manager = ReplicaManager(UnreliableFiles(), asyncio.get_running_loop())
        waiting = [Patient(), Patient()]
        for each in waiting:
            manager.park(each, [], 0)
        await until(lambda: all(each.is_finished for each in waiting))

    with asyncio.Runner(loop_factory=new_node_loop) as runner:
        runner.run(test())


async def test_acks_all_is_answered_only_after_the_fsync(tmp_path: Path) -> None:
    setting = Setting(tmp_path)
    setting.files.hold()
    produce = setting.produce()
    await setting.files.held()
    assert not produce.is_answered
    assert setting.partitions[0].log.written_offset == 1
    setting.files.release()
    await setting.manager.flush_all()
    assert produce.codes == [ErrorCode.NONE]
    assert setting.partitions[0].high_watermark == 1


async def test_records_written_during_a_flush_wait_for_the_next(tmp_path: Path) -> None:
    setting = Setting(tmp_path)
    setting.files.hold()
    first = setting.produce()
    await setting.files.held()
    second = setting.produce()
    setting.files.release()
    await until(lambda: first.is_answered)
    assert not second.is_answered
    assert setting.partitions[0].high_watermark == 1
    await until(lambda: second.is_answered)
    assert setting.partitions[0].high_watermark == 2


async def test_one_flush_confirms_all_earlier_writes(tmp_path: Path) -> None:
    setting = Setting(tmp_path, count=5)
    setting.files.hold()
    produces = [setting.produce(0)]
    await setting.files.held()
    produces += [setting.produce(number % 5) for number in range(50)]
    setting.files.release()
    await setting.manager.flush_all()
    assert all(each.is_answered for each in produces)
    assert setting.files.flushes == 2


async def test_a_request_for_two_partitions_waits_for_both(tmp_path: Path) -> None:
    setting = Setting(tmp_path)
    produce = setting.produce(0, 1)
    await setting.manager.flush_all()
    assert produce.codes == [ErrorCode.NONE, ErrorCode.NONE]


async def test_a_request_may_repeat_a_partition(tmp_path: Path) -> None:
    setting = Setting(tmp_path)
    produce = setting.produce(0, 0)
    await setting.manager.flush_all()
    assert produce.codes == [ErrorCode.NONE, ErrorCode.NONE]


def test_an_append_after_the_end_of_the_lease_fails_even_before_the_timer_runs(
    tmp_path: Path,
) -> None:
    async def test(loop: SteppedLoop) -> None:
        setting = Setting(tmp_path)
        setting.manager.lease.renew(setting.manager.now_ms() + 1000)
        assert setting.produce(0).appended[0].error_code is ErrorCode.NONE
        loop.advance(1)
        refused = setting.produce(0)
        assert refused.appended[0].error_code is ErrorCode.NOT_LEADER_OR_FOLLOWER
        assert setting.partitions[0].log.log_end_offset == 1

    run_stepped(test)


def test_a_node_leads_until_its_lease_ends_and_again_when_it_is_extended(tmp_path: Path) -> None:
    async def test(loop: SteppedLoop) -> None:
        setting = Setting(tmp_path)
        manager, partition = setting.manager, setting.partitions[0]
        manager.lease.renew(manager.now_ms() + 1000)
        loop.advance(1)
        await until(lambda: manager.lease.is_suspended)
        assert not partition.is_leader
        manager.lease.renew(manager.now_ms() + 1000)
        assert partition.is_leader

    run_stepped(test)


async def test_a_suspension_ends_all_leaderships_before_it_wakes_a_request(tmp_path: Path) -> None:
    setting = Setting(tmp_path)
    request, seen = Patient(), []
    setting.manager.park(request, setting.partitions[:1], 60_000)
    request.is_ready = lambda: seen.append([each.is_leader for each in setting.partitions])
    setting.manager.lease.renew(0)
    assert seen == [[False, False]]


async def test_with_flush_os_the_write_is_enough(tmp_path: Path) -> None:
    setting = Setting(tmp_path, flush="os")
    produce = setting.produce()
    assert produce.codes == [ErrorCode.NONE]
    assert setting.files.flushes == 0


async def test_a_request_that_finishes_during_a_write_may_write_more(tmp_path: Path) -> None:
    setting = Setting(tmp_path, flush="os")
    transfer = Transfer(setting)
    setting.produce(0)
    assert transfer.produce is not None
    assert transfer.produce.codes == [ErrorCode.NONE]
    assert setting.partitions[1].log.written_offset == 1


async def test_an_event_without_a_produce_request_writes_nothing(tmp_path: Path) -> None:
    setting = Setting(tmp_path)
    setting.manager.settle()
    await setting.manager.flush_all()
    assert setting.files.flushes == 0


async def test_a_failed_fsync_ends_acknowledgements_and_is_reported(
    tmp_path: Path,
) -> None:
    setting = Setting(tmp_path)
    setting.files.flush_error = BROKEN
    produce = setting.produce()
    await until(lambda: setting.failures)
    later = setting.produce(1)
    await until(lambda: len(setting.failures) == 2)
    setting.files.flush_error = None  # A disk that seems to work again cannot be trusted.
    assert not produce.is_answered
    assert not later.is_answered
    assert [each.high_watermark for each in setting.partitions] == [0, 0]
    assert setting.failures == [BROKEN, BROKEN]


@pytest.mark.parametrize("error", [FULL, SHORTAGE], ids=["disk full", "no descriptors"])
async def test_a_full_disk_answers_with_an_error_and_later_appends_work(
    tmp_path: Path, error: StorageError
) -> None:
    setting = Setting(tmp_path)
    setting.files.append_error = error
    produce = setting.produce()
    assert produce.codes == [ErrorCode.KAFKA_STORAGE_ERROR]
    setting.files.append_error = None
    later = setting.produce()
    await setting.manager.flush_all()
    assert later.codes == [ErrorCode.NONE]
    assert later.appended[0].base_offset == 0
    assert setting.failures == []


async def test_a_full_disk_is_logged_once(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    setting = Setting(tmp_path)
    setting.files.append_error = FULL
    for _ in range(5):
        setting.produce()
    (line,) = caplog.messages
    assert "partition orders-0" in line
    assert str(FULL) in line


async def test_a_permanently_failing_write_gets_an_error_and_is_reported(tmp_path: Path) -> None:
    setting = Setting(tmp_path)
    setting.files.append_error = BROKEN
    produce = setting.produce()
    assert produce.codes == [ErrorCode.KAFKA_STORAGE_ERROR]
    assert len(setting.failures) == 1


async def test_a_write_that_fails_after_a_roll_does_not_become_readable(tmp_path: Path) -> None:
    setting = Setting(tmp_path, flush="os")
    setting.produce(0)
    log = setting.partitions[0].log
    log.options = replace(log.options, segment_bytes=len(batch_of()))
    log.on_roll = Mock(side_effect=BROKEN)
    assert setting.produce(0, 1).codes == [ErrorCode.KAFKA_STORAGE_ERROR, ErrorCode.NONE]
    assert [each.high_watermark for each in setting.partitions] == [1, 1]


def test_the_timeout_does_not_include_our_own_flush(tmp_path: Path) -> None:
    async def test(loop: SteppedLoop) -> None:
        setting = Setting(tmp_path)
        setting.files.hold()
        first = setting.produce(timeout_ms=1)
        await setting.files.held()
        second = setting.produce(timeout_ms=0)
        loop.advance(3600)
        await asyncio.sleep(0)
        assert not first.is_answered
        assert not second.is_answered
        setting.files.release()
        await setting.manager.flush_all()
        assert first.had_all_acks
        assert second.had_all_acks

    run_stepped(test)


def test_the_timeout_bounds_the_wait_for_followers(tmp_path: Path) -> None:
    async def test(loop: SteppedLoop) -> None:
        setting = Setting(tmp_path)
        setting.follow_silently(0)
        setting.files.hold()
        late, early = setting.produce(timeout_ms=90_000), setting.produce(timeout_ms=20_000)
        loop.advance(100)
        setting.files.release()
        await setting.manager.flush_all()
        loop.advance(19)
        await asyncio.sleep(0)
        assert not early.is_answered
        loop.advance(2)
        await until(lambda: early.is_answered)
        assert not early.had_all_acks
        assert not late.is_answered
        loop.advance(70)
        await until(lambda: late.is_answered)

    run_stepped(test)


@pytest.mark.parametrize("flush", ["fsync", "os"])
@pytest.mark.parametrize("timeout_ms", [0, -1, -(2**31)])
async def test_with_timeout_0_no_request_waits_for_followers(
    tmp_path: Path, timeout_ms: int, flush: str
) -> None:
    setting = Setting(tmp_path, flush=flush)
    setting.follow_silently(0)
    produce = setting.produce(timeout_ms=timeout_ms)
    await until(lambda: produce.is_answered)
    assert not produce.had_all_acks


async def test_a_repeated_batch_waits_for_the_current_flush(tmp_path: Path) -> None:
    setting = Setting(tmp_path)
    setting.files.hold()
    setting.produce(batch=batch_of(producer=(7, 0, 0)))
    await setting.files.held()
    again = setting.produce(timeout_ms=0, batch=batch_of(producer=(7, 0, 0)))
    setting.files.release()
    await setting.manager.flush_all()
    assert again.had_all_acks


async def test_removing_a_partition_ends_its_waiting_requests(tmp_path: Path) -> None:
    setting = Setting(tmp_path)
    setting.files.hold()
    produce = setting.produce()
    await setting.files.held()
    assert setting.manager.remove("orders", 0) is setting.partitions[0]
    assert produce.is_answered
    assert setting.manager.find("orders", 0) is None
    assert setting.manager.remove("orders", 0) is None
    other = setting.produce(1)
    setting.files.release()
    await setting.manager.flush_all()
    assert other.codes == [ErrorCode.NONE]


async def test_a_removed_partition_does_not_block_a_flush(tmp_path: Path) -> None:
    setting = Setting(tmp_path)
    setting.files.hold()
    setting.produce(1)
    await setting.files.held()
    produce = setting.produce(0, 1)
    removed = setting.manager.remove("orders", 0)
    assert removed is not None
    removed.log.release_files()
    setting.files.release()
    await setting.manager.flush_all()
    assert produce.is_answered
    assert setting.partitions[1].high_watermark == 2


async def test_an_append_to_a_removed_partition_does_not_block_the_flush_of_others(
    tmp_path: Path,
) -> None:
    """The next request of a transaction does this if its partition moves to another broker."""
    setting = Setting(tmp_path)
    setting.files.hold()
    setting.produce(1)
    await setting.files.held()
    setting.produce(0)
    removed = setting.manager.remove("orders", 0)
    assert removed is not None
    removed.log.release_files()
    rmtree(removed.log.directory)
    refused = setting.produce(0)
    produce = setting.produce(1)
    setting.files.release()
    await setting.manager.flush_all()
    assert refused.codes == [ErrorCode.NOT_LEADER_OR_FOLLOWER]
    assert produce.codes == [ErrorCode.NONE]


async def test_too_many_unflushed_bytes_pause_reading_from_clients(tmp_path: Path) -> None:
    setting = Setting(tmp_path)
    setting.files.hold()
    with patch.object(manager_module, "MAX_UNFLUSHED_BYTES", 150):
        setting.produce()
        assert not setting.manager.is_full
        setting.produce()
        setting.produce()
    assert setting.manager.is_full
    woken: list[bool] = []
    setting.manager.wait_for_room(lambda: woken.append(setting.manager.is_full))
    setting.files.release()
    await setting.manager.flush_all()
    assert woken == [False]
    setting.produce()
    await setting.manager.flush_all()
    assert woken == [False]


async def test_a_stop_ends_all_waiting_requests(tmp_path: Path) -> None:
    setting = Setting(tmp_path)
    setting.files.hold()
    produce = setting.produce()
    setting.manager.stop()
    assert produce.is_answered
    setting.files.release()
    await setting.manager.flush_all()


def test_a_failed_append_has_no_offset() -> None:
    appended = AppendResult()
    appended.base_offset, appended.next_offset = 5, 6
    appended.fail(ErrorCode.KAFKA_STORAGE_ERROR, "full")
    assert (appended.base_offset, appended.next_offset) == (-1, -1)
