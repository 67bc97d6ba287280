"""`minikafka recover-quorum`: continues a cluster whose voters have lost their majority.

broker/node/quorum_recovery.py changes the metadata log. The command takes the node's lock, so the
node must not be running.
"""

import asyncio
from datetime import UTC, datetime
from random import SystemRandom

import click

from ...broker.node.data_dir import forget_metadata
from ...broker.node.quorum_recovery import QuorumRecovery
from ...broker.node.stored_metadata import StoredMetadata
from ...broker.replica.store import STRAY_ENDING
from .stopped_node import data_dir_argument, locked, stored_metadata


@click.command("recover-quorum")
@data_dir_argument
@click.option("--dry-run", is_flag=True, help="Report what may be missing; change nothing.")
@click.option(
    "--rejoin",
    is_flag=True,
    help="Prepare another intact node for the recovered cluster: keep only its partitions.",
)
def recover_quorum(data_dir: str, dry_run: bool, rejoin: bool) -> None:
    """Continue a cluster after a lost majority.

    Use this if half or more of the voters have lost their disks, and stop all nodes first.
    Run it for one intact voter: that with the highest epoch, then offset.
    Run it with --rejoin for every other intact node. Then start all nodes with their usual options,
    those with a lost disk on an empty directory. Whatever only the lost disks had is lost.

    Do not use this command if a majority of the voters still has its data: a node with a new disk
    then gets its vote back by itself.

    \b
    Examples:
      minikafka recover-quorum --dry-run minikafka-data/node-1
      minikafka recover-quorum --rejoin minikafka-data/node-4
    """
    if dry_run and rejoin:
        raise click.UsageError("--dry-run and --rejoin cannot be used together")
    if rejoin:
        with locked(data_dir, "recover from") as (files, owner):
            aside = forget_metadata(files, data_dir, owner, SystemRandom(), STRAY_ENDING)
        click.echo(f"Node {owner.node_id} can rejoin. Its old metadata is in {aside}.")
    else:
        with stored_metadata(data_dir, "recover from") as stored:
            _recover(stored, dry_run)


def _recover(stored: StoredMetadata, dry_run: bool) -> None:
    recovery = QuorumRecovery(stored)
    _report(stored, recovery)
    if dry_run:
        click.echo("Dry run: nothing was changed.")
        return
    asyncio.run(recovery.recover())
    click.echo(
        "Recovered. Run `minikafka recover-quorum --rejoin` for each other intact directory, then "
        "start all nodes."
    )


def _report(stored: StoredMetadata, recovery: QuorumRecovery) -> None:
    changed = datetime.fromtimestamp(stored.last_change_ms // 1000, UTC).isoformat()
    click.echo(
        f"The metadata of node {stored.owner.node_id} ends at epoch {stored.log.last_epoch}, "
        f"offset {stored.log.end_offset}, written {changed}.\n"
        "Unless another node still has them, these are missing:\n"
        "  later changes of topics and options, and records written while the node was down\n"
        f"  all records of: {', '.join(recovery.absent_partitions()) or 'no partition'}\n"
        f"  the latest records of: {', '.join(recovery.lagging_partitions()) or 'no partition'}"
    )
