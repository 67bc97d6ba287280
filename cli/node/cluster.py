"""`minikafka cluster`: runs several nodes on this machine, as child processes, until Ctrl-C.

    node 1 | process 4711 at 127.0.0.1:9092
    node 2 | process 4712 at 127.0.0.1:9093
    node 3 | process 4713 at 127.0.0.1:9094
    3 nodes ready after 1,214 ms: 127.0.0.1:9092,127.0.0.1:9093,127.0.0.1:9094
    node 1 | 2026-01-01 12:30:01.123 WARNING minikafka.server: ...    log lines, each with its node
    node 2 | the node was killed by signal 9
    node 2 | press Enter to restart it

Only the ready line, the URLs of --ui and --registry, and the settings of --secure go to stdout.
"""

import asyncio
import os
import re
import signal
import socket
from collections.abc import Callable
from contextlib import ExitStack
from importlib.util import find_spec
from pathlib import Path
from typing import Final

import click

from ...hosting.layout import HOST, voter_count
from ...hosting.system.signals import STOP_SIGNALS, on_signal
from ...hosting.system.sockets import raise_descriptor_limit
from ...hosting.system.terminal import has_keyboard, shell_join, take_enter
from ...testing import cluster_server
from ...testing.broker import SECURE, Broker, BrokerFailed
from ...testing.cluster import Cluster
from ...ui.process import UiProcess
from ..failure import DONE, FAILED, Failure
from ..pairs import read_pairs
from ..terminal.table import counted
from .local_cluster import (
    CLUSTER_DIR,
    FIRST_PORT,
    MAX_NODES,
    TWO_NODES,
    check_are_free,
    choose_directory,
    create_directory,
    last_node,
    ports_from,
)
from .node_options import build_config
from .registry_option import listen_for_registry, registry_option, reported
from .secure_option import secure_option
from .ui_option import client_properties_for_ui, listen_for_ui, ui_option

COLOURS: Final = ("green", "yellow", "blue", "magenta", "cyan", "red")
RESTART_AFTER_S: Final = 1.0
POLL_S: Final = 0.1
INFO_LINE: Final = re.compile(r'\S+ \S+ INFO |\{"time": "[^"]*", "level": "info"')
"""The start of a log line of level INFO, as text or JSON."""
CONNECT_TIMEOUT_S: Final = 1.0
type OnReady = Callable[[], None]


@click.command()
@click.option(
    "--nodes",
    "count",
    type=click.IntRange(1, MAX_NODES),
    default=3,
    show_default=True,
    metavar="N",
    help="Number of nodes.",
)
@click.option(
    "--port",
    type=click.IntRange(0, 65535),
    default=FIRST_PORT,
    metavar="PORT",
    show_default=True,
    help="Client port of the first node; each further node uses the next port. 0 picks free ports.",
)
@click.option(
    "--data-dir",
    type=click.Path(path_type=Path),
    metavar="DIR",
    default=CLUSTER_DIR,
    show_default=True,
    help="Directory for the data directories of the nodes: node-1, node-2, ...",
)
@click.option(
    "-c", "pairs", metavar="KEY=VALUE", multiple=True, help="Set an option of every node."
)
@click.option("--restart", is_flag=True, help="Restart a node that exits.")
@secure_option
@ui_option
@registry_option
def cluster(
    count: int,
    port: int,
    data_dir: Path,
    pairs: tuple[str, ...],
    restart: bool,
    secure: bool,
    ui: str | None,
    registry: str | None,
) -> int:
    """Run a cluster of several nodes on this machine.

    If a node exits, the command reports it and the other nodes keep running. Enter restarts the
    node. Ctrl-C stops all nodes cleanly. To run each node in a terminal of its own, see --nodes of
    `minikafka serve`.

    \b
    Examples:
      minikafka cluster
      minikafka cluster --nodes 4 --port 19092 --data-dir /tmp/cluster -c num.partitions=8
    """
    raise_descriptor_limit()  # This process uses three descriptors for each node.
    # This reports a wrong option once, not for each node.
    secure |= build_config(read_pairs(pairs), {}, None).secure
    data_dir = choose_directory(data_dir, count, is_secure=secure)
    voters = voter_count(count)
    if voters:
        count = max(count, last_node(data_dir))
    ports = ports_from(port, count) if port else ()
    check_are_free(each for pair in ports for each in pair)
    options = [part for pair in pairs for part in ("-c", pair)]
    create_directory(data_dir)
    if voters == 2:
        click.echo(f"note: {TWO_NODES}", err=True)
    log = NodeLog()
    try:
        nodes = Cluster(
            *options,
            *([SECURE] if secure else []),
            nodes=count,
            voters=voters,
            data_dir=data_dir,
            ports=ports,
            on_line=log.show,
            environment=os.environ,
            has_test_port=ui is not None,
            has_metrics=ui is not None and find_spec("prometheus_client") is not None,
        )
    except ValueError as error:
        raise click.UsageError(str(error)) from error

    with ExitStack() as stack, ExitStack() as page, reported():
        starts = [] if ui is None else [_prepare_ui(stack, page, nodes, ui, secure)]
        starts += [] if registry is None else [_prepare_registry(stack, nodes, registry)]

        def on_ready() -> None:
            for start in starts:
                click.echo(start())
            if secure:
                from .secure import describe  # Not at the top: it loads a large library.

                files = nodes._security_files  # pyright: ignore[reportPrivateUsage]
                click.echo("\n".join(describe(nodes.client_config, files)))

        return asyncio.run(_run(nodes, log, restart, on_ready, None if ui is None else page))


