"""Shared by all client commands: the event loop, the connection to the cluster, common options.

    run(work)                           runs a coroutine; client errors become exit statuses
    run_until_terminated(work)          also cancels it on SIGTERM and SIGHUP
    ask(bootstrap, request)             connects an AdminClient for one request
    await connect(client)               starts a producer, consumer or other client
    await connect_admin(bootstrap)      starts an AdminClient
    await check_advertised(bootstrap)   fails if brokers cannot be reached where they advertise

`cluster_options` gives a command -b/--bootstrap and --client-config, which become one argument, a
Bootstrap. `output_option` gives it -o/--output, and `acks_option` and `compression_option` give it
the options of a producer.
"""

import asyncio
import signal
from collections.abc import Awaitable, Callable, Coroutine, Generator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, Final, Literal, TypedDict

import click
from click.core import ParameterSource

from ..client.admin import AdminClient
from ..client.administration.permissions import is_denial
from ..client.administration.remedy import Remedy, how_to_allow
from ..client.errors import (
    AuthenticationFailed,
    CannotConnect,
    KafkaError,
    KafkaTimeout,
    WrongSecurityProtocol,
)
from ..client.lifecycle.threads import new_main_loop
from ..client.network.reaching import reach_cluster
from ..client.options.config import parse_servers
from ..client.options.config_file import BOOTSTRAP_VARIABLE, DEFAULT_SERVERS, group_protocol_in
from ..hosting.system.signals import END_SIGNALS, on_signal, wake_for_signals
from ..protocol.errors import ErrorCode
from ..transport.connector import PLAINTEXT, Connector
from .client_config import ClientConfig, client_config_option, config_of
from .failure import Failure, NoBroker
from .majority import MajorityWatch
from .permissions import needed_by

if TYPE_CHECKING:
    from ..client.blocking.background_loop import AsyncioClient
    from ..client.producer import Acks

REQUEST_TIMEOUT_MS: Final = 10_000
"""Shorter than the client's default, because a person waits at a terminal."""
SECURITY_HINT: Final = "; a command reads these settings from --client-config FILE"
ACKS: Final[dict[str, Acks]] = {"all": "all", "1": 1, "0": 0}
COMPRESSIONS: Final = ("none", "gzip", "snappy", "lz4", "zstd")


REMEDIES: Final = {
    ErrorCode.TOPIC_ALREADY_EXISTS: "; to change it, use `minikafka topic alter`",
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION: "; `minikafka topic list` shows the existing topics",
    ErrorCode.GROUP_ID_NOT_FOUND: "; `minikafka group list` shows the existing groups",
    ErrorCode.INCONSISTENT_GROUP_PROTOCOL: "; stop the group's other members, or use another group",
    ErrorCode.TRANSACTIONAL_ID_NOT_FOUND: "; `minikafka transaction list` shows the existing ones",
}
"""For some errors of the cluster, the advice that the command adds to the message."""


class _ClientOptions(TypedDict):
    bootstrap_servers: str
    connector: Connector


@dataclass(frozen=True, slots=True)
class Bootstrap:
    """How to reach a cluster; `config` is the file that has the settings for TLS and SASL."""

    servers: str
    config: ClientConfig | None = None

    @property
    def connector(self) -> Connector:
        """The connector with the settings of the file."""
        return PLAINTEXT if self.config is None else self.config.connector

    @property
    def options(self) -> _ClientOptions:
        """The keyword arguments for a client of this cluster."""
        return {"bootstrap_servers": self.servers, "connector": self.connector}

    @property
    def arguments(self) -> list[str]:
        """The options with which a suggested command reaches this cluster."""
        # Even the default address is named: a variable or the file may have another cluster's.
        servers = ["-b", self.servers]
        return [*servers, "--client-config", self.config.path] if self.config else servers

    @property
    def group_protocol(self) -> Literal["classic", "consumer"]:
        """The property group.protocol of the file; raises click.UsageError for an unknown one."""
        try:
            return group_protocol_in(self.config.properties if self.config else {})
        except ValueError as error:
            raise click.UsageError(str(error)) from error

    def __str__(self) -> str:
        return self.servers


