"""Producer ids, of which every idempotent producer gets one.

The active controller reserves blocks of ids for the brokers, and each broker gives the ids of its
block to producers. No id is ever given twice; those left in a block at a restart are skipped.
A broker of a cluster keeps spare ids, so that producers can start while there is no controller.

After a restore, the metadata lacks the latest blocks, whose producers may still run. If a new
producer got one of their ids, the records of one would be dropped as duplicates of the other's. So
each block begins a random distance after the last. A clock would not do: it may once have been
ahead.
"""

import asyncio
from collections.abc import Callable

from ...protocol.control import Refused, ReservedProducerIds, ReserveProducerIds
from ...protocol.errors import ErrorCode
from ..metadata.image import Image
from ..metadata.records import ProducerIdsReserved
from ..raft.link import ControllerUnavailable
from .command import CommandResult
from .controller import Controller

PRODUCER_IDS_PER_BLOCK = 1000
MAX_SKIPPED_IDS = 1 << 32
"""A block meets a given lost one in one of two million cases. The ids stay below 2^53, which
JavaScript counts exactly, for four million blocks."""
MIN_SPARE_IDS = PRODUCER_IDS_PER_BLOCK // 2
TIMEOUT_MS = 5000
RETRY_S = 0.5


class ProducerIds:
    """Gives unique producer ids to producers, from blocks that the controller reserves."""

    def __init__(self, controller: Controller, broker_id: int) -> None:
        self._controller = controller
        self._broker_id = broker_id
        self._next: int = 0
        self._end: int = 0
        self._lock = asyncio.Lock()
        self._was_taken = asyncio.Event()

    async def take(self) -> int | ErrorCode:
        """Return an unused producer id, or the error that prevented the reservation of more."""
        if self._next == self._end:
            broker = self._controller.image.brokers.get(self._broker_id)
            if broker is None:
                return ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
            if error := await self._refill(1, broker.epoch):
                return error
        self._next += 1
        self._was_taken.set()
        return self._next - 1

    async def keep_spare(self, broker_epoch: Callable[[], int]) -> None:
        """Reserve ids before they are needed; runs until it is cancelled.

        `broker_epoch` returns the epoch of this broker's registration. The metadata has it only
        later, and the first ids should be here by the time that the broker serves clients.
        """
        while True:
            self._was_taken.clear()
            if await self._refill(MIN_SPARE_IDS, broker_epoch()):
                await asyncio.sleep(RETRY_S)
            else:
                await self._was_taken.wait()

    async def _refill(self, min_count: int, broker_epoch: int) -> ErrorCode:
        """Replace the block with a new one, if it has fewer than `min_count` ids left."""
        async with self._lock:  # Requests that arrive during a reservation share the new block.
            if self._end - self._next < min_count:
                block = await self._reserve(broker_epoch)
                if isinstance(block, ErrorCode):
                    return block
                self._next, self._end = block.first, block.first + block.count
            return ErrorCode.NONE

    async def _reserve(self, broker_epoch: int) -> ReservedProducerIds | ErrorCode:
        request = ReserveProducerIds(self._broker_id, broker_epoch)
        try:
            response: ReservedProducerIds | Refused = await self._controller.request_decision(
                request, TIMEOUT_MS
            )
        except ControllerUnavailable:
            return ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
        if isinstance(response, ReservedProducerIds):
            return response
        # This broker is registering again, or the controller has changed or has a full disk. Kafka
        # has one error for all of these, and some producers give up after any other.
        return ErrorCode.COORDINATOR_LOAD_IN_PROGRESS


def reserve_producer_ids(image: Image, broker_id: int, skipped: int = 0) -> CommandResult:
    """Reserve a block of producer ids after `skipped` unused ones; `value` is the first id."""
    first = image.next_producer_id + skipped
    record = ProducerIdsReserved(
        broker_id=broker_id, next_producer_id=first + PRODUCER_IDS_PER_BLOCK
    )
    return CommandResult([record], value=first)
