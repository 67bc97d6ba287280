"""Continues a cluster from the directory of one voter, after the others have lost their majority.

`QuorumRecovery` appends records to this voter's metadata log that take the vote from all other
disks (see `raft.voters`). The other voters then start without metadata, elect it, and copy its log.
`data_dir.forget_metadata` prepares those that still have their partitions.

The records have a much higher epoch than the log, and one that no other voter would choose. The
lost voters may have gone on without this one, or a second directory may be recovered by mistake,
and Raft takes two logs for equal if they have the same epoch at an offset.
"""

from ...protocol.primitives import ProtocolError
from ..controller.controller import MAX_CHANGES_PER_BATCH
from ..controller.partitions import all_partitions
from ..controller.voters import recover_quorum
from ..log import checkpoints
from ..log.files import Files
from ..log.offset_checkpoints import OffsetCheckpoints
from ..metadata.image import Image
from ..metadata.records import decode
from ..raft.messages import Batch, ReplicaKey, UnknownRecord
from ..raft.metadata_log import METADATA_LOG, MetadataLog
from ..raft.peers import ForeignDirectory
from ..raft.quorum_state import QuorumState
from ..runtime.process import WallClock

EPOCHS_PER_RECOVERY = 100_000
EPOCHS_PER_VOTER = 1000


class QuorumRecovery:
    """The metadata in a data directory, committed or not. The caller locks the directory.

    Raises ForeignDirectory if it is not that of one of several voters; CorruptLog,
    CorruptCheckpoint, UnknownRecord or StorageError if it cannot be read.
    """

    def __init__(self, files: Files, data_dir: str, owner: checkpoints.MetaProperties) -> None:
        self.survivor = ReplicaKey(owner.node_id, checkpoints.encode_uuid(owner.directory_id))
        self.last_epoch = self.last_change_ms = 0
        """The epoch and the wall clock time of the last metadata record."""
        self._image = Image()
        confirmed = OffsetCheckpoints(files, data_dir).find(METADATA_LOG)
        self._log = MetadataLog.open(files, data_dir, WallClock(), confirmed)
        try:
            self.voter_ids = self._log.initial_voters()
            self._check_voters()
            self._replay()
            state = QuorumState(files, data_dir, self.survivor, is_only_voter=False)
            self._epoch = state.latest_vote(self._log).epoch
        except BaseException:
            self.close()
            raise

    @property
    def end_offset(self) -> int:
        """Return the end of the metadata log."""
        return self._log.end_offset

    def absent_partitions(self) -> list[str]:
        """Return the partitions without a replica in this directory, as TOPIC-PARTITION."""
        return [
            f"{topic.name}-{each.index}"
            for topic, each in all_partitions(self._image)
            if self.survivor.node_id not in each.replicas
        ]

    def lagging_partitions(self) -> list[str]:
        """Return the partitions whose replica in this directory was neither in ISR nor in ELR."""
        return [
            f"{topic.name}-{each.index}"
            for topic, each in all_partitions(self._image)
            if self.survivor.node_id in {*each.replicas} - {*each.isr, *each.elr}
        ]

    async def recover(self) -> None:
        """Make this directory the only one with a vote; durable on return."""
        records = recover_quorum(self._image, self.survivor)
        rank = sorted(self.voter_ids).index(self.survivor.node_id)
        epoch = (self._epoch // EPOCHS_PER_RECOVERY + 2) * EPOCHS_PER_RECOVERY
        epoch += rank * EPOCHS_PER_VOTER
        for first in range(0, len(records), MAX_CHANGES_PER_BATCH):
            some, start = records[first : first + MAX_CHANGES_PER_BATCH], self._log.end_offset
            await self._log.append([Batch(epoch, start, start + len(some), some)])

    def close(self) -> None:
        """Close the metadata log."""
        self._log.close()

    def _check_voters(self) -> None:
        node_id = self.survivor.node_id
        if not self.voter_ids:
            raise ForeignDirectory("it has no metadata; use the directory of another voter")
        if node_id not in self.voter_ids:
            raise ForeignDirectory(f"node {node_id} is not a voter; use the directory of a voter")
        if len(self.voter_ids) == 1:
            raise ForeignDirectory(f"node {node_id} is the only voter, and needs no recovery")

    def _replay(self) -> None:
        try:
            for epoch, records in self._log.records(0, self._log.end_offset):
                for record in records:
                    self._image.apply(decode(record.value))
                    self.last_epoch, self.last_change_ms = epoch, record.timestamp
        except (ProtocolError, KeyError, TypeError, ValueError) as error:
            raise UnknownRecord(f"cannot read the metadata log: {error!r}") from error