def run[T](work: Coroutine[Any, Any, T]) -> T:
    """Run `work` on a new event loop and return its result.

    Raises NoBroker if no broker can be reached, and Failure for other errors of the client. Ctrl-C
    cancels `work`, and so does a signal that the command handles: both raise KeyboardInterrupt.
    """
    majority = MajorityWatch()
    try:
        with asyncio.Runner(loop_factory=new_main_loop) as runner:
            wake_for_signals(runner.get_loop())
            if (bootstrap := _current_bootstrap()) is not None:  # The runner cancels this task.
                runner.get_loop().create_task(majority.run(bootstrap.servers, bootstrap.connector))
            return runner.run(work)
    except asyncio.CancelledError as error:
        raise KeyboardInterrupt from error
    except AuthenticationFailed as error:  # Also if it is a CannotConnect too.
        raise Failure(str(error)) from error
    except WrongSecurityProtocol as error:
        raise NoBroker(f"{error}{SECURITY_HINT}") from error
    except CannotConnect as error:
        raise NoBroker(f"{error}{_other_node_hint()}") from error
    except KafkaError as error:
        remedy = REMEDIES.get(error.code) or _how_to_allow(error)
        raise Failure(f"{error}{remedy or majority.explain(error, str(error))}") from error
    except Failure as failure:
        cause = failure.__cause__
        while cause is not None and not isinstance(cause, KafkaError):
            cause = cause.__cause__
        if cause and (remedy := _how_to_allow(cause) or majority.explain(cause, failure.message)):
            raise Failure(failure.message + remedy) from failure
        raise


def run_until_terminated[T](work: Coroutine[Any, Any, T], *, ends_by_signal: bool = True) -> T:
    """Run `work`, and cancel it on SIGTERM and SIGHUP too, so that it can clean up.

    The signal then ends the process, which systemd regards as success. Without `ends_by_signal`,
    the exit status is the same as after Ctrl-C.
    """
    received: list[int] = []

    async def cancellable() -> T:
        task = asyncio.create_task(work)

        def cancel(number: int) -> None:
            # `timeout` sends the signal twice, and the second one must not interrupt the clean-up.
            if not received:
                task.cancel()
            received.append(number)

        for number in END_SIGNALS:
            if signal.getsignal(number) != signal.SIG_IGN:  # `nohup` ignores SIGHUP.
                on_signal(number, partial(cancel, number))
        return await task

    try:
        return run(cancellable())
    except KeyboardInterrupt:
        if received and ends_by_signal:
            click.get_current_context().call_on_close(partial(_end_process, received[0]))
        raise


@contextmanager
def reporting_interruption() -> Generator[None]:
    """Decorate an experiment, so that it says why it ends without its results."""
    from ..testing.forked_process import BrokerFailed  # Other commands start no brokers.

    try:
        yield
    except BrokerFailed as error:
        raise Failure(str(error)) from error
    except KeyboardInterrupt:
        name = click.get_current_context().command_path
        click.echo(f"\n{name} was interrupted before its end.", err=True)
        raise


def _end_process(number: int) -> None:
    """End the process by a signal, as if the command did not handle it."""
    signal.signal(number, signal.SIG_DFL)
    signal.raise_signal(number)


async def connect[C: "AsyncioClient"](client: C) -> C:
    """Start a client and return it; `async with await connect(...)` also closes it.

    Raises CannotConnect if no bootstrap server responds in time.
    """
    try:
        await client.start()
    except KafkaTimeout as error:
        raise CannotConnect(str(error)) from error
    return client


async def connect_admin(bootstrap: Bootstrap, timeout_ms: int | None = None) -> AdminClient:
    """Start an AdminClient with the request timeout of commands, or another one."""
    timeout_ms = timeout_ms or REQUEST_TIMEOUT_MS
    return await connect(AdminClient(**bootstrap.options, request_timeout_ms=timeout_ms))


def ask[T](
    bootstrap: Bootstrap,
    request: Callable[[AdminClient], Awaitable[T]],
    timeout_ms: int | None = None,
) -> T:
    """Connect an AdminClient, and return the answer to one request; raises as `run` does."""

    async def work() -> T:
        async with await connect_admin(bootstrap, timeout_ms) as admin:
            return await request(admin)

    return run(work())


