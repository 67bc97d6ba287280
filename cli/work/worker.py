"""`minikafka worker`: calls a function of the user for each record, until SIGTERM or Ctrl-C.

    MODULE:FUNCTION -> handler_import -> Worker, with a consumer in --group -> serve
    MODULE:QUEUE    -> handler_import -> serve_queues
    MODULE:OUTBOX   -> the same, without a Worker

tasks/service runs the workers, and worker/service has their defaults.
"""

import contextlib
from collections.abc import Callable, Generator
from dataclasses import dataclass
from typing import Any, Literal, cast

import click
from click.core import ParameterSource

from ...client.consumer import Consumer, GroupProtocol
from ...client.share.group_setup import default_dead_letter_topic
from ...client.share_consumer import ShareConsumer
from ...hosting.callables import is_async, may_be_async
from ...protocol.topic_names import refuse_topic_name
from ...tasks.cluster import QueueCluster
from ...tasks.service.logs import DEFAULT_FORMAT, DEFAULT_LEVEL, FORMATS, LEVELS
from ...tasks.service.options import (
    MAX_TIMEOUT_S,
    ServiceFailed,
    ServiceOptions,
    WrongUsage,
    chosen_concurrency,
    metrics_address,
)
from ...tasks.service.reloading import continue_in_child
from ...tasks.service.serving import Service, serve
from ...tasks.service.starting import importing, loaded_by_child, serve_queues, using_cluster
from ...worker.handler import Handler
from ...worker.runners import Processes, Tasks, Threads
from ...worker.service import (
    HANDLERS,
    MAX_IN_FLIGHT,
    STOP_TIMEOUT_S,
    default_client_id,
    default_max_in_flight,
    service_consumer,
)
from ...worker.worker import Worker
from .. import command
from ..command import Bootstrap
from ..failure import Failure
from ..terminal import completion
from .handler_import import import_handler
from .other_kind import explaining_other_kind
from .worker_queues import cluster_options_of, outboxes_in, queues_in


def _count(name: str, text: str, default: int | None = None) -> Callable[[Any], Any]:
    """Return an option whose value is at least 1."""
    kind = click.IntRange(min=1)
    return click.option(name, metavar="N", type=kind, default=default, show_default=True, help=text)


def _seconds(name: str, text: str, default: float | None = None) -> Callable[[Any], Any]:
    """Return an option whose value is a duration; its parameter ends with `_s`."""
    return click.option(
        name,
        f"{name.removeprefix('--').replace('-', '_')}_s",
        metavar="SECONDS",
        type=float,
        callback=_check_seconds,
        default=default,
        show_default=True,
        help=text,
    )


def _check_seconds(
    context: click.Context, parameter: click.Parameter, value: float | None
) -> float | None:
    if value is not None and not 0 < value <= MAX_TIMEOUT_S:  # click.FloatRange accepts "nan".
        raise click.BadParameter(f"must be above 0 and at most {MAX_TIMEOUT_S}, not {value:g}")
    return value


def _if_given(context: click.Context, parameter: click.Parameter, value: str) -> str | None:
    source = context.get_parameter_source(parameter.name or "")
    return None if source is ParameterSource.DEFAULT else value


