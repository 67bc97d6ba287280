"""`minikafka events`: shows what the nodes of a cluster have decided recently, and why.

    2026-01-01 12:30:01.123+09:00 node 1 | broker 3 is fenced: ...
    2026-01-01 12:30:01.125+09:00 node 2 | orders-0: broker 2 is the new leader in epoch 1, ...

The events are the latest log lines of all nodes, merged by time.
"""

import asyncio
import dataclasses
import json
from datetime import UTC, datetime
from typing import Final

import click

from ...client.cluster import Cluster
from ...client.node_events import NodeEventReader, chapter_of
from ...hosting.printable import printable
from ...protocol.control import NodeEvent
from .. import command
from ..command import Bootstrap

POLL_S: Final = 0.5
METADATA_MAX_AGE_MS: Final = 5000
"""Short, so that --follow finds new nodes soon."""
COLOURS: Final = {"debug": "bright_black", "info": None, "warning": "yellow"}


@click.command()
@click.option("--follow", "-f", is_flag=True, help="Also show new events, until Ctrl-C.")
@click.option(
    "--details",
    is_flag=True,
    help="Also show routine decisions. Nodes record them only while this command runs, so add "
    "--follow.",
)
@click.option(
    "--source",
    is_flag=True,
    help="Also show the line of minikafka's code that made each decision, and the chapter of the "
    "tutorials that explains it.",
)
@command.output_option
@command.cluster_options
def events(follow: bool, details: bool, source: bool, output: str, bootstrap: Bootstrap) -> None:
    """Show what the nodes have decided recently, and why.

    Examples are elections, rebalances and changes of the in-sync replicas. Each node keeps its
    latest events in memory until it stops. Only minikafka brokers have them.

    \b
    Examples:
      minikafka events
      minikafka events --follow --details
      minikafka events -o json
    """
    command.run(_show_events(bootstrap, follow, details, source, output))


async def _show_events(
    bootstrap: Bootstrap, follow: bool, details: bool, source: bool, output: str
) -> None:
    cluster = Cluster(
        **bootstrap.options,
        request_timeout_ms=command.REQUEST_TIMEOUT_MS,
        metadata_max_age_ms=METADATA_MAX_AGE_MS,
    )
    async with await command.connect(cluster):
        reader = NodeEventReader(cluster, is_detailed=details, on_problem=_show_problem)
        try:
            while True:
                for event in await reader.read():
                    _show(event, source, output)
                if not follow:
                    return
                await asyncio.sleep(POLL_S)
        finally:
            await reader.close()


def _show_problem(node_id: int, message: str) -> None:
    click.echo(f"no events from node {node_id}: {printable(message)}", err=True)


def _show(event: NodeEvent, source: bool, output: str) -> None:
    chapter = chapter_of(event)
    if output == "json":
        click.echo(json.dumps({**dataclasses.asdict(event), "chapter": chapter}))
        return
    moment = datetime.fromtimestamp(event.timestamp_ms / 1000, UTC).astimezone()
    local_time = moment.isoformat(" ", "milliseconds")
    level = "" if event.level in ("info", "debug") else f"{event.level.upper()} "
    click.secho(
        f"{local_time} node {event.node_id} | {level}{printable(event.text)}",
        fg=COLOURS.get(event.level, "red"),
    )
    if source:
        subject = "" if chapter is None else f", chapter {chapter} of the tutorials"
        click.secho(f"{'':{len(local_time)}} {event.file}:{event.line}{subject}", fg="bright_black")
