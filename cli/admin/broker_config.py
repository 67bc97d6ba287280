"""`minikafka config broker`: shows and changes the options of running brokers (KIP-226)."""

from typing import Final

import click

from ...client.admin import AdminClient, ConfigChange, ConfigResource
from ...client.administration.configs import ConfigSource
from .. import command
from ..command import Bootstrap
from ..failure import Failure
from ..terminal.table import show, show_done
from .option_changes import change_options, check_deleted, read_changes

SET_BY: Final[dict[int, str]] = {
    ConfigSource.DYNAMIC_BROKER_CONFIG: "broker",
    ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG: "cluster",
    ConfigSource.STATIC_BROKER_CONFIG: "start",
    ConfigSource.DEFAULT_CONFIG: "default",
}


@click.command()
@click.argument("node_id", metavar="[ID]", type=click.IntRange(min=0), required=False)
@change_options("broker")
@command.output_option
@command.cluster_options
def broker(
    node_id: int | None,
    pairs: tuple[str, ...],
    deleted: tuple[str, ...],
    output: str,
    bootstrap: Bootstrap,
) -> None:
    """Show or change the options of running brokers.

    Without ID, the command applies to the whole cluster. Only dynamic options can be changed, and
    the changes outlast a restart. SET BY names the source of a value, in order of precedence: a
    change for this broker, a change for the cluster, the options at its start, or the default.

    \b
    Examples:
      minikafka config broker 1
      minikafka config broker -c log.retention.ms=86400000
      minikafka config broker --delete-config log.retention.ms
    """
    if changes := read_changes(pairs, deleted):
        command.ask(bootstrap, lambda admin: _alter(admin, node_id, changes))
        show_done(output, "broker", "altered", ["defaults" if node_id is None else str(node_id)])
    else:
        rows = command.ask(bootstrap, lambda admin: _describe(admin, node_id))
        show(output, ("broker", "option", "value", "set_by"), rows)


async def _running(admin: AdminClient, node_id: int | None) -> list[ConfigResource]:
    """Return this broker, or all for None; raises Failure if it does not run."""
    ids = [each.id for each in (await admin.describe_cluster()).brokers]
    if chosen := [ConfigResource.broker(each) for each in ids if node_id in (None, each)]:
        return chosen
    raise Failure(f"there is no such broker; the running ones have the ids {ids}")


async def _describe(admin: AdminClient, node_id: int | None) -> list[tuple[object, ...]]:
    found = await admin.describe_configs(await _running(admin, node_id))
    return [
        (resource.node_id, name, entry.value, SET_BY.get(entry.source))
        for resource, entries in found.items()
        for name, entry in sorted(entries.items())
    ]


async def _alter(admin: AdminClient, node_id: int | None, changes: list[ConfigChange]) -> None:
    first, *_ = await _running(admin, node_id)
    await check_deleted(admin, first, changes)  # Only a single broker lists all options.
    resource = ConfigResource.all_brokers() if node_id is None else first
    await admin.incremental_alter_configs({resource: changes})
