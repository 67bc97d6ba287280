"""The file `restored`, with which a node tells its cluster that it comes from a backup.

It has the leader epoch for new partitions (`protocol/restored_epochs.py`), and a checksum. The node
sends this epoch with its registration, before it serves any client, and then removes the file. The
controller moves the epochs like any other change, so a crash or an unmarked node does no harm.
"""

from typing import TYPE_CHECKING

from ...protocol.crc32c import crc32c
from ...protocol.restored_epochs import first_epoch_after_restore
from ..log import checkpoints
from ..log.files import Files
from ..raft.peers import ForeignDirectory

if TYPE_CHECKING:
    from .stored_metadata import StoredMetadata

RESTORED = "restored"


def write_marker(stored: StoredMetadata) -> None:
    """Mark a directory as restored; raises ForeignDirectory and StorageError."""
    image, now_ms = stored.image, stored.clock.now_ms()
    if image.created_ms is None:
        raise ForeignDirectory("it has no metadata; restore the backup first")
    ages_ms = now_ms - stored.last_change_ms, now_ms - image.created_ms
    epoch = first_epoch_after_restore(image.first_leader_epoch, *ages_ms)
    stored.files.write_atomically(f"{stored.data_dir}/{RESTORED}", _with_checksum(b"%d" % epoch))


def read_marker(files: Files, data_dir: str) -> int:
    """Return the epoch in the marker, or 0 without one; raises CorruptCheckpoint."""
    return checkpoints.load(files, f"{data_dir}/{RESTORED}", _decode) or 0


def _with_checksum(epoch: bytes) -> bytes:
    return b"%b %d\n" % (epoch, crc32c(epoch))


def _decode(data: bytes) -> int:
    epoch = data.partition(b" ")[0]
    if not epoch.isdigit() or data != _with_checksum(epoch):
        raise checkpoints.CorruptCheckpoint("it is damaged; run `minikafka mark-restored` again")
    return int(epoch)
