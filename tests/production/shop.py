"""The user's program: a task, and a thread that sends jobs for as long as the worker runs."""

import sys
import threading
import time
import uuid

from minikafka.tasks import Queue, Reject

orders = Queue("orders", enqueue_timeout_s=120)  # One rotation stops the whole cluster.


def note(file: str, order: str) -> None:
    with open(file, "ab", buffering=0) as lines:
        lines.write(f"{order}\n".encode())


@orders.task
def charge(order: str) -> None:
    if order == "bad":
        raise Reject("declined")
    note("done", order)


def send_jobs() -> None:
    while True:
        order = uuid.uuid4().hex
        charge.enqueue(order)
        note("acknowledged", order)
        time.sleep(0.05)


if "shop:orders" in sys.argv:
    threading.Thread(target=send_jobs, daemon=True).start()
