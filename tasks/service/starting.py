"""Prepares a process for an application, and starts the workers of its queues."""

# pyright: reportPrivateUsage=false

import contextlib
import io
import logging
import sys
from collections.abc import Callable, Generator, Mapping, Sequence
from functools import partial
from typing import Any, cast

from ...client.options.address import is_for_others
from ...client.options.config_file import group_protocol_in
from ...hosting.callables import may_be_async
from ...hosting.system.terminal import prepare_streams
from ...worker import Concurrency, Handler, LoadedByChild, Processes
from ..cluster import Overrides, QueueCluster, pass_on_overrides
from ..outbox.service import OutboxService
from ..queue import Queue
from ..worker.queue_worker import QueueWorker, default_concurrency, for_child
from .logs import logging_around_import
from .options import ServiceOptions, WrongUsage
from .serving import Service, serve

log = logging.getLogger("minikafka.worker")

type Loader = Callable[[str], object]
"""Imports a queue or a handler by its name. It is pickled for the children of --processes."""


@contextlib.contextmanager
def using_cluster(options: ServiceOptions) -> Generator[None]:
    """Let queues use -b and --client-config unless they have their own, also in child processes."""
    pass_on_overrides()
    outer, Overrides.of_command = Overrides.of_command, options.cluster
    try:
        yield
    finally:
        Overrides.of_command = outer


def importing(options: ServiceOptions) -> contextlib.AbstractContextManager[None]:
    """Set up the output of this process, around a `with` block that imports the application."""
    prepare_streams()
    stdout = cast("object", sys.stdout)
    if isinstance(stdout, io.TextIOWrapper):
        stdout.reconfigure(line_buffering=True)  # `print` reaches the log of a service at once.
    return logging_around_import(options.log_format, options.log_level)


async def serve_queues(
    queues: Mapping[str, Queue],
    load: Loader,
    options: ServiceOptions,
    outboxes: Sequence[OutboxService[Any]] = (),
) -> None:
    """Run a worker for each queue until SIGTERM or Ctrl-C; the keys are their names for `load`.

    This sends the events of their outboxes, and of `outboxes`.

    Raises WrongUsage, ServiceFailed, and KafkaError.
    """
    try:
        services = [_service_of(name, queue, load, options) for name, queue in queues.items()]
        for outbox in outboxes:
            _check_address("the outbox", outbox.cluster(), options)
    except (TypeError, ValueError) as error:
        raise WrongUsage(str(error)) from error
    await serve(services, options.metrics, outboxes)


def loaded_by_child(handler: Handler, load: Loader, name: str, options: ServiceOptions) -> Handler:
    """Wrap a handler so that each child of --processes imports it itself, with these options."""
    return LoadedByChild(handler, partial(_load_in_child, load, name, options))


def _load_in_child(load: Loader, name: str, options: ServiceOptions) -> Handler:
    with importing(options):
        found = load(name)
    return for_child(found, found.handle) if isinstance(found, Queue) else cast("Handler", found)


def _service_of(name: str, queue: Queue, load: Loader, options: ServiceOptions) -> Service:
    _check_fit(queue, options)
    config = options.cluster.settings()
    is_foreign = is_for_others(config, queue.bootstrap_servers)
    protocol = options.group_protocol or group_protocol_in({} if is_foreign else config)
    options.check_session_timeout(protocol)
    concurrency = options.concurrency_or(default_concurrency(queue))
    in_child = loaded_by_child(queue.handle, load, name, options)
    worker = QueueWorker(
        queue,
        concurrency=concurrency,
        max_in_flight=options.max_in_flight,
        stop_timeout_s=options.stop_timeout_s,
        group_protocol=protocol,
        session_timeout_s=options.session_timeout_s,
        handler=in_child if isinstance(concurrency, Processes) else None,
    )
    _warn_about(queue, concurrency)
    known = f" with the tasks {', '.join(map(repr, sorted(queue.tasks)))}" if queue.tasks else ""
    description = f"queue {queue.name}{known}, {concurrency}"
    return Service(worker, queue._cluster, queue.names.group, description, queue._outbox_service)


def _check_fit(queue: Queue, options: ServiceOptions) -> None:
    if queue.share and (options.group_protocol or options.session_timeout_s):
        option = "--group-protocol" if options.group_protocol else "--session-timeout"
        raise WrongUsage(f"{option} needs a consumer group, and {queue!r} has share=True")
    _check_address(repr(queue), queue._cluster, options)


def _check_address(owner: str, cluster: QueueCluster, options: ServiceOptions) -> None:
    servers = cluster.servers
    address = servers if isinstance(servers, str) else ",".join(servers)
    if options.cluster.servers not in (None, address):
        raise WrongUsage(f"{owner} has its own address, {address}: leave out -b")


def _warn_about(queue: Queue, concurrency: Concurrency) -> None:
    """Log if a queue has no tasks, or time limits that this worker cannot enforce."""
    if not queue.tasks and type(queue).call is Queue.call:
        log.warning("%r has no tasks, so all its jobs fail: import them in its module", queue)
    for task in () if isinstance(concurrency, Processes) else queue.tasks.values():
        if task.limits.timeout_s is not None and not may_be_async(task.func):
            log.warning("timeout_s cannot end %r in a thread: use --processes", task)
