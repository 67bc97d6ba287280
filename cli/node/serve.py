"""`minikafka serve`: runs a node in this process until SIGTERM or Ctrl-C.

The command reads the options, sets up logging and runs broker/node/node_process.py.
The imports of this file are part of the start-up time of a node: the broker and click, never the
client or rich.
"""

import gc
import logging
import os
import sys
from collections.abc import Callable, Generator, Iterable, Mapping
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING, Any

import click

from ...broker.config.broker import BrokerConfig
from ...broker.config.options import ConfigError
from ...hosting.log_format import formatter_of
from ..failure import Failure
from ..pairs import read_pairs
from .node_options import build_config
from .registry_option import registry_option
from .secure_option import refuse_to_open, secure_option
from .ui_option import ui_option

if TYPE_CHECKING:
    from ...broker.node.node_process import OnReady

    type RunNode = Callable[[BrokerConfig, OnReady | None], int]

MAX_LINES_PER_S = 20


@click.command()
@click.option("--node-id", metavar="N", help="ID of this node, unique in the cluster; default: 1.")
@click.option(
    "--nodes",
    type=int,
    metavar="N",
    help="Run one node of the cluster of `minikafka cluster --nodes N`, with the same ports, "
    "voters and directories.",
)
@click.option(
    "--port",
    type=click.IntRange(1, 65535),
    metavar="PORT",
    help="With --nodes: client port of node 1, the same for all nodes; default: 9092.",
)
@click.option(
    "--listen",
    metavar="HOST:PORT",
    help="Address for clients; default: 127.0.0.1:9092. Port 0 picks a free port.",
)
@click.option(
    "--advertise",
    metavar="HOST:PORT",
    help="Address that the node gives to clients; default: the address they connected to, or in a "
    "cluster, that of --listen.",
)
@secure_option
@click.option(
    "--insecure-listen",
    flag_value="true",
    default=None,
    help="Allow connections from other machines, without encryption or authentication.",
)
@click.option(
    "--controller-listen",
    metavar="HOST:PORT",
    help="Address for the other nodes of the cluster; default: the host of --listen, with its port "
    "+ 10000.",
)
@click.option(
    "--voters",
    metavar="ID@HOST:PORT,…",
    help="Nodes that elect the controller, with their --controller-listen addresses; the same list "
    "on each of these nodes; default: this node alone.",
)
@click.option(
    "--join",
    metavar="HOST:PORT,…",
    help="Join a running cluster as a broker without a vote; takes the --controller-listen address "
    "of one or more of its voters.",
)
@click.option(
    "--cluster-secret-file",
    metavar="FILE",
    help="File with the secret that all nodes share; required if they run on several machines.",
)
@click.option(
    "--metrics",
    metavar="HOST:PORT",
    help="Address for Prometheus metrics and health checks; default: none.",
)
@ui_option
@registry_option
@click.option("--route", "routes", metavar="ID=HOST:PORT", multiple=True, hidden=True)
@click.option(
    "--data-dir",
    metavar="DIR",
    help="Data directory; default: minikafka-data/node-N. With --nodes: the directory that "
    "contains those of all nodes; default: minikafka-data/cluster.",
)
@click.option(
    "--flush",
    type=click.Choice(["fsync", "os"]),
    help="Acknowledge records when they are on disk (fsync, default) or in the page cache (os).",
)
@click.option(
    "--chapter",
    metavar="N",
    help="Serve only the Kafka APIs that the tutorial covers up to chapter N; default: all.",
)
@click.option(
    "--config",
    "file",
    metavar="FILE",
    envvar="MINIKAFKA_CONFIG",
    help="TOML or .properties file with options; default: $MINIKAFKA_CONFIG.",
)
@click.option(
    "-c",
    "pairs",
    metavar="KEY=VALUE",
    multiple=True,
    help="Set any option by its name; repeatable.",
)
@click.option(
    "--log-format", type=click.Choice(["text", "json"]), help="Format of log lines; default: text."
)
@click.option(
    "--log-level",
    type=click.Choice(["debug", "info", "warning", "error"]),
    help="Minimum log level; default: info.",
)
@click.pass_obj
def serve(
    run_node: RunNode | None,
    nodes: int | None,
    port: int | None,
    file: str | None,
    pairs: tuple[str, ...],
    routes: tuple[str, ...],
    ui: str | None,
    registry: str | None,
    secure: bool,
    **named: Any,
) -> int:
    """Run a broker.

    Every option except --nodes, --port, --ui and --registry can also be set by an environment
    variable, such as MINIKAFKA_DATA_DIR, or in the file of --config. The command line takes
    precedence over the environment, and the environment over the file. `minikafka config list`
    shows all options.

    \b
    Examples:
      minikafka serve
      minikafka serve --secure
      minikafka serve --node-id 2 --nodes 3
      minikafka serve --listen 127.0.0.1:0 --data-dir /var/lib/minikafka -c num.partitions=3
      minikafka serve --node-id 4 --listen 127.0.0.1:9095 --join 127.0.0.1:19092
    """
    command_line = read_pairs(pairs)
    command_line |= {
        name.replace("_", "."): value for name, value in named.items() if value is not None
    }
    if secure:
        command_line["secure"] = "true"
    if routes:
        command_line["route"] = ",".join(routes)
    if nodes is not None:
        from .local_node import prepare_node  # Imported on use, for a fast start.

        own = build_config(command_line, os.environ, file, lambda _: None)
        command_line |= prepare_node(own, nodes, port, named["data_dir"])
    elif port is not None:
        raise click.UsageError("--port needs --nodes; for one node, use --listen 127.0.0.1:PORT")
    warnings: list[str] = []
    config = build_config(command_line, os.environ, file, warnings.append)
    set_up_logging(config.log_format, config.log_level)
    if config.listeners and not config.insecure_listen:
        from .serve_advice import refuse_open_listeners

        refuse_open_listeners(config)  # Before the warnings, which would hide its message.
    for warning in warnings:
        logging.getLogger("minikafka.node").warning("%s", warning)
    if nodes == 2:
        from .local_cluster import TWO_NODES

        logging.getLogger("minikafka.node").info("%s", TWO_NODES)
    with _without_collections():  # Not at the top: a wrong option is reported sooner.
        from ...broker.node import data_dir, node

    # The same command with --nodes would keep its data there.
    cluster_dir = config.data_dir or "minikafka-data/cluster"
    if not config.is_clustered and _has_nodes(cluster_dir):
        from .serve_advice import refuse_beside_cluster

        refuse_beside_cluster(config, cluster_dir)
    run_node = run_node or _run_with_advice
    try:
        secured = None
        if config.secure:
            from .secure import SecuredNode

            secured = SecuredNode(config)
            config = secured.config
        else:
            refuse_to_open(data_dir.data_dir_of(config))
        if ui is None and registry is None:
            return run_node(config, secured and secured.publish)
        from .side_servers import side_servers

        with side_servers(config, secured, ui, registry) as start:
            return run_node(config, start)
    except ConfigError as error:
        raise click.UsageError(str(error)) from error
    except node.NodeError as error:
        raise Failure(str(error)) from error


