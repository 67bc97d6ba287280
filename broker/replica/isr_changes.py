"""Sends the proposed ISR changes of this node's partitions to the controller.

    partition proposes -> waiting -> one AlterPartition for all waiting -> responses -> partitions

Only one request is in flight, so that the controller sees the changes in order. Changes without a
final response are sent again after RETRY_MS, as long as the partition still proposes them.
`in_sync` has the rules.
"""

import asyncio
from collections.abc import Awaitable, Callable

from ...protocol.control import (
    AlteredPartition,
    AlteredPartitions,
    AlterPartition,
    IsrMember,
    PartitionIsr,
    Refused,
)
from ...protocol.errors import ErrorCode
from ..runtime.tasks import start_task
from .in_sync import IsrProposal
from .manager import ReplicaManager
from .partition import Partition

RETRY_MS = 100
MAX_ASKED = 1000
"""Maximum number of partitions in one request to the controller."""

type Send = Callable[[AlterPartition], Awaitable[AlteredPartitions | Refused | None]]
"""Sends a request to the active controller; None if there is no controller or no response."""


class IsrChanges:
    """Sends the proposed ISRs of this node's partitions to the controller.

    `broker_epoch` returns the epoch of the node's registration.
    """

    def __init__(
        self,
        broker_id: int,
        broker_epoch: Callable[[], int],
        send: Send,
        replicas: ReplicaManager,
    ) -> None:
        self._broker_id = broker_id
        self._broker_epoch = broker_epoch
        self._send = send
        self._replicas = replicas
        self._waiting: dict[Partition, None] = {}
        self._working: asyncio.Task[None] | None = None

    def propose(self, partition: Partition) -> None:
        """Send the partition's `isr_proposal` to the controller with the next request."""
        self._waiting[partition] = None
        if self._working is None:
            self._working = start_task(self._work(), "changing ISRs")

    async def stop(self) -> None:
        """Stop sending ISR changes to the controller."""
        if self._working is not None:
            self._working.cancel()
            await asyncio.wait([self._working])

    async def _work(self) -> None:
        try:
            while self._waiting:
                if not await self._send_once():
                    await asyncio.sleep(RETRY_MS / 1000)
        finally:
            self._working = None

    async def _send_once(self) -> bool:
        """Send up to MAX_ASKED proposed ISRs; return False if some have to be sent again."""
        waiting = list(self._waiting)[:MAX_ASKED]
        for partition in waiting:
            del self._waiting[partition]
        asked = [
            (partition, proposal)
            for partition in waiting
            if (proposal := partition.isr_proposal) is not None
        ]
        if not asked:
            return True
        wanted = tuple(_partition_isr(*each) for each in asked)
        answer = await self._send(AlterPartition(self._broker_id, self._broker_epoch(), wanted))
        altered = answer.partitions if isinstance(answer, AlteredPartitions) else ()
        errors = {(each.topic_id, each.index): _error(each) for each in altered}
        is_done = True
        for partition, proposal in asked:
            key = partition.topic_id, partition.index
            error = errors.get(key, ErrorCode.REQUEST_TIMED_OUT)
            if self._replicas.isr_answered(partition, proposal, error):
                self._waiting[partition] = None
                is_done = False
        return is_done


def _partition_isr(partition: Partition, proposal: IsrProposal) -> PartitionIsr:
    members = tuple(IsrMember(*member) for member in proposal.members)
    return PartitionIsr(
        partition.topic_id,
        partition.index,
        proposal.leader_epoch,
        proposal.partition_epoch,
        members,
    )


def _error(altered: AlteredPartition) -> ErrorCode:
    """Return the error code in the controller's response; unknown codes count as temporary."""
    try:
        return ErrorCode[altered.error]
    except KeyError:
        return ErrorCode.UNKNOWN_SERVER_ERROR