def _prepare_ui(
    stack: ExitStack, page_stack: ExitStack, nodes: Cluster, address: str, secure: bool
) -> Callable[[], str]:
    """Listen for the web UI; return a function that starts it and returns the line to print."""
    properties = client_properties_for_ui()
    page = page_stack.enter_context(UiProcess(listen_for_ui(address, "--ui", is_insecure=False)))
    url = stack.enter_context(cluster_server.serve(nodes))

    def start() -> str:
        servers = nodes.bootstrap_servers
        chosen = properties(servers, nodes.client_config if secure else {})
        return f"web UI: {page.start(servers, nodes_url=url, client_properties=chosen)}"

    return start


def _prepare_registry(stack: ExitStack, nodes: Cluster, address: str) -> Callable[[], str]:
    """The same for the Schema Registry."""
    from ...registry.process import RegistryProcess  # Imported on use, for a fast start.
    from ...testing.registry import settings_for

    properties = client_properties_for_ui()
    listener = listen_for_registry(address, "--registry", is_insecure=False)
    process = stack.enter_context(RegistryProcess(listener))

    def start() -> str:
        own = settings_for(nodes)
        chosen = properties(own.bootstrap_servers, own.client_properties if own.identity else {})
        return f"Schema Registry: {process.start(own._replace(client_properties=chosen))}"

    return start


class NodeLog:
    """Shows the log lines of the nodes."""

    def __init__(self) -> None:
        self.is_brief = True
        """Whether INFO lines are left out: while all nodes start or stop, they would be dozens."""

    def show(self, node_id: int, line: str) -> None:
        """Print a log line of a node."""
        if not (self.is_brief and INFO_LINE.match(line)):
            _show_line(node_id, line)


class EnterKey:
    """Counts how often the user has pressed Enter in the terminal of this command."""

    def __init__(self) -> None:
        self._presses = 0

    def count(self) -> int:
        """Return the number of times so far; several since the last call count as one."""
        if has_keyboard() and take_enter():
            self._presses += 1
        return self._presses


async def _run(
    cluster: Cluster, log: NodeLog, is_restarting: bool, on_ready: OnReady, page: ExitStack | None
) -> int:
    """Run the nodes until a signal; return 1 if one did not stop cleanly. `page` ends the UI."""
    stopping = asyncio.Event()
    for number in STOP_SIGNALS:
        on_signal(number, stopping.set)
    signal_task = asyncio.create_task(stopping.wait())
    nodes_task = asyncio.create_task(
        _run_nodes(cluster, log, is_restarting, on_ready, has_page=page is not None)
    )
    await asyncio.wait([signal_task, nodes_task], return_when=asyncio.FIRST_COMPLETED)
    signal_task.cancel()
    if not nodes_task.done():
        nodes_task.cancel()
        await asyncio.gather(nodes_task, return_exceptions=True)
        if page is not None:  # It needs the nodes to delete the topic of its experiment.
            await asyncio.to_thread(page.close)
        return await _stop(cluster, log)
    log.is_brief = True
    await asyncio.to_thread(cluster.stop)
    try:
        nodes_task.result()
    except BrokerFailed as error:
        raise Failure(str(error)) from error
    raise Failure("all nodes have exited")


async def _run_nodes(
    cluster: Cluster, log: NodeLog, is_restarting: bool, on_ready: OnReady, *, has_page: bool
) -> None:
    """Start the nodes, call `on_ready`, and return after the last one has exited."""
    cluster.launch()
    await asyncio.to_thread(cluster.wait_until_ready)
    nodes = cluster.brokers.values()
    for node in nodes:
        _show_line(node.node_id, _describe_process(node))
    took_s = max(node.ready_after_s for node in nodes)
    click.echo(
        f"{counted(len(nodes), 'node')} ready after {took_s * 1000:,.0f} ms: "
        f"{cluster.bootstrap_servers}"
    )
    on_ready()
    log.is_brief = False
    await _watch_all(cluster, is_restarting, has_page=has_page)