def _has_nodes(directory: str) -> bool:
    return any(os.path.isdir(os.path.join(directory, f"node-{each}")) for each in (1, 2, 3))


def _run_with_advice(config: BrokerConfig, on_ready: OnReady | None) -> int:
    """Run a node, and suggest commands if it waits, runs alone or is refused.

    The advice is imported on use, for a fast start.
    """
    from ...broker.log.checkpoints import META_PROPERTIES
    from ...broker.node import data_dir, hooks, node, node_process

    is_new = not os.path.exists(os.path.join(data_dir.data_dir_of(config), META_PROPERTIES))

    def on_wait(errors: Mapping[str, Exception]) -> None:
        from .serve_advice import log_wait

        log_wait(config, errors)

    def on_start(started: node.Node) -> Iterable[str]:
        if is_new and config.node_id > 1 and not config.is_clustered:
            from .serve_advice import log_alone

            log_alone(config)
        return () if on_ready is None else on_ready(started)

    try:
        return node_process.run(
            config, on_start, partial(node.Node, hooks=hooks.Hooks(on_wait=on_wait))
        )
    except (ConfigError, node.NodeError) as error:
        from .serve_advice import with_remedy

        failure = click.UsageError if isinstance(error, ConfigError) else Failure
        raise failure(with_remedy(error, config)) from error


@contextmanager
def _without_collections() -> Generator[None]:
    """Keep the garbage collector away from the modules that are imported here: they never die."""
    gc.disable()
    try:
        yield
    finally:
        gc.freeze()
        gc.enable()


def set_up_logging(log_format: str, log_level: str) -> None:
    """Write log lines of `log_level` and above to stderr, as "text" or "json"."""
    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(formatter_of(log_format))
    handler.addFilter(LineLimit())
    handler.setLevel(log_level.upper())  # The recent events of the node include other levels.
    logging.basicConfig(level=log_level.upper(), handlers=[handler], force=True)


class LineLimit(logging.Filter):
    """Limits the lines per second of each logger and level."""

    def __init__(self, max_lines_per_s: int = MAX_LINES_PER_S) -> None:
        super().__init__()
        self._max_lines_per_s = max_lines_per_s
        self._seconds: dict[tuple[str, int], tuple[int, int]] = {}
        """For each logger and level: the current second, and its lines so far."""

    def filter(self, record: logging.LogRecord) -> bool:
        """Return whether to write the line.

        The first line of a second also gets the number of lines omitted before it.
        """
        key = record.name, record.levelno
        now_s = int(record.created)
        second, lines = self._seconds.get(key, (now_s, 0))
        if second != now_s:
            omitted = lines - self._max_lines_per_s
            if omitted > 0:
                record.msg = f"{record.getMessage()} ({omitted} lines like it were left out)"
                record.args = ()
            second, lines = now_s, 0
        self._seconds[key] = second, lines + 1
        return lines < self._max_lines_per_s
