"""Opens the data directory of a stopped node for a command, and keeps the node from starting."""

from collections.abc import Generator
from contextlib import closing, contextmanager

import click

from ...broker.log import checkpoints
from ...broker.log.files import CorruptLog, Files, StorageError
from ...broker.node.data_dir import LOCK_FILE
from ...broker.node.kafka_directory import refuse_kafka_directory
from ...broker.node.stored_metadata import StoredMetadata
from ...broker.raft.messages import UnknownRecord
from ...broker.raft.peers import ForeignDirectory
from ...broker.runtime.process import WallClock
from ..failure import Failure

_UNUSABLE = (
    CorruptLog,
    ForeignDirectory,
    OSError,
    StorageError,
    UnknownRecord,
    checkpoints.CorruptCheckpoint,
)

data_dir_argument = click.argument("data_dir", metavar="DATA_DIR", type=click.Path(file_okay=False))


@contextmanager
def locked(data_dir: str, action: str) -> Generator[tuple[Files, checkpoints.MetaProperties]]:
    """Lock a directory, and yield its ids. Its errors become "cannot ACTION DATA_DIR: …"."""
    files, path = Files(), f"{data_dir}/{checkpoints.META_PROPERTIES}"
    try:
        refuse_kafka_directory(data_dir)
        owner = checkpoints.load(files, path, checkpoints.decode_meta_properties)
        if owner is None:
            raise click.UsageError(f"{data_dir} is not a data directory: {path} is missing")
        with closing(files.lock(f"{data_dir}/{LOCK_FILE}")):
            yield files, owner
    except _UNUSABLE as error:
        raise Failure(f"cannot {action} {data_dir}: {error}") from error


@contextmanager
def stored_metadata(data_dir: str, action: str) -> Generator[StoredMetadata]:
    """Like `locked`, but yield the metadata in the directory."""
    with (
        locked(data_dir, action) as (files, owner),
        closing(StoredMetadata(files, data_dir, owner, WallClock())) as stored,
    ):
        yield stored