async def _stop(cluster: Cluster, log: NodeLog) -> int:
    """Stop all nodes; return 1 if one of them did not stop cleanly."""
    log.is_brief = True
    nodes = cluster.brokers.values()
    click.echo(f"stopping {counted(sum(each.is_running for each in nodes), 'node')}", err=True)
    statuses = await asyncio.to_thread(cluster.stop)
    # In the first moments of its start, a node has no handler for SIGTERM yet. The web UI may have
    # added another node meanwhile; it stops with this process.
    failed = {
        node.node_id: status
        for node, status in zip(nodes, statuses, strict=False)
        if status not in (0, -signal.SIGTERM)
    }
    for node_id, status in failed.items():
        _show_line(node_id, _describe_exit(status))
    click.echo("stopped", err=True)
    for node in nodes:
        if _accepts_clients(node):
            _show_line(
                node.node_id,
                f"the node still runs at {node.bootstrap_servers}: another command started it",
            )
    return FAILED if failed else DONE


async def _watch_all(cluster: Cluster, is_restarting: bool, *, has_page: bool) -> None:
    """Watch all nodes, and those that the web UI adds.

    Return when no node is left, but not with a web UI, because its user can start them again.
    """
    enter = EnterKey()
    first_nodes = cluster.brokers
    watches: dict[int, asyncio.Task[None]] = {}
    async with asyncio.TaskGroup() as group:
        while not watches or not all(each.done() for each in watches.values()):
            for node_id, node in cluster.brokers.items():
                if node_id not in watches:
                    if node_id not in first_nodes:
                        _show_line(node_id, f"added to the cluster: {_describe_process(node)}")
                    watch = _watch(cluster, node, enter, is_restarting, has_page=has_page)
                    watches[node_id] = group.create_task(watch)
            await asyncio.sleep(POLL_S)


async def _watch(
    cluster: Cluster, node: Broker, enter: EnterKey, is_restarting: bool, *, has_page: bool
) -> None:
    """Report when the node exits, and restart it; return when no node is left.

    With `is_restarting` it starts again by itself, otherwise when the user presses Enter.
    """
    while True:
        while node.is_running:
            await asyncio.sleep(POLL_S)
        node.wait()
        _show_line(node.node_id, _describe_exit(node.exit_status))
        _report_lost_majority(cluster, node)
        while not node.is_running:
            if is_restarting:
                await asyncio.sleep(RESTART_AFTER_S)
            elif not await _wait_for_enter(cluster, node, enter, has_page=has_page):
                return
            if not node.is_running:  # The web UI may have started it.
                await _restart(node)


def _report_lost_majority(cluster: Cluster, exited: Broker) -> None:
    """Print a line if the cluster cannot work without the node that has exited."""
    voters = cluster.voters
    majority = len(voters) // 2 + 1
    running = sum(each.is_running or _accepts_clients(each) for each in voters)
    if exited in voters and running < majority:
        _show_line(
            exited.node_id,
            f"the cluster serves no records until {majority} of its first {len(voters)} nodes run",
        )


async def _wait_for_enter(
    cluster: Cluster, node: Broker, enter: EnterKey, *, has_page: bool
) -> bool:
    """Return True when the user presses Enter to restart the node, or False when no node is left.

    Also return True when the node runs again, because the user has started it in the web UI.

    A node that another command has restarted is left alone.
    """
    count = enter.count()  # Before the hint, since the user may react at once.
    if has_page or _is_any_running(cluster):
        command = f"to restart it: minikafka {shell_join(node.command)}"
        _show_line(node.node_id, "press Enter to restart it" if has_keyboard() else command)
    while has_page or _is_any_running(cluster):
        await asyncio.sleep(POLL_S)
        if node.is_running:
            return True
        if enter.count() > count:
            if not _accepts_clients(node):
                return True
            count = enter.count()
    return False


def _is_any_running(cluster: Cluster) -> bool:
    return any(each.is_running for each in cluster.brokers.values())


async def _restart(node: Broker) -> None:
    """Try to restart a node that has exited, and report the result."""
    node.launch()
    try:
        await asyncio.to_thread(node.wait_until_ready)
    except BrokerFailed as error:
        _show_line(node.node_id, str(error))
    else:
        took_ms = node.ready_after_s * 1000
        _show_line(node.node_id, f"ready again after {took_ms:,.0f} ms: {_describe_process(node)}")


def _accepts_clients(node: Broker) -> bool:
    """Return whether a process listens on the node's port, even if another command started it."""
    try:
        socket.create_connection((HOST, node.port), CONNECT_TIMEOUT_S).close()
    except OSError:
        return False
    return True


def _describe_process(node: Broker) -> str:
    return f"process {node.pid} at {node.bootstrap_servers}"


def _describe_exit(status: int) -> str:
    """Return a sentence for an exit status, or for a signal as a negative number."""
    how = f"was killed by signal {-status}" if status < 0 else f"exited with status {status}"
    return f"the node {how}"


def _show_line(node_id: int, line: str) -> None:
    """Print a line to stderr with the name of the node, in its colour."""
    colour = COLOURS[(node_id - 1) % len(COLOURS)]
    click.echo(f"{click.style(f'node {node_id} |', fg=colour)} {line}", err=True)
