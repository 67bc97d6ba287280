"""`minikafka log recompress`: makes lz4 batches with linked blocks readable for Java clients.

broker/log/recompression.py does the work. The command takes the node's lock, so the node must not
be running.
"""

import os

import click

from ...broker.log.checkpoints import META_PROPERTIES
from ...broker.log.files import CorruptLog, Files, StorageError
from ...broker.log.offset_checkpoints import OffsetCheckpoints
from ...broker.log.recompression import recompress_segment, segments_with_linked_blocks
from ...broker.node.data_dir import LOCK_FILE
from ...protocol.primitives import ProtocolError
from ..failure import Failure
from ..terminal.table import counted
from .repair import PARTITION_NAME


@click.command()
@click.argument("directory", metavar="DIR")
@click.option("--dry-run", is_flag=True, help="Only list the segments to recompress.")
def recompress(directory: str, dry_run: bool) -> None:
    """Recompress lz4 batches that Java clients cannot read.

    DIR is the data directory of a node, or the directory of one partition. Stop the node first.

    Java clients reject lz4 with linked blocks ("Dependent block stream is unsupported"), as
    minikafka 0.1.0 wrote it. Offsets, timestamps and records do not change, and neither do other
    batches.

    \b
    Example:
      minikafka log recompress --dry-run minikafka-data/node-1
    """
    data_dir, partitions = _partitions(os.path.abspath(directory))
    files, total = Files(), 0
    try:
        lock = files.lock(f"{data_dir}/{LOCK_FILE}")
        checkpoints = OffsetCheckpoints(files, data_dir)
        for partition in partitions:
            for segment, count in segments_with_linked_blocks(files, partition):
                path = os.path.normpath(segment.path("log"))
                click.echo(f"{path}: {_batches(count)} to recompress")
                if not dry_run:
                    checkpoints.forget_fingerprints()
                    recompress_segment(files, partition, segment.base_offset)
                total += count
        lock.close()
    except (StorageError, CorruptLog, ProtocolError) as error:
        raise Failure(f"recompression failed: {error}") from error
    if dry_run:
        click.echo(f"{_batches(total)} to recompress. Nothing was changed.")
    else:
        click.echo(f"{_batches(total)} recompressed.")


def _batches(count: int) -> str:
    return counted(count, "batch", "batches")


def _partitions(path: str) -> tuple[str, list[str]]:
    """Return the data directory and the directories of the partitions to process."""
    if os.path.isfile(f"{path}/{META_PROPERTIES}"):
        names = sorted(filter(PARTITION_NAME.fullmatch, os.listdir(path)))
        return path, [f"{path}/{name}" for name in names]
    data_dir, name = os.path.split(path)
    if PARTITION_NAME.fullmatch(name) and os.path.isfile(f"{data_dir}/{META_PROPERTIES}"):
        return data_dir, [path]
    raise click.UsageError(f"{path} is neither a data directory nor the directory of a partition")