@click.command()
@click.argument("names", metavar="MODULE:QUEUE... | MODULE:FUNCTION", nargs=-1, required=True)
@click.option(
    "--topic",
    "topics",
    metavar="NAME",
    multiple=True,
    shell_complete=completion.topics,
    help="Topic to read; may be repeated. Required for a function.",
)
@click.option(
    "--group",
    metavar="NAME",
    shell_complete=completion.groups,
    callback=command.check_group,
    help="Group; its workers share the partitions, or with --share the records. "
    "Required for a function.",
)
@click.option(
    "--share",
    is_flag=True,
    help="Use a share group: more workers than partitions, but no order by key.",
)
@click.option(
    "--group-protocol",
    type=click.Choice(["classic", "consumer"]),
    help="Protocol of the consumer group. Default: group.protocol of --client-config, or classic.",
)
@_count("--tasks", f"Run N calls at once as asyncio tasks; default if async: {HANDLERS}.")
@_count("--threads", f"Run N calls at once in threads; default if not async: {HANDLERS}.")
@_count("--processes", "Run N calls at once in child processes.")
@_count("--max-jobs-per-process", "Replace a child process after N calls; default: never.")
@click.option("--inline", is_flag=True, help="Run one call at a time, each partition in order.")
@_count(
    "--max-in-flight",
    f"Unfinished records to hold; default: {MAX_IN_FLIGHT}, or three for each call at once.",
)
@_count("--max-attempts", "Calls for a record, including the first.", 3)
@_seconds("--retry-backoff", "Wait before the first retry; it doubles each time.", 0.1)
@_seconds("--retry-backoff-max", "Longest wait before a retry.", 10)
@click.option(
    "--dead-letter-topic",
    metavar="NAME",
    shell_complete=completion.topics,
    help="Topic for records that fail for good; without it, such a record stops the worker. "
    "Default with --share: dlq.GROUP.",
)
@_seconds("--handler-timeout", "Time limit of a call; in threads, only a warning. Default: none.")
@_seconds("--stop-timeout", "Wait for running calls at a stop or a rebalance.", STOP_TIMEOUT_S)
@_seconds(
    "--session-timeout",
    "Time without heartbeats after which a classic group removes the worker. Default: 10.",
)
@click.option(
    "--exactly-once",
    is_flag=True,
    help="Write the records that the function returns in a transaction with the offsets.",
)
@click.option(
    "--metrics",
    metavar="HOST:PORT",
    help="Address for Prometheus metrics and a health check; default: none.",
)
@click.option("--insecure-listen", is_flag=True, help="Allow --metrics for other machines.")
@click.option(
    "--log-format",
    type=click.Choice(FORMATS),
    default=DEFAULT_FORMAT,
    show_default=True,
    callback=_if_given,
    help="Format of log lines; the default yields to the logging set-up of MODULE.",
)
@click.option(
    "--log-level",
    type=click.Choice(LEVELS),
    default=DEFAULT_LEVEL,
    show_default=True,
    callback=_if_given,
    help="Minimum log level; the default yields to the logging set-up of MODULE.",
)
@click.option("--reload", is_flag=True, help="Restart when a Python file changes; for development.")
@command.cluster_options
def worker(
    names: tuple[str, ...],
    group_protocol: GroupProtocol | None,
    tasks: int | None,
    threads: int | None,
    processes: int | None,
    max_jobs_per_process: int | None,
    inline: bool,
    max_in_flight: int | None,
    stop_timeout_s: float,
    session_timeout_s: float | None,
    metrics: str | None,
    insecure_listen: bool,
    log_format: str | None,
    log_level: str | None,
    reload: bool,
    bootstrap: Bootstrap,
    **for_function: Any,
) -> None:
    """Run the jobs of queues, or a function for each record.

    A queue of minikafka.tasks needs no option: it has its own topic, group and retries. With
    several queues, each gets the given number of calls at once. The worker also sends the events
    of their outboxes. An application without queues names its outbox instead.

    A function gets a ConsumerRecord, and may be async. MODULE is imported from the working
    directory or from the environment of minikafka. If the function raises an exception, it is
    called again. Records with the same key are handled in order, except with --share.

    SIGTERM and Ctrl-C stop the worker when the running calls have ended; a second signal does not
    wait for them. For more throughput, start more workers with the same group.

    \b
    Examples:
      minikafka worker app:mail
      minikafka worker app:mail app:reports --threads 20
      minikafka worker app:outbox
      minikafka worker shop:charge --topic orders --group billing
      minikafka worker mail:send --topic mails --group mailer --share
      minikafka worker images.jobs:resize --topic uploads --group images \\
          --processes 4 --handler-timeout 60 --dead-letter-topic uploads.dead
    """
    with _exit_statuses():
        options = ServiceOptions(
            cluster=cluster_options_of(bootstrap),
            concurrency=chosen_concurrency(
                threads, processes, tasks, inline, max_jobs_per_process=max_jobs_per_process
            ),
            max_in_flight=max_in_flight,
            stop_timeout_s=stop_timeout_s,
            group_protocol=group_protocol,
            session_timeout_s=session_timeout_s,
            metrics=metrics_address(metrics, insecure_listen),
            log_format=log_format,
            log_level=log_level,
        )
        function = _FunctionOptions(**for_function)
        if function.share:
            _check_share(inline, function.exactly_once, group_protocol)
        options.check_session_timeout(function.protocol(options, bootstrap))
        _check_topics(function.topics, function.dead_letter_topic)
        if reload:
            continue_in_child()
        with using_cluster(options):
            with importing(options):
                found = {each: import_handler(each) for each in names}
            queues, outboxes = queues_in(found), outboxes_in(found)
            if queues or outboxes:
                command.run(serve_queues(queues, import_handler, options, [*outboxes.values()]))
            else:
                function.run(names[0], cast("Handler", found[names[0]]), options, bootstrap)


