"""`minikafka log repair`: makes a damaged partition of a single node usable again.

broker/log/repair.py finds the damage, moves damaged files aside and truncates the log. The command
takes the node's lock, so the node must not be running.
"""

import os
import re

import click

from ...broker.log.checkpoints import META_PROPERTIES
from ...broker.log.files import CorruptLog, Files, StorageError
from ...broker.log.repair import LogRepair
from ...broker.node.data_dir import LOCK_FILE
from ...broker.raft.metadata_log import METADATA_DIRECTORY, REMEDY
from ..failure import Failure

PARTITION_NAME = re.compile(r"(.+)-(\d{1,10})")


@click.command()
@click.argument("directory", metavar="DIR")
@click.option("--dry-run", is_flag=True, help="Report damage without changing anything.")
@click.option("--skip", is_flag=True, help="Remove only the damaged batches; keep later records.")
def repair(directory: str, dry_run: bool, skip: bool) -> None:
    """Repair a damaged partition that has no other replica.

    DIR is the directory of a partition. Stop the node first. The log will end before the first
    damaged batch. The rest stays next to it in .cut files, which the node does not serve but `log
    dump` reads. With --skip, empty batches replace the damaged and missing ones, and all other
    records keep their offsets. A log without damage is not changed.

    \b
    Example:
      minikafka log repair --skip --dry-run minikafka-data/node-1/orders-0
    """
    data_dir, name = os.path.split(os.path.abspath(directory))
    match = PARTITION_NAME.fullmatch(name)
    if match is None or not os.path.isfile(f"{data_dir}/{META_PROPERTIES}"):
        raise click.UsageError(f"{directory} is not a partition directory inside a data directory")
    if name == METADATA_DIRECTORY:
        raise Failure(
            f"{directory} is the metadata log, which this command does not repair. A start cuts "
            f"off a torn write by itself. For other damage: {REMEDY}"
        )
    files = Files()
    try:
        lock = files.lock(f"{data_dir}/{LOCK_FILE}")
        log = LogRepair(files, data_dir, (match[1], int(match[2])), skips=skip)
        _repair(log, directory, dry_run)
        lock.close()
    except (StorageError, CorruptLog) as error:
        raise Failure(f"repair failed: {error}") from error


def _repair(log: LogRepair, directory: str, dry_run: bool) -> None:
    findings = log.findings()
    if not findings:
        click.echo(f"{directory} is not damaged (end offset {log.end_offset}); nothing was changed")
        return
    for finding in findings:
        click.echo(f"{finding.path}\n  wrong   {finding.problem}\n  repair  {finding.remedy}")
    if dry_run:
        if log.truncates:
            click.echo("With --skip, only the damaged batches are removed, and later records stay.")
        click.echo("Dry run: nothing was changed.")
        return
    for path in log.mend():
        click.echo(f"The removed data is in {path}.")
    click.echo(f"Repaired: the log end offset of {directory} is {log.end_offset}.")
