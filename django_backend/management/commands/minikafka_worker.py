"""`manage.py minikafka_worker`: runs the queues of a backend, as `minikafka worker` would."""

import asyncio
import contextlib
import sys
from functools import partial
from typing import Any, Final

from django.core.exceptions import ImproperlyConfigured
from django.core.management.base import BaseCommand, CommandError, CommandParser
from django.db import connections

from ....client.errors import AuthenticationFailed, CannotConnect, KafkaError, WrongSecurityProtocol
from ....client.options.address import ClusterOptions
from ....hosting.printable import printable
from ....hosting.system.first_process import leave_first_process
from ....hosting.system.sockets import new_loop
from ....hosting.system.threads import ThreadsCannotRun, require_real_threads
from ....tasks.service.logs import FORMATS, LEVELS
from ....tasks.service.options import (
    MAX_TIMEOUT_S,
    ServiceFailed,
    ServiceOptions,
    WrongUsage,
    chosen_concurrency,
    metrics_address,
)
from ....tasks.service.reloading import continue_in_child
from ....tasks.service.starting import importing, serve_queues, using_cluster
from ....worker.service import HANDLERS, STOP_TIMEOUT_S
from ... import workers
from ...queue import DjangoQueue
from ...task_modules import import_tasks

STATUSES: Final[dict[type[Exception], int]] = {
    WrongUsage: 2,
    AuthenticationFailed: 1,
    WrongSecurityProtocol: 3,
    CannotConnect: 3,
    KafkaError: 1,
    ServiceFailed: 1,
    ThreadsCannotRun: 1,
}
"""The exit status is that of the first class that fits."""
INTERRUPTED: Final = 130


class Command(BaseCommand):
    """Exits with the statuses of `minikafka worker`."""

    help = "Run the jobs of Django's tasks, and send those that wait in the outbox."

    def add_arguments(self, parser: CommandParser) -> None:
        """Declare the options. There is no --tasks: database connections belong to threads."""
        add = parser.add_argument
        count, seconds = partial(add, metavar="N"), partial(add, metavar="SECONDS")
        flag = partial(add, action="store_true")
        add("--backend", default="default", help="Alias in the setting TASKS.")
        add("--queue", action="append", help="Queue to run; may be repeated. Default: all QUEUES.")
        count(
            "--threads", help=f"Run N jobs of each queue at once in threads. Default: {HANDLERS}."
        )
        count("--processes", help="Run N jobs of each queue at once in child processes.")
        count("--max-jobs-per-process", help="Replace a child process after N jobs.")
        count("--max-in-flight", help="Unfinished jobs to hold.")
        seconds("--stop-timeout", help=f"Wait for jobs at a stop. Default: {STOP_TIMEOUT_S:g}.")
        add("--group-protocol", choices=["classic", "consumer"], help="For share=False.")
        seconds("--session-timeout", help="Session of a worker in a classic group.")
        add("--metrics", metavar="HOST:PORT", help="Address for Prometheus and a health check.")
        flag("--insecure-listen", help="Allow --metrics for other machines.")
        add("--log-format", choices=FORMATS, help="Format of log lines.")
        add("--log-level", choices=LEVELS, help="Minimum log level.")
        flag("--reload", help="Restart when a Python file changes; for development.")
        add("-b", "--bootstrap", metavar="HOST:PORT[,...]", help="Address of one or more brokers.")
        add("--client-config", metavar="FILE", help="Properties file for TLS and SASL.")

    def execute(self, *args: Any, **options: Any) -> None:
        """Begin to watch files before Django's checks, which import code that may be broken."""
        try:
            if options["reload"]:
                continue_in_child()
            super().execute(*args, **options)
        except tuple(STATUSES) as error:
            status = next(each for kind, each in STATUSES.items() if isinstance(error, kind))
            raise CommandError(printable(str(error)), returncode=status) from error
        except KeyboardInterrupt:
            sys.exit(INTERRUPTED)

    def handle(self, *args: Any, **given: Any) -> None:
        """Work until SIGTERM or Ctrl-C."""
        alias, options = given["backend"], _service_options(given)
        queues = _chosen_queues(alias, given["queue"])
        connections.close_all()  # Those of the checks; this thread runs no job.
        leave_first_process()
        with using_cluster(options):
            with importing(options):
                for queue in queues.values():
                    import_tasks(queue.imports)
            require_real_threads()
            with asyncio.Runner(loop_factory=new_loop) as runner:
                runner.run(serve_queues(queues, partial(workers.load_queue, alias), options))


def _service_options(given: dict[str, Any]) -> ServiceOptions:
    try:
        cluster = ClusterOptions.read(given["bootstrap"], given["client_config"])
    except ValueError as error:
        raise WrongUsage(str(error)) from error
    count, seconds = partial(_number, given, int), partial(_number, given, float)
    return ServiceOptions(
        cluster=cluster,
        concurrency=chosen_concurrency(
            count("threads"), count("processes"), max_jobs_per_process=count("max_jobs_per_process")
        ),
        max_in_flight=count("max_in_flight"),
        stop_timeout_s=seconds("stop_timeout") or STOP_TIMEOUT_S,
        group_protocol=given["group_protocol"],
        session_timeout_s=seconds("session_timeout"),
        metrics=metrics_address(given["metrics"], given["insecure_listen"]),
        log_format=given["log_format"],
        log_level=given["log_level"],
    )


def _number(given: dict[str, Any], kind: type[int | float], name: str) -> Any:
    """Convert a count or a duration here, because `call_command` skips the types of argparse."""
    if (text := given[name]) is None:
        return None
    with contextlib.suppress(ValueError):
        if (value := kind(text)) > 0 and (kind is int or value <= MAX_TIMEOUT_S):
            return value
    wanted = "an integer of 1 or more" if kind is int else f"above 0 and at most {MAX_TIMEOUT_S}"
    raise WrongUsage(f"--{name.replace('_', '-')} must be {wanted}, not {text!r}")


def _chosen_queues(alias: str, names: list[str] | None) -> dict[str, DjangoQueue]:
    try:
        backend = workers.backend_of(alias)
        queues = {name: backend.queue(name) for name in names or sorted(backend.queues)}
    except ImproperlyConfigured as error:
        raise WrongUsage(str(error)) from None
    if not queues:
        raise WrongUsage(f"TASKS[{alias!r}] lists no QUEUES: name one with --queue")
    return queues