@dataclass(frozen=True, slots=True)
class _FunctionOptions:
    """The options that only the worker of a function has."""

    topics: tuple[str, ...]
    group: str | None
    share: bool
    max_attempts: int
    retry_backoff_s: float
    retry_backoff_max_s: float
    dead_letter_topic: str | None
    handler_timeout_s: float | None
    exactly_once: bool

    def protocol(
        self, options: ServiceOptions, bootstrap: Bootstrap
    ) -> GroupProtocol | Literal["share"]:
        return "share" if self.share else options.group_protocol or bootstrap.group_protocol

    def run(
        self, name: str, handler: Handler, options: ServiceOptions, bootstrap: Bootstrap
    ) -> None:
        if not self.topics or (group := self.group) is None:
            missing = "--group" if self.topics else "--topic"
            raise click.UsageError(f"{name} is a function, and no queue: it needs {missing}")
        concurrency = options.concurrency_or((Tasks if is_async(handler) else Threads)(HANDLERS))
        if isinstance(concurrency, Tasks) and not may_be_async(handler):
            raise click.UsageError(f"--tasks needs an async function; for {name}, use --threads")
        if isinstance(concurrency, Processes):
            handler = loaded_by_child(handler, import_handler, name, options)
        letters = self.dead_letter_topic or (
            default_dead_letter_topic(group) if self.share else None
        )
        _check_topics(self.topics, letters)
        worker = Worker(
            self._consumer(options, bootstrap),
            handler,
            concurrency=concurrency,
            max_in_flight=options.max_in_flight or default_max_in_flight(concurrency),
            max_attempts=self.max_attempts,
            retry_backoff_ms=round(self.retry_backoff_s * 1000),
            retry_backoff_max_ms=round(self.retry_backoff_max_s * 1000),
            dead_letter_topic=letters,
            exactly_once=self.exactly_once,
            handler_timeout_s=self.handler_timeout_s,
            stop_timeout_s=options.stop_timeout_s,
            isolation_level="read_committed",
        )
        where = f"{', '.join(self.topics)} in {'share group' if self.share else 'group'} {group}"
        cluster = QueueCluster(bootstrap.servers, bootstrap.connector)
        service = Service(worker, cluster, group, f"{name} for {where}, {concurrency}")
        serving = serve([service], options.metrics)
        command.run(explaining_other_kind(serving, bootstrap, group, self.share))

    def _consumer(self, options: ServiceOptions, bootstrap: Bootstrap) -> Consumer | ShareConsumer:
        client: dict[str, Any] = {
            **bootstrap.options,
            "client_id": default_client_id(),
            "group_id": self.group,
        }
        if (protocol := self.protocol(options, bootstrap)) == "share":
            return ShareConsumer(*self.topics, **client)
        return service_consumer(
            self.topics, client, protocol, options.stop_timeout_s, options.session_timeout_s
        )


@contextlib.contextmanager
def _exit_statuses() -> Generator[None]:
    try:
        yield
    except WrongUsage as error:
        raise click.UsageError(str(error)) from error
    except ServiceFailed as error:
        raise Failure(str(error)) from error


def _check_share(is_inline: bool, exactly_once: bool, protocol: GroupProtocol | None) -> None:
    """Raise click.UsageError for an option that needs a consumer group."""
    if is_inline:
        raise click.UsageError(
            "--inline keeps the order, but a share group has none: leave out --share, or use "
            "--threads 1"
        )
    if exactly_once or protocol:
        option = "--exactly-once" if exactly_once else "--group-protocol"
        raise click.UsageError(f"{option} needs a consumer group: leave out --share")


def _check_topics(topics: tuple[str, ...], dead_letter_topic: str | None) -> None:
    """Raise click.UsageError at the start, and not only when the first dead letter fails."""
    for name in (*topics, dead_letter_topic):
        if name is not None and (reason := refuse_topic_name(name)):
            raise click.UsageError(reason)
    if dead_letter_topic in topics:
        raise click.UsageError(f"{dead_letter_topic!r} cannot be --topic and --dead-letter-topic")