async def check_advertised(bootstrap: Bootstrap) -> None:
    """Raise KafkaTimeout if no broker can be reached at the address that it advertises."""
    await reach_cluster(bootstrap.servers, bootstrap.connector, REQUEST_TIMEOUT_MS)


def cluster_options[Command: Callable[..., Any]](command: Command) -> Command:
    """Add the options -b/--bootstrap and --client-config; the argument is a Bootstrap."""
    return click.option(
        "-b",
        "--bootstrap",
        metavar="HOST:PORT[,...]",
        envvar=BOOTSTRAP_VARIABLE,
        default=DEFAULT_SERVERS,
        show_default=True,
        callback=_bootstrap,
        help="Address of one or more brokers (env var: MINIKAFKA_BOOTSTRAP).",
    )(client_config_option()(command))


def _bootstrap(context: click.Context, parameter: click.Parameter, value: str) -> Bootstrap:
    """Take the address from -b, the file of the option, the variables, or the default."""
    config, source = config_of(context), context.get_parameter_source("bootstrap")
    if config is not None and config.servers:
        is_outranked = source is ParameterSource.ENVIRONMENT and not config.is_from_variable
        if source is ParameterSource.DEFAULT or is_outranked:
            context.set_parameter_source("bootstrap", ParameterSource.DEFAULT_MAP)
            value = config.servers
    return Bootstrap(check_servers(value), config)


def check_servers(value: str) -> str:
    """Return the value if it is a list of bootstrap servers; otherwise raise click.BadParameter."""
    try:
        parse_servers(value)
    except ValueError as error:
        raise click.BadParameter(str(error)) from error
    return value


def check_group(
    context: click.Context, parameter: click.Parameter, value: str | None
) -> str | None:
    """Return the name of a group; raises click.BadParameter if it is empty, as "$UNSET" is."""
    if value == "":
        raise click.BadParameter("the name of a group cannot be empty")
    return value


def output_option[Command: Callable[..., Any]](command: Command) -> Command:
    """Add the option -o/--output, whose value is "table" or "json"."""
    return click.option(
        "-o",
        "--output",
        type=click.Choice(["table", "json"]),
        default="table",
        show_default=True,
        help="Output format: text for people (table), or one JSON object per line (json).",
    )(command)


def acks_option[Command: Callable[..., Any]](command: Command) -> Command:
    """Add the option --acks, whose value is "all", 1 or 0."""
    return click.option(
        "--acks",
        type=click.Choice(list(ACKS)),
        default="all",
        show_default=True,
        callback=_parse_acks,
        help="Acknowledgement required: all in-sync replicas, the leader only (1), or none (0).",
    )(command)


def _parse_acks(context: click.Context, parameter: click.Parameter, value: str) -> Acks:
    return ACKS[value]


def compression_option[Command: Callable[..., Any]](command: Command) -> Command:
    """Add the option --compression, whose value is the name of a codec."""
    return click.option(
        "--compression",
        type=click.Choice(COMPRESSIONS),
        default="none",
        show_default=True,
        help="Compression of record batches.",
    )(command)


def _current_bootstrap() -> Bootstrap | None:
    """Return the cluster of the running command, if it has the option -b."""
    context = click.get_current_context(silent=True)
    bootstrap = context and context.params.get("bootstrap")
    return bootstrap if isinstance(bootstrap, Bootstrap) else None


def _how_to_allow(error: KafkaError) -> str:
    """Return the `minikafka acl add` for the running command if it was denied, else ""."""
    context = click.get_current_context(silent=True)
    if context is None or not is_denial(error):
        return ""
    bootstrap = _current_bootstrap()
    connector = PLAINTEXT if bootstrap is None else bootstrap.connector
    return how_to_allow(error, Remedy(connector, *needed_by(context)))


def _other_node_hint() -> str:
    """Return a sentence that suggests -b if the command used the default address, else ""."""
    context = click.get_current_context(silent=True)
    if context is None or context.get_parameter_source("bootstrap") is not ParameterSource.DEFAULT:
        return ""
    return (
        " If a cluster is running, ask another of its nodes, such as -b 127.0.0.1:9093; otherwise "
        "start a broker with `minikafka serve`"
    )
