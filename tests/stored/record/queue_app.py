"""The application of the recorded queue. Its functions run with the release."""

import os
import random
from datetime import timedelta
from pathlib import Path

from minikafka.sync import Producer
from minikafka.tasks import Queue, Reject

queue = Queue("chores", partitions=1, keep_done=timedelta(days=3650), enqueue_timeout_s=60)


@queue.task(retry_backoff_s=3600, retry_backoff_max_s=3600)
def work(state: str, padding: str = "") -> None:
    if state == "dead":
        raise Reject(state)
    if state == "retrying":
        raise LookupError(state)


def handle(record) -> None:
    Path(f"{record.value.decode()}.seen").touch()


def enqueue_for_the_worker() -> None:
    for state in ("done", "dead", "retrying"):
        work.enqueue(state)


def enqueue_after_the_worker() -> None:
    work.enqueue("waiting")
    work.using(run_after=timedelta(hours=1)).enqueue("delayed")
    queue.cancel(work.enqueue("cancelled").id)


def enqueue_large() -> None:
    work.enqueue("large", random.Random(0).randbytes(10_000).hex() * 15)


def send_orders() -> None:
    with Producer(bootstrap_servers=os.environ["MINIKAFKA_BOOTSTRAP"]) as producer:
        producer.send("orders", b"unread").result()
        producer.send_later("orders", b"delayed", delay_s=10).result()
