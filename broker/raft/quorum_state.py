"""What a node has promised to the quorum: its vote, and the records that it has acknowledged.

    quorum-state      the epoch and the vote, in Kafka's JSON format, which has no checksum
    quorum-manifest   line 1: the same; line 2: the end of the metadata log, and a checksum of its
                      epochs up to there; line 3: the CRC-32C of both lines

Each file alone could be missing or an older version without any sign of it. A vote is therefore
flushed to both before another node learns of it, and the later of the two counts.

The manifest also shows a log that has lost its last batches, which the checkpoints do not know yet,
or that has a flipped bit in an epoch, which the checksum of a batch does not cover. It is flushed
after each append, before the records are acknowledged.
A stored manifest may be outdated. An invalid or missing one is ignored.

A sole voter writes neither file: no other node can ever lead, and the first record of its new epoch
is on disk before any message depends on it.
"""

import json
import logging
from collections.abc import Generator
from contextlib import contextmanager
from typing import NamedTuple, cast

from ...protocol.crc32c import crc32c
from ..log import checkpoints
from ..log.checkpoints import CorruptCheckpoint
from ..log.files import CorruptLog, File, Files, StorageError, StorageFailed
from ..log.recovery import Confirmed
from .messages import NO_NODE, ReplicaKey, Vote
from .metadata_log import MetadataLog

QUORUM_STATE = "quorum-state"
QUORUM_STATE_VERSION = 1
QUORUM_MANIFEST = "quorum-manifest"
EPOCHS_PER_VOTER = 1000
"""`recover-quorum` begins an epoch that is a multiple of this, and saves no vote for it."""

log = logging.getLogger("minikafka.controller")


class Manifest(NamedTuple):
    """The content of `quorum-manifest`."""

    vote: Vote
    end_offset: int
    epochs_checksum: int


class QuorumState:
    """The two files of a data directory; call `check` first, and then one write at a time."""

    def __init__(self, files: Files, data_dir: str, me: ReplicaKey, *, is_only_voter: bool) -> None:
        self.vote = Vote()
        """The latest vote, after `check`."""
        self.is_only_voter = is_only_voter
        self._files = files
        self._data_dir = data_dir
        self._me = me
        self._state_path = f"{data_dir}/{QUORUM_STATE}"
        self._manifest_path = f"{data_dir}/{QUORUM_MANIFEST}"
        self._saved: Vote | None = None
        self._damage: CorruptCheckpoint | None = None
        try:
            self._saved = checkpoints.load(files, self._state_path, decode_vote)
        except CorruptCheckpoint as error:
            self._damage = error
        self._manifest = None if is_only_voter else self._load_manifest()

    @property
    def saved_end(self) -> int:
        """The end of the log in the manifest that the start has found; 0 without one."""
        return self._manifest.end_offset if self._manifest else 0

    @property
    def has_followed(self) -> bool:
        """Whether the saved epoch has come from another node, which a sole voter's never does."""
        saved = self._manifest.vote if self._manifest else self._saved
        if saved is None or not saved.epoch:
            return False
        return saved.candidate is None or saved.candidate.node_id != self._me.node_id

    def confirmed(self, in_checkpoints: Confirmed) -> Confirmed:
        """Return the offsets for `MetadataLog.open`: acknowledged records must not be missing."""
        high_watermark = max(in_checkpoints.high_watermark, self.saved_end)
        return in_checkpoints._replace(high_watermark=high_watermark)

    def check(self, metadata: MetadataLog) -> None:
        """Find the latest vote; raises CorruptCheckpoint if it is lost, and CorruptLog."""
        manifest = self._manifest
        if manifest and not _has_right_epochs(metadata, manifest):
            reason = f"the epochs of its batches differ from those in {self._manifest_path}"
            raise CorruptLog(metadata.directory, 0, reason)
        self.load_vote(metadata)

    def load_vote(self, metadata: MetadataLog) -> None:
        """Find the latest vote, without a check of the log; raises CorruptCheckpoint."""
        if (manifest := self._manifest) is not None:
            if manifest.vote != self._saved:
                log.warning("restoring %s from %s", self._state_path, QUORUM_MANIFEST)
        elif self._damage is not None and not self.is_only_voter:
            raise self._damage
        elif self._saved is None and metadata.end_offset and not self.is_only_voter:
            raise CorruptCheckpoint(f"{self._state_path} is missing")
        self.vote = self.latest_vote(metadata)

    def latest_vote(self, metadata: MetadataLog) -> Vote:
        """Return the saved vote, unless the log has a later epoch: its vote then counts as used."""
        saved = self._manifest.vote if self._manifest else self._saved or Vote()
        return saved if saved.epoch >= metadata.last_epoch else Vote(metadata.last_epoch, self._me)

    async def save_vote(self, vote: Vote, metadata: MetadataLog) -> None:
        """Write a vote to both files and flush them, without blocking the event loop."""
        await self._save(self._contents(vote, metadata, metadata.end_offset))
        self.vote = vote

    def try_saving(self, metadata: MetadataLog) -> None:
        """Write and remove the temporary files of a vote, without a flush; raises StorageError."""
        contents = self._contents(self.vote, metadata, metadata.end_offset)
        for temporary in [self._files.write_temporary(*each) for each in contents.items()]:
            temporary.close()
            self._files.unlink(temporary.path)

    async def before_truncation(self, metadata: MetadataLog, offset: int) -> None:
        """Save durably that the log may end at `offset`."""
        await self._save(self._contents(self.vote, metadata, offset))

    async def after_append(self, metadata: MetadataLog) -> None:
        """Save the new end of the log durably, unless the disk is full; raises StorageFailed."""
        if self.is_only_voter:
            return
        content = self._contents(self.vote, metadata, metadata.end_offset)[self._manifest_path]
        with _unless_full():
            await self._save({self._manifest_path: content})

    def restore(self, metadata: MetadataLog) -> list[str]:
        """Write the files that are not up to date, unless the disk is full; return their paths."""
        restored: list[str] = []
        if self.is_only_voter or self.vote == Vote():
            return restored
        with _unless_full():
            for path, content in self._contents(self.vote, metadata, metadata.end_offset).items():
                if checkpoints.restore(self._files, path, content):
                    restored.append(path)
        return restored

    def _load_manifest(self) -> Manifest | None:
        """Return the manifest, unless it is invalid or older than `quorum-state`."""
        try:
            manifest = checkpoints.load(self._files, self._manifest_path, decode_manifest)
        except CorruptCheckpoint:
            return None
        if manifest is None or _order(manifest.vote) < _order(self._saved or Vote()):
            return None
        return manifest

    def _contents(self, vote: Vote, metadata: MetadataLog, end_offset: int) -> dict[str, bytes]:
        manifest = Manifest(vote, end_offset, metadata.epochs_checksum(end_offset))
        return {self._state_path: encode_vote(vote), self._manifest_path: encode_manifest(manifest)}

    async def _save(self, contents: dict[str, bytes]) -> None:
        files = self._files
        # Without the wait, `after_append` would leave an old manifest, which counts as damaged.
        written: list[File] = await files.when_possible(
            lambda: [files.write_temporary(*each) for each in contents.items()]
        )
        await files.flush(written)
        for temporary, path in zip(written, contents, strict=True):
            temporary.close()
            files.rename(temporary.path, path)
        await files.flush([self._data_dir])


