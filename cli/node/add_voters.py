"""`minikafka add-voters`: gives a cluster with one voter more; see broker/node/quorum_growth.py."""

import asyncio

import click

from ...broker.controller.partitions import all_partitions
from ...broker.node.quorum_growth import grow_quorum
from ...broker.raft.peers import voter_list
from ...client.administration.single_copies import single_copy_warnings
from .stopped_node import data_dir_argument, stored_metadata


@click.command("add-voters")
@data_dir_argument
@click.argument("node_ids", metavar="NODE_ID...", nargs=-1, required=True, type=click.IntRange(0))
def add_voters(data_dir: str, node_ids: tuple[int, ...]) -> None:
    """Grow a cluster from one voter to three or more.

    First start the new nodes with --join, and run `minikafka topic reassign --all --min-replicas
    3`. Then stop all nodes, and run this command with the directory of the only voter and the ids
    of the new ones. Finally, start all these nodes with the same --voters, and without --join.

    The voters cannot change again. If the command is interrupted, run it again.

    \b
    Examples:
      minikafka add-voters minikafka-data/node-1 2 3
    """
    with stored_metadata(data_dir, "add voters to") as stored:
        is_changed = asyncio.run(grow_quorum(stored, set(node_ids)))
    voter_ids = sorted({stored.owner.node_id, *node_ids})
    option = ",".join(f"{each}@HOST:PORT" for each in voter_ids)
    click.echo(
        f"The cluster {'now' if is_changed else 'already'} has {voter_list(voter_ids)}. Start each "
        f"of them with --voters {option}, and restart all other nodes."
    )
    partitions = ((topic.name, each.replicas) for topic, each in all_partitions(stored.image))
    for warning in single_copy_warnings(partitions, len(stored.image.brokers)):
        click.echo(f"warning: {warning}", err=True)
