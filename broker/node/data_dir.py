"""The files of a data directory that describe the node as a whole, and how its last run ended.

    .lock                  held while a node runs
    meta.properties        the ids of the node, its cluster and its disk
    the checkpoints        which records the logs must contain (`log/offset_checkpoints.py`)
    the clean marker       written last at a clean shutdown, deleted before a partition is opened
    the note of the run    the flush mode, boot and release of the last run (`log/last_run.py`)
    restored               from `mark-restored` to the next registration (`restore_marker.py`)
    reserved-space         room for these files on a full volume (`log/reserve.py`)
    security/              the files of `--secure` (`security/directory.py`)

A node that was started alone writes `meta.properties` when its cluster is created. A node of a
larger cluster writes its disk's id before its first vote, and adds the cluster's id when it learns
it.

The disk's id (*directory id*) distinguishes a voter from the same node with an empty directory,
which no longer knows its votes (KIP-853). A node that has lost its vote takes a
new id for the same reason, and keeps its partitions (`forget_metadata`).
"""

from contextlib import suppress
from random import Random

from ...transport.connection import SOFTWARE_VERSION
from ..config.broker import BrokerConfig
from ..log import checkpoints, last_run, unflushed
from ..log.checkpoints import CorruptCheckpoint, MetaProperties
from ..log.deletion import free_name
from ..log.files import DiskFull, File, Files, StorageError
from ..log.offset_checkpoints import OffsetCheckpoints
from ..log.reserve import Reserve
from ..metadata.snapshot_file import METADATA_SNAPSHOT
from ..raft.metadata_log import METADATA_DIRECTORY, METADATA_LOG
from ..raft.peers import ForeignDirectory
from ..raft.quorum_state import QUORUM_MANIFEST, QUORUM_STATE
from ..replica.store import DAMAGED_ENDING
from .kafka_directory import refuse_kafka_directory
from .restore_marker import RESTORED, read_marker

LOCK_FILE = ".lock"
SECURITY_DIRECTORY = "security"
DIRECTORY_ID_BYTES = 16


def data_dir_of(config: BrokerConfig) -> str:
    """Return the path of a node's data directory."""
    return config.data_dir or f"minikafka-data/node-{config.node_id}"


class CannotLock(Exception):
    """The data directory cannot be created or locked; the message is one sentence for the user."""


