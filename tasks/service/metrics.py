"""The pages of `minikafka worker --metrics`.

/metrics         the worker's statistics, for Prometheus
/health/live     200 while the event loop works and no lifespan keeps failing: otherwise restart
"""

# pyright: reportPrivateUsage=false

from collections.abc import Mapping
from http import HTTPStatus
from typing import Final

from ...hosting.durations import Durations
from ...hosting.exposition import Family, Page, format_labels
from ...hosting.http_server import Response
from ...hosting.page_server import PROMETHEUS_TEXT
from ...hosting.real_time import monotonic_s
from ...worker import Processes, Worker
from ..outbox.backlog import Backlog
from ..worker.queue_worker import QueueWorker

PERCENTILES: Final = (50, 99)
MAX_FAILING_S: Final = 60.0
"""How long a lifespan may keep failing before the worker asks for a restart."""


def _family(name: str, kind: str, meaning: str) -> Family:
    return Family(f"minikafka_worker_{name}", kind, meaning, ("group",))


PAUSED: Final = _family("paused", "gauge", "1 while the worker is paused, otherwise 0")
PAUSE_CAUSE: Final = Family(
    "minikafka_worker_pause_cause",
    "gauge",
    "1 for each cause of the present pause: operator, task, program, cluster or lifespan",
    ("group", "cause", "reason"),
)
IN_FLIGHT: Final = _family("in_flight", "gauge", "records that are read but not finished")
DONE: Final = _family("done_total", "counter", "records whose handler succeeded")
RETRIED: Final = _family("retried_total", "counter", "failed calls that are repeated")
POSTPONED: Final = _family("postponed_total", "counter", "calls that postponed their job")
CANCELLED: Final = _family("cancelled_total", "counter", "cancelled jobs that the worker dropped")
TASK_FAILURES: Final = Family(
    "minikafka_worker_task_failures_total",
    "counter",
    "failed calls of a queue's tasks",
    ("group", "task", "error", "attempt"),
)
FAILED: Final = _family("failed_total", "counter", "records whose last attempt failed")
OVERDUE: Final = _family("overdue_total", "counter", "calls that exceeded the timeout")
EXPIRED: Final = _family("expired_total", "counter", "records deleted before they were handled")
SIDE_FAILURES: Final = _family(
    "side_failures_total", "counter", "failed tries to move delayed jobs or write dead letters"
)
WAIT: Final = _family("wait_seconds", "summary", "time from reading a record to its first call")
WORK: Final = _family("work_seconds", "summary", "duration of the calls of the handler")
NEXT_TICK: Final = Family(
    "minikafka_worker_next_tick_timestamp_seconds",
    "gauge",
    "time of the first tick of a schedule that no worker has sent",
    ("group", "schedule"),
)
OUTBOX_ROWS: Final = Family(
    "minikafka_worker_outbox_rows",
    "gauge",
    "jobs or events that wait in an outbox",
    ("outbox", "queue"),
)
OUTBOX_AGE: Final = Family(
    "minikafka_worker_outbox_oldest_age_seconds",
    "gauge",
    "age of the oldest row that waits in an outbox",
    ("outbox", "queue"),
)
OUTBOX_COUNT_AGE: Final = Family(
    "minikafka_worker_outbox_count_age_seconds",
    "gauge",
    "time since the worker could last count the rows of an outbox",
    ("outbox",),
)


async def page(
    workers: Mapping[str, Worker], backlogs: Mapping[str, Backlog], path: str
) -> Response:
    """Return the HTTP response for /metrics or /health/live, and 404 for any other path.

    `workers` are by group id, and `backlogs`, the counts of waiting rows, by the name of the
    outbox.
    """
    match path:
        case "/metrics":
            has_children = any(map(_has_children, workers.values()))
            body = await _metrics(workers, backlogs).encode(with_children=has_children)
            return Response(HTTPStatus.OK, body, PROMETHEUS_TEXT)
        case "/health/live":
            return _liveness(workers)
        case _:
            return Response(HTTPStatus.NOT_FOUND, [b"the pages are /metrics and /health/live\n"])


def _has_children(worker: Worker) -> bool:
    settings = worker._work_settings
    return isinstance(settings.concurrency, Processes)


def _liveness(workers: Mapping[str, Worker]) -> Response:
    for group, worker in workers.items():
        if not isinstance(worker, QueueWorker):
            continue
        for state in worker._policy.lifespan.states():
            if state.problem and monotonic_s() - state.failing_since_s >= MAX_FAILING_S:
                text = f"{group}: {state.problem}\n"
                return Response(HTTPStatus.SERVICE_UNAVAILABLE, [text.encode(errors="replace")])
    return Response(HTTPStatus.OK, [b"alive\n"])


def _metrics(workers: Mapping[str, Worker], backlogs: Mapping[str, Backlog]) -> Page:
    metrics = Page()
    for group, worker in workers.items():
        _add_worker(metrics, worker, group)
    for outbox, backlog in backlogs.items():
        metrics.add(OUTBOX_COUNT_AGE, backlog.age_s, format_labels(outbox=outbox))
        for queue, waiting in backlog.waiting.items():
            row = {OUTBOX_ROWS: waiting.rows, OUTBOX_AGE: waiting.age_s}
            metrics.add_row(row, format_labels(outbox=outbox, queue=queue))
    return metrics


def _add_worker(metrics: Page, worker: Worker, group: str) -> None:
    statistics = worker.statistics
    row = {
        PAUSED: int(worker.is_paused),
        IN_FLIGHT: statistics.in_flight,
        DONE: statistics.done,
        RETRIED: statistics.retried,
        POSTPONED: statistics.postponed,
        CANCELLED: statistics.cancelled,
        FAILED: statistics.failed,
        OVERDUE: statistics.overdue,
        EXPIRED: statistics.expired,
        SIDE_FAILURES: statistics.side_failures,
    }
    metrics.add_row(row, format_labels(group=group))
    for cause, reason in worker.pause_causes.items():
        metrics.add(PAUSE_CAUSE, 1, format_labels(group=group, cause=cause, reason=reason))
    for (task, error, attempt), count in statistics.task_failures.items():
        labels = format_labels(group=group, task=task, error=error, attempt=attempt)
        metrics.add(TASK_FAILURES, count, labels)
    if isinstance(worker, QueueWorker):
        for schedule, tick_ms in worker._next_ticks_ms.items():
            metrics.add(NEXT_TICK, tick_ms // 1000, format_labels(group=group, schedule=schedule))
    _add_summary(metrics, WAIT, statistics.wait, group)
    _add_summary(metrics, WORK, statistics.work, group)


def _add_summary(metrics: Page, family: Family, durations: Durations, group: str) -> None:
    for percent in PERCENTILES:
        labels = format_labels(group=group, quantile=str(percent / 100))
        metrics.add(family, durations.percentile_ms(percent) / 1000, labels)
    labels = format_labels(group=group)
    metrics.add(family, durations.total_s, labels, "_sum")
    metrics.add(family, durations.count, labels, "_count")
