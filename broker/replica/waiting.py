"""Lets a coroutine wait in the purgatory for the high watermark of a partition."""

import asyncio

from .manager import ReplicaManager
from .partition import Partition


async def wait_for_high_watermark(
    replicas: ReplicaManager, partition: Partition, offset: int, timeout_ms: int
) -> None:
    """Return when the high watermark has reached `offset`, or after `timeout_ms`."""
    over: asyncio.Future[None] = asyncio.get_running_loop().create_future()
    wait = HighWatermarkWait(partition, offset, over)
    if not wait.is_ready():
        number = replicas.park(wait, [partition], timeout_ms)
        try:
            await over
        finally:
            replicas.cancel(number)


class HighWatermarkWait:
    """Waits until the high watermark reaches `offset`, and then completes `over`."""

    __slots__ = ("_offset", "_over", "_partition")

    def __init__(self, partition: Partition, offset: int, over: asyncio.Future[None]) -> None:
        self._partition = partition
        self._offset = offset
        self._over = over

    def is_ready(self) -> bool:
        """Whether the high watermark has reached the offset."""
        return self._partition.high_watermark >= self._offset

    def finish(self) -> None:
        """Wake the task that waits for the high watermark."""
        if not self._over.done():
            self._over.set_result(None)

    def fail(self, error: Exception) -> None:
        """Raise the error in the task that waits for the high watermark."""
        if not self._over.done():
            self._over.set_exception(error)