class DataDir:
    """The data directory of a node. `Node` calls the methods in the order that protects the data.

    They raise StorageError, and CorruptCheckpoint for a damaged file.
    """

    def __init__(self, files: Files, path: str) -> None:
        self.identity: DataDirIdentity
        self.checkpoints: OffsetCheckpoints
        self.restored_epoch = 0
        """The leader epoch in the marker of a restore; 0 without one."""
        self._marker_epoch: int | None = None
        """The broker epoch in the marker of a clean shutdown; None after an unclean one."""
        self._files = files
        self._path = path
        self._lock: File | None = None
        self._run: last_run.LastRun | None = None

    def open(self, node_id: int, cluster_id: str) -> None:
        """Lock the directory and load its checkpoints; raises CannotLock and ForeignDirectory."""
        files, path = self._files, self._path
        refuse_kafka_directory(path)
        try:
            files.make_directory(path)
            self._lock = files.lock(f"{path}/{LOCK_FILE}")
        except StorageError as error:
            raise CannotLock(
                f"{error}; if you cannot change that, choose another directory with --data-dir"
            ) from error
        self.identity = DataDirIdentity(files, path, node_id, cluster_id)
        self.restored_epoch = read_marker(files, path)
        files.reserve = Reserve(files, path, f"{path}/{METADATA_DIRECTORY}")
        self._marker_epoch = checkpoints.read_clean_shutdown(files, path)
        self.checkpoints = OffsetCheckpoints(files, path)
        if not self.is_clean and not last_run.exists(files, path):
            unflushed.rewrite_unflushed(files, path, self.checkpoints)

    @property
    def is_clean(self) -> bool:
        """Whether the last run ended with a clean shutdown."""
        return self._marker_epoch is not None

    def is_replaced(self) -> bool:
        """Return whether the path leads to a copy of the directory that this node has locked."""
        return self._lock is not None and self._files.is_replaced(self._lock, self._lock.path)

    def check_clean_marker(self, broker_epoch: int) -> None:
        """Ignore a marker from before the broker's last registration: it is an older version."""
        if self._marker_epoch is not None and self._marker_epoch < broker_epoch:
            self._marker_epoch = None

    def set_metadata_aside(self, random: Random) -> str:
        """Become a new disk without metadata; return the new path of the metadata log."""
        node_id, cluster_id = self.identity.node_id, self.identity.cluster_id
        owner = MetaProperties(cluster_id, node_id, b"")
        aside = forget_metadata(self._files, self._path, owner, random, DAMAGED_ENDING)
        self.identity = DataDirIdentity(self._files, self._path, node_id)
        self.checkpoints = OffsetCheckpoints(self._files, self._path)
        return aside

    def ignores_case(self) -> bool:
        """Return whether file names ignore case, as on most disks of macOS."""
        return self._files.exists(f"{self._path}/{LOCK_FILE.upper()}")

    def is_of_other_release(self) -> bool:
        """Return whether another release may have written the derived files of the partitions."""
        release = last_run.load(self._files, self._path).release
        return release not in (SOFTWARE_VERSION, *last_run.SAME_DERIVED_FILES)

    def take_clean_marker(self) -> int | None:
        """Delete the marker of a clean shutdown, and return the broker epoch in it, if any."""
        return checkpoints.take_clean_shutdown(self._files, self._path)

    def remove_restore_marker(self) -> None:
        """Delete the marker of a restore; the cluster must have committed its epoch."""
        if self.restored_epoch:
            self._files.unlink(f"{self._path}/{RESTORED}")

    def is_lossless(self) -> bool:
        """Return whether all records of the last run are still there."""
        boot_id = self._files.boot_id()
        return self.is_clean or last_run.load(self._files, self._path).is_lossless(boot_id)

    def has_all_writes(self) -> bool:
        """Return whether even the writes of the last run that it did not flush are still there."""
        boot_id = self._files.boot_id()
        return last_run.load(self._files, self._path).boot_id == boot_id != ""

    def note_run(self, flush: str, *, is_of_other_release: bool) -> None:
        """Replace the note of the last run by that of this run."""
        release = "" if is_of_other_release else SOFTWARE_VERSION
        run = self._run = last_run.LastRun(flush, self._files.boot_id(), release)
        before = last_run.load(self._files, self._path)
        try:
            last_run.save(self._files, self._path, run)
        except DiskFull:
            if flush != "fsync" and before.flush == "fsync":
                raise  # In all other cases, the old note promises no more than the new one.

    def restore_files(self) -> list[str]:
        """Write the files again that have changed under the running node; return their paths."""
        files, lock_path = self._files, f"{self._path}/{LOCK_FILE}"
        restored = self.identity.restore()
        if not files.exists(lock_path):
            self._lock = files.lock(lock_path)
            restored.append(lock_path)
        if self._run is not None and last_run.load(files, self._path) != self._run:
            last_run.save(files, self._path, self._run)
            restored.append(f"{self._path}/{last_run.LAST_RUN}")
        return restored

    def forget_run(self) -> None:
        """Delete the note of the run, if possible: after a disk failure, records may be lost."""
        self._run = None
        if self._lock is not None:  # Otherwise, the directory may belong to another process.
            with suppress(StorageError):
                last_run.remove(self._files, self._path)

    def write_clean_marker(self, broker_epoch: int) -> None:
        """Write the marker of a clean shutdown; all logs and checkpoints must be flushed."""
        marker = checkpoints.encode_clean_shutdown(broker_epoch)
        self._files.write_atomically(f"{self._path}/{checkpoints.CLEAN_SHUTDOWN}", marker)

    def unlock(self) -> None:
        """Let another process use the directory."""
        if self._lock is not None:
            self._files.reserve = None
            self._lock.close()


