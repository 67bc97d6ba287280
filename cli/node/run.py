"""`minikafka run`: runs a command beside a throwaway broker.

    minikafka run --topic orders:3 -- npm test

    start the brokers and create the topics
    run the command, with the address in its environment    signals are passed on to it
    stop the brokers and remove their data
    exit with the status of the command                     128 + N if signal N ended it

Nothing else is printed, so that the output is that of the command, unless there is a warning or a
broker has exited. With --redeliver, a line for each consumer group says whether it has received
duplicates.
"""

import os
import shutil
import signal
import subprocess
import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any, Final, Self

import click

from ...broker.config.addresses import LAST_PORT
from ...broker.config.broker import MAX_INT32
from ...hosting.shell_command import shell_command
from ...hosting.system.processes import running_command, shell_status
from ...hosting.system.signals import (
    END_SIGNALS,
    KEYBOARD_SIGNALS,
    USER_SIGNALS,
    gets_keyboard_signals,
)
from ...protocol.errors import KafkaError
from ...testing.broker import SECURE, BrokerFailed
from ...testing.cluster import Cluster
from ...testing.cluster_server import serve
from ...testing.environment import ADDRESS_VARIABLES
from ...testing.faults import Redelivery
from ...testing.notices import as_messages
from ..client_config import VARIABLE
from ..failure import Failure
from ..pairs import read_pairs
from .node_options import build_config
from .secure_option import secure_option

FAULTS_VARIABLE: Final = "MINIKAFKA_FAULTS"
SIGNALS: Final = frozenset({*KEYBOARD_SIGNALS, *END_SIGNALS, *USER_SIGNALS})
POLL_S: Final = 0.02
SIGNAL_STATUS: Final = 128


class CannotRun(Failure):
    """The command cannot be started."""

    exit_code = 127  # as in shells


@click.command(context_settings={"allow_interspersed_args": False})
@click.option(
    "--nodes",
    type=click.IntRange(1, 100),
    default=1,
    show_default=True,
    metavar="N",
    help="Number of brokers.",
)
@click.option(
    "--port",
    type=click.IntRange(0, LAST_PORT),
    default=0,
    metavar="PORT",
    help="Port of the first broker; further brokers count upwards; default: free ports.",
)
@click.option(
    "--node-id",
    type=click.IntRange(min=0),
    metavar="N",
    help="ID of the first broker; further brokers count upwards; default: 1.",
)
@click.option(
    "--env",
    "names",
    multiple=True,
    metavar="NAME",
    help="Put the brokers' address into this environment variable too; repeatable.",
)
@click.option(
    "--topic",
    "topics",
    multiple=True,
    metavar="NAME[:PARTITIONS]",
    help="Create a topic before the command starts; repeatable.",
)
@click.option(
    "-c", "pairs", metavar="KEY=VALUE", multiple=True, help="Set an option of every broker."
)
@click.option(
    "--redeliver",
    is_flag=True,
    help="Let every consumer group receive records a second time; fail if none does.",
)
@click.option(
    "--redeliver-group",
    "groups",
    multiple=True,
    metavar="GROUP",
    help="Do so only for this group; repeatable.",
)
@secure_option
@click.option("--registry", is_flag=True, help="Run a Schema Registry too.")
@click.option(
    "--registry-port",
    type=click.IntRange(0, LAST_PORT),
    metavar="PORT",
    help="Run a Schema Registry on this port.",
)
@click.argument("command", metavar="COMMAND...", nargs=-1, required=True, type=click.UNPROCESSED)
def run(
    nodes: int,
    port: int,
    node_id: int | None,
    names: tuple[str, ...],
    topics: tuple[str, ...],
    pairs: tuple[str, ...],
    redeliver: bool,
    groups: tuple[str, ...],
    secure: bool,
    registry: bool,
    registry_port: int | None,
    command: tuple[str, ...],
) -> int:
    """Run a command beside a throwaway broker.

    The command finds the broker's address in the variables KAFKA_BOOTSTRAP_SERVERS,
    BOOTSTRAP_SERVERS and MINIKAFKA_BOOTSTRAP. MINIKAFKA_FAULTS has a URL through which it can make
    the broker fail on purpose. With --secure, MINIKAFKA_CLIENT_CONFIG names a file with the
    settings of a super user. With --registry, SCHEMA_REGISTRY_URL has the URL of a Schema Registry.
    When the command exits, the broker and its data are removed, and the exit status is that of the
    command.

    \b
    Examples:
      minikafka run -- pytest
      minikafka run --port 9092 --node-id 0 --env KAFKA_URL -- make test
      minikafka run --topic orders:3 -- npm test
      minikafka run --registry -- npm test
      minikafka run --redeliver -- npm test
      minikafka run --nodes 3 -c min.insync.replicas=2 -- go test ./...
    """
    partitions = dict(map(parse_topic, topics))
    # This reports a wrong option before anything starts.
    config = build_config(read_pairs(pairs), {}, None)
    secure |= config.secure
    if config.listeners or config.advertised_listeners:
        raise click.UsageError(
            "each broker of `minikafka run` has one listener: omit 'listeners' and "
            "'advertised.listeners', and set its port with --port"
        )
    if node_id is not None and node_id + nodes - 1 > MAX_INT32:
        raise click.BadParameter(f"node ids end at {MAX_INT32}; choose a lower --node-id")
    check_variables(names)
    if "" in groups:
        raise click.BadParameter("--redeliver-group takes the name of a consumer group, not ''")
    names += ADDRESS_VARIABLES
    check_command(command[0])
    redelivered = list(dict.fromkeys(groups)) or ([None] if redeliver else [])
    options = [part for pair in pairs for part in ("-c", pair)] + ([SECURE] if secure else [])
    try:
        cluster = Cluster(*options, nodes=nodes, node_id=node_id, port=port)
    except ValueError as error:
        raise click.UsageError(str(error)) from error
    try:
        with Child() as child, ExitStack() as running:
            with as_messages():
                running.enter_context(cluster)
            for name, count in partitions.items():
                cluster.create_topic(name, count)
            faults = [cluster.faults.redeliver(group) for group in redelivered]
            variables: dict[str, str] = dict.fromkeys(names, cluster.bootstrap_servers)
            # The settings and credentials in this file belong to another cluster.
            inherited = {name: value for name, value in os.environ.items() if name != VARIABLE}
            if secure:
                files = cluster._security_files  # pyright: ignore[reportPrivateUsage]
                variables[VARIABLE] = str(files.client_properties)
            with serve(cluster) as url, ExitStack() as stack:
                if registry or registry_port is not None:
                    variables |= start_registry(stack, cluster, registry_port or 0)
                status = child.run(command, {**inherited, **variables, FAULTS_VARIABLE: url})
            report_exits(cluster)
            report_redeliveries(cluster, faults, status)
            return status
    except (BrokerFailed, KafkaError) as error:
        raise Failure(str(error)) from error


