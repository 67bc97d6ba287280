"""Continues a cluster from the directory of one voter, after the others have lost their majority.

`QuorumRecovery` appends records to this voter's metadata log that take the vote from all other
disks (see `raft.voters`). The other voters then start without metadata, elect it, and copy its log.
`data_dir.forget_metadata` prepares those that still have their partitions.

The records have a much higher epoch than the log, and one that no other voter would choose. The
lost voters may have gone on without this one, or a second directory may be recovered by mistake,
and Raft takes two logs for equal if they have the same epoch at an offset.
"""

from collections import deque

from ..controller.controller import MAX_CHANGES_PER_BATCH
from ..controller.partitions import all_partitions
from ..controller.voters import recover_quorum
from ..raft.peers import ForeignDirectory
from ..raft.quorum_state import EPOCHS_PER_VOTER
from .stored_metadata import StoredMetadata

EPOCHS_PER_RECOVERY = 100 * EPOCHS_PER_VOTER


class QuorumRecovery:
    """The recovery from a directory; ForeignDirectory unless it is of one of several voters."""

    def __init__(self, stored: StoredMetadata) -> None:
        self._stored, self._image, self._survivor = stored, stored.image, stored.owner
        self._check_voters()
        deque(stored.log.verify(), 0)  # The other voters will copy all of it.

    def absent_partitions(self) -> list[str]:
        """Return the partitions without a replica in this directory, as TOPIC-PARTITION."""
        return [
            f"{topic.name}-{each.index}"
            for topic, each in all_partitions(self._image)
            if self._survivor.node_id not in each.replicas
        ]

    def lagging_partitions(self) -> list[str]:
        """Return the partitions whose replica in this directory was neither in ISR nor in ELR."""
        return [
            f"{topic.name}-{each.index}"
            for topic, each in all_partitions(self._image)
            if self._survivor.node_id in {*each.replicas} - {*each.isr, *each.elr}
        ]

    async def recover(self) -> None:
        """Make this directory the only one with a vote; durable on return."""
        records = recover_quorum(self._image, self._survivor)
        rank = sorted(self._image.voter_ids).index(self._survivor.node_id)
        epoch = (self._stored.epoch // EPOCHS_PER_RECOVERY + 2) * EPOCHS_PER_RECOVERY
        epoch += rank * EPOCHS_PER_VOTER
        for first in range(0, len(records), MAX_CHANGES_PER_BATCH):
            await self._stored.append(epoch, records[first : first + MAX_CHANGES_PER_BATCH])

    def _check_voters(self) -> None:
        node_id = self._survivor.node_id
        if not self._image.voter_ids:
            raise ForeignDirectory("it has no metadata; use the directory of another voter")
        if node_id not in self._image.voter_ids:
            raise ForeignDirectory(f"node {node_id} is not a voter; use the directory of a voter")
        if len(self._image.voter_ids) == 1:
            raise ForeignDirectory(f"node {node_id} is the only voter, and needs no recovery")