def forget_metadata(
    files: Files, data_dir: str, owner: MetaProperties, random: Random, ending: str
) -> str:
    """Make a locked data directory a new disk that keeps its partitions; raises StorageError.

    The metadata log and the vote get names with this `ending`. Returns the new path of the log.
    """
    # First the new id: without its log and its vote, the disk must not be the same voter.
    renewed = owner._replace(directory_id=random.randbytes(DIRECTORY_ID_BYTES))
    path = f"{data_dir}/{checkpoints.META_PROPERTIES}"
    files.write_atomically(path, checkpoints.encode_meta_properties(renewed))
    files.unlink(f"{data_dir}/{METADATA_SNAPSHOT}")
    aside = free_name(files, f"{data_dir}/{METADATA_DIRECTORY}", ending)
    # After a crash, the remaining files show that the log is missing, and the start repeats this.
    for name in (METADATA_DIRECTORY, QUORUM_STATE, QUORUM_MANIFEST):
        if files.exists(path := f"{data_dir}/{name}"):
            files.rename(path, free_name(files, path, ending))
            files.fsync_directory(data_dir)
    OffsetCheckpoints(files, data_dir).forget([METADATA_LOG])
    return aside


class DataDirIdentity:
    """The ids of a data directory's node, cluster and disk, from `meta.properties`.

    Raises ForeignDirectory if it names another node, or another cluster than the given one.
    """

    def __init__(self, files: Files, data_dir: str, node_id: int, cluster_id: str = "") -> None:
        self._files = files
        self._path = f"{data_dir}/{checkpoints.META_PROPERTIES}"
        self.node_id = node_id
        self._remedy = (
            f"If the directory is certainly that of node {node_id} of this cluster, remove "
            f"{checkpoints.META_PROPERTIES}, and the node writes a new one"
        )
        try:
            self._saved = checkpoints.load(files, self._path, checkpoints.decode_meta_properties)
        except CorruptCheckpoint as error:
            raise CorruptCheckpoint(f"{error}. {self._remedy}") from None
        if self._saved is not None and self._saved.node_id != node_id:
            raise ForeignDirectory(
                f"it belongs to node {self._saved.node_id}, but this is node {node_id}: correct "
                f"--node-id, or use another --data-dir. {self._remedy}"
            )
        if cluster_id and self.cluster_id not in ("", cluster_id):
            raise ForeignDirectory(
                f"it belongs to cluster {self.cluster_id}, but cluster.id is {cluster_id}: correct "
                f"cluster.id, or use another --data-dir. {self._remedy}"
            )

    @property
    def cluster_id(self) -> str:
        """Return the id of the cluster; empty if it is unknown."""
        return self._saved.cluster_id if self._saved is not None else ""

    def ensure_directory_id(self, random: Random) -> str:
        """Return the directory id; create and save one if there is none."""
        if self._saved is None:
            self._save("", random.randbytes(DIRECTORY_ID_BYTES))
        return "" if self._saved is None else checkpoints.encode_uuid(self._saved.directory_id)

    def join_cluster(self, cluster_id: str, random: Random) -> None:
        """Save the cluster's id; raises ForeignDirectory if the data belongs to another cluster."""
        if self.cluster_id not in ("", cluster_id):
            raise ForeignDirectory(
                f"its meta.properties belongs to cluster {self.cluster_id}, but its metadata log "
                f"to {cluster_id}: restore both from the same backup, or use another --data-dir. "
                f"{self._remedy}"
            )
        if self._saved is None:
            self._save(cluster_id, random.randbytes(DIRECTORY_ID_BYTES))
        elif not self.cluster_id:
            self._save(cluster_id, self._saved.directory_id)

    def restore(self) -> list[str]:
        """Write the file again if its ids have changed; return its path in that case."""
        if self._saved is None:
            return []
        with suppress(CorruptCheckpoint):
            found = checkpoints.load(self._files, self._path, checkpoints.decode_meta_properties)
            if found == self._saved:
                return []
        self._save(self._saved.cluster_id, self._saved.directory_id)
        return [self._path]

    def _save(self, cluster_id: str, directory_id: bytes) -> None:
        self._saved = MetaProperties(cluster_id, self.node_id, directory_id)
        data = checkpoints.encode_meta_properties(self._saved)
        self._files.write_atomically(self._path, data)