@contextmanager
def _unless_full() -> Generator[None]:
    try:
        yield
    except StorageFailed:
        raise
    except StorageError as error:
        log.debug("%s", error)


def _has_right_epochs(metadata: MetadataLog, manifest: Manifest) -> bool:
    """Return whether the epochs of the log agree with the manifest.

    A crash can leave batches after the manifest's end. A node saves an epoch before it appends in
    it, so a higher one there is a flipped bit, with which an outdated log would win an election.
    """
    known_epoch = max(manifest.vote.epoch, metadata.epoch_at(manifest.end_offset - 1))
    if metadata.last_epoch > known_epoch and metadata.last_epoch % EPOCHS_PER_VOTER:
        return False
    return manifest.epochs_checksum == metadata.epochs_checksum(manifest.end_offset)


def _order(vote: Vote) -> tuple[int, bool]:
    return vote.epoch, vote.candidate is not None


def encode_manifest(manifest: Manifest) -> bytes:
    """Return the content of the file `quorum-manifest`."""
    lines = b"%b\n%d %d\n" % (encode_vote(manifest.vote), *manifest[1:])
    return b"%b%d\n" % (lines, crc32c(lines))


def decode_manifest(data: bytes) -> Manifest:
    """Return the content of `quorum-manifest`; raises CorruptCheckpoint."""
    try:
        vote, numbers, _ = data.splitlines()
        end_offset, epochs_checksum = map(int, numbers.split())
    except ValueError:
        raise CorruptCheckpoint("a line is missing or has the wrong format") from None
    manifest = Manifest(decode_vote(vote), end_offset, epochs_checksum)
    if encode_manifest(manifest) != data:
        raise CorruptCheckpoint("the checksum is wrong")
    return manifest


def encode_vote(vote: Vote) -> bytes:
    """Return the content of the file `quorum-state` for a vote, in Kafka's JSON format."""
    candidate = vote.candidate or ReplicaKey(NO_NODE, "")
    content = {
        "data_version": QUORUM_STATE_VERSION,
        "leaderEpoch": vote.epoch,
        "votedId": candidate.node_id,
        "votedDirectoryId": candidate.directory_id,
    }
    return json.dumps(content, separators=(",", ":")).encode()


def decode_vote(data: bytes) -> Vote:
    """Return the vote in the content of `quorum-state`; raises CorruptCheckpoint."""
    try:
        content = cast(object, json.loads(data))
    except ValueError:
        raise CorruptCheckpoint("not valid JSON") from None
    values = cast(dict[str, object], content) if isinstance(content, dict) else {}
    if values.get("data_version") != QUORUM_STATE_VERSION:
        version = values.get("data_version")
        raise CorruptCheckpoint(
            f"unsupported version {version!r}, this release reads version {QUORUM_STATE_VERSION}"
        )
    match values:
        case {"leaderEpoch": int(epoch), "votedId": int(node_id), "votedDirectoryId": str(disk)}:
            if epoch >= 0 and not isinstance(epoch, bool):
                return Vote(epoch, ReplicaKey(node_id, disk) if node_id != NO_NODE else None)
        case _:
            pass
    raise CorruptCheckpoint("the epoch or the vote is missing or invalid")