def start_registry(stack: ExitStack, cluster: Cluster, port: int) -> dict[str, str]:
    """Start a Schema Registry; return its settings for clients as variables."""
    from ...testing.registry import Registry  # Imported on use, for a fast start.

    with as_messages():
        settings = stack.enter_context(Registry(cluster, port=port)).client_config
    return {f"SCHEMA_REGISTRY_{k.upper().replace('.', '_')}": v for k, v in settings.items()}


def check_variables(names: Sequence[str]) -> None:
    """Raise click.BadParameter unless these can be the names of environment variables."""
    for name in names:
        if not name or "=" in name:
            raise click.BadParameter(
                f"--env takes the name of a variable for the brokers' address, not {name!r}; "
                "set other variables in front of `minikafka run`"
            )


def check_command(name: str) -> None:
    """Raise CannotRun unless this program exists and is executable."""
    if shutil.which(name) is not None:
        return
    if not (os.path.dirname(name) and Path(name).is_file()):
        raise CannotRun(f"command not found: {name}")
    if os.access(name, os.X_OK):  # Windows goes by the ending of the name.
        raise CannotRun(f"cannot run {name}: it is not a program; put its interpreter in front")
    # For example ./gradlew, committed on Windows.
    raise CannotRun(
        f"cannot run {name}: Permission denied; "
        f"`{shell_command('chmod +x', name)}` makes it executable"
    )


def parse_topic(text: str) -> tuple[str, int | None]:
    """Return the name and the number of partitions in NAME or NAME:PARTITIONS."""
    name, colon, count = text.partition(":")
    if not name or (colon and not (count.isdecimal() and int(count) > 0)):
        raise click.BadParameter(
            f"--topic takes NAME or NAME:PARTITIONS, not {text!r}; orders:3 creates 3 partitions"
        )
    return name, int(count) if colon else None


def report_exits(cluster: Cluster) -> None:
    """Report brokers that have exited by themselves: the command may have failed because of it."""
    for broker in cluster.brokers.values():
        if broker.pid and not broker.is_running:
            last_line = broker.log.strip().rpartition("\n")[2]
            click.echo(
                f"minikafka: node {broker.node_id} exited with status {broker.wait()} while the "
                f"command ran; the last line of its log: {last_line}",
                err=True,
            )


def report_redeliveries(cluster: Cluster, faults: Sequence[Redelivery], status: int) -> None:
    """Say which groups have received duplicates; raises Failure for a success that had none."""
    for broker in cluster.brokers.values():
        broker.resume()  # A paused broker would not answer.
    for fault in faults:
        for line in fault.explain():
            click.echo(f"minikafka: {line}", err=True)
    if status == 0 and not all(fault.has_duplicates for fault in faults):
        raise Failure("the command succeeded, but it was not tested with duplicates")


class Child:
    """The process of the command, which gets the signals that this process receives.

    Signals that arrive while the brokers start are noted. Then the command does not run.
    """

    def __init__(self) -> None:
        self._process: subprocess.Popen[bytes] | None = None
        self._early_signals: list[int] = []
        self._handlers: dict[signal.Signals, Any] = {}

    def __enter__(self) -> Self:
        """Handle signals from now on, unless the parent of this process had them ignored."""
        for number in SIGNALS:
            if signal.getsignal(number) is not signal.SIG_IGN:
                self._handlers[number] = signal.signal(number, self._handle)
        return self

    def __exit__(self, *error: object) -> None:
        for number, handler in self._handlers.items():
            signal.signal(number, handler)

    def run(self, command: Sequence[str], environment: Mapping[str, str]) -> int:
        """Run the command until it exits, and return its status as a shell does."""
        if self._early_signals:
            return SIGNAL_STATUS + self._early_signals[0]
        try:
            with running_command(command, environment) as process:
                return self._wait_for(process)
        except OSError as error:
            raise CannotRun(f"cannot run {command[0]}: {error.strerror}") from error

    def _wait_for(self, process: subprocess.Popen[bytes]) -> int:
        self._process = process
        for number in self._early_signals:  # They arrived while `Popen` started the command.
            self._process.send_signal(number)
        # A blocking wait would miss a signal that comes just before it, or goes to another thread.
        while (status := self._process.poll()) is None:
            time.sleep(POLL_S)
        return shell_status(status)

    def _handle(self, number: int, frame: object) -> None:
        """Pass a signal on, or note it if the command has not started yet."""
        if self._process is None:
            self._early_signals.append(number)
        elif number not in KEYBOARD_SIGNALS or not gets_keyboard_signals():
            self._process.send_signal(number)
