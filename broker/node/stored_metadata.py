"""The metadata in the directory of a stopped node, for the commands that work on one."""

from collections.abc import Sequence

from ...protocol.primitives import ProtocolError
from ..log import checkpoints
from ..log.files import Files
from ..log.offset_checkpoints import OffsetCheckpoints
from ..metadata.image import Image
from ..metadata.snapshot_file import SnapshotFile
from ..raft.messages import Batch, ReplicaKey, UnknownRecord
from ..raft.metadata_log import METADATA_LOG, MetadataLog
from ..raft.quorum_state import QuorumState
from ..raft.records import MetadataRecord
from ..runtime.process import WallClock


class StoredMetadata:
    """The metadata in a data directory, committed or not. The caller locks the directory.

    Raises CorruptLog, CorruptCheckpoint, UnknownRecord or StorageError if it cannot be read.
    """

    def __init__(
        self, files: Files, data_dir: str, owner: checkpoints.MetaProperties, clock: WallClock
    ) -> None:
        self.files, self.data_dir, self.clock = files, data_dir, clock
        self.owner = ReplicaKey(owner.node_id, checkpoints.encode_uuid(owner.directory_id))
        self.state = QuorumState(files, data_dir, self.owner, is_only_voter=False)
        self.image = Image()
        self.last_change_ms = 0
        """The wall clock time of the last record."""
        confirmed = OffsetCheckpoints(files, data_dir).find(METADATA_LOG)
        snapshot, start_offset = SnapshotFile(files, data_dir).load(), 0
        prefix = snapshot.prefix if snapshot else None
        self.log = MetadataLog.open(files, data_dir, clock, confirmed, prefix)
        if snapshot and self.log.has_prefix:
            self.image, start_offset = snapshot.image, snapshot.prefix.end_offset
        try:
            self._replay(start_offset)
        except BaseException:
            self.close()
            raise

    @property
    def epoch(self) -> int:
        """The latest epoch of the quorum that the node has known."""
        return self.state.latest_vote(self.log).epoch

    async def append(self, epoch: int, records: Sequence[MetadataRecord]) -> None:
        """Append one batch, durably. The image stays as it is."""
        start_offset = self.log.end_offset
        await self.log.append([Batch(epoch, start_offset, start_offset + len(records), records)])

    def close(self) -> None:
        """Close the metadata log."""
        self.log.close()

    def _replay(self, start_offset: int) -> None:
        try:
            for _, records in self.log.records(max(start_offset - 1, 0), self.log.end_offset):
                for record in records:
                    self.last_change_ms = record.timestamp
                    if record.offset >= start_offset:
                        self.image.replay(record)
        except ProtocolError as error:
            raise UnknownRecord(f"cannot read the metadata log: {error}") from error
