"""Runs workers until SIGTERM or Ctrl-C, with a port for metrics and a log of start and stop."""

import asyncio
import contextlib
import logging
from collections.abc import AsyncGenerator, Sequence
from functools import partial
from typing import Any, NamedTuple

from ...client.errors import CannotConnect, KafkaError, KafkaTimeout
from ...client.lifecycle.signals import handling_stop_signals
from ...client.network.reaching import reach_cluster
from ...hosting.addresses import Address, format_address
from ...hosting.failure_report import LoggedNote, describe
from ...hosting.installation import how_to_install
from ...worker import CannotStartHandler, Worker, default_client_id
from ..cluster import QueueCluster
from ..outbox.backlog import Backlog
from ..outbox.service import OutboxService
from .options import ServiceFailed

log = logging.getLogger("minikafka.worker")


class Service(NamedTuple):
    """A worker and its cluster, with its group for the metrics and its description for the log."""

    worker: Worker
    cluster: QueueCluster
    group: str
    description: str
    outbox: OutboxService[Any] | None = None


async def serve(
    services: Sequence[Service],
    metrics: Address | None,
    outboxes: Sequence[OutboxService[Any]] = (),
) -> None:
    """Run workers, and send the events of `outboxes`, until SIGTERM or Ctrl-C.

    Raises KafkaError or ServiceFailed.
    """
    workers, client_id = {each.group: each.worker for each in services}, default_client_id()
    watched = [*outboxes, *(each.outbox for each in services if each.outbox is not None)]
    backlogs = {each.database.name: each.backlog for each in watched}
    async with _metrics_port(metrics, workers, backlogs), contextlib.AsyncExitStack() as running:
        for outbox in outboxes:
            await reach_cluster(outbox.cluster().servers, outbox.cluster().connector)
            await running.enter_async_context(outbox.running())
        if services:
            await _start(services, client_id)
            await _run(list(workers.values()), client_id)
        else:
            await _wait_for_signal(f"events of {', '.join(backlogs)}", client_id)


async def _start(services: Sequence[Service], client_id: str) -> None:
    async with contextlib.AsyncExitStack() as started:
        for service in services:
            await reach_cluster(service.cluster.servers, service.cluster.connector)
            try:
                await started.enter_async_context(service.worker)
            except KafkaTimeout as error:
                raise CannotConnect(str(error)) from error
            except CannotStartHandler as error:
                raise ServiceFailed(f"the worker cannot start: {describe(error)}") from error
            log.info("worker %s started: %s", client_id, service.description)
        started.pop_all()  # `run_until_signal` closes them.


async def _wait_for_signal(description: str, client_id: str) -> None:
    stop, loop = asyncio.Event(), asyncio.get_running_loop()
    with handling_stop_signals(lambda _: loop.call_soon_threadsafe(stop.set)):
        log.info("worker %s started: %s", client_id, description)
        await stop.wait()
    log.info("worker %s stopped", client_id)


async def _run(workers: list[Worker], client_id: str) -> None:
    """Work until a signal; raises KafkaError, or ServiceFailed if a record stops the worker."""
    try:
        await Worker.run_until_signal(*workers)
    except asyncio.CancelledError, KeyboardInterrupt:
        raise
    except BaseException as error:  # A handler may raise anything, even SystemExit(0).
        notes: list[str] = getattr(error, "__notes__", [])
        if isinstance(error, KafkaError) and not notes:
            raise
        where = notes[-1] if notes else "the worker stopped"
        if not isinstance(where, LoggedNote):
            log.exception("the worker cannot continue")
        raise ServiceFailed(f"{where}: {describe(error)}") from error
    finally:
        counts = [each.statistics for each in workers]
        sums = map(sum, zip(*((e.done, e.retried, e.failed) for e in counts), strict=True))
        log.info("worker %s stopped: %d done, %d retried, %d failed", client_id, *sums)


@contextlib.asynccontextmanager
async def _metrics_port(
    address: Address | None, workers: dict[str, Worker], backlogs: dict[str, Backlog]
) -> AsyncGenerator[None]:
    """Serve the statistics at this address, if there is one; raises ServiceFailed."""
    if address is None:
        yield
        return
    try:
        from ...hosting.page_server import PageServer
        from .metrics import page  # Imported on use: its package is optional.
    except ModuleNotFoundError as error:
        remedy = how_to_install("prometheus-client")
        raise ServiceFailed(f"--metrics needs the package prometheus-client: {remedy}") from error
    server = PageServer(partial(page, workers, backlogs))
    try:
        bound = await server.serve(*address)
    except OSError as error:
        raise ServiceFailed(
            f"cannot serve metrics on {format_address(*address)}: {error}"
        ) from error
    log.info("metrics: http://%s/metrics", format_address(*bound))
    try:
        yield
    finally:
        await server.stop()
