"""Process the records of a topic in a pool of threads, in order for each key.

Usage:

    minikafka serve  # in one terminal
    python tutorials/demos/worker_pool.py  # in another one
"""

import threading
import time

from minikafka import Consumer, ConsumerRecord, Pool, Worker
from minikafka.tutorials.support.demo_command import BOOTSTRAP, run
from minikafka.tutorials.support.demo_orders import TOPIC, create_topic, new_group, provide_orders


def handle(record: ConsumerRecord) -> None:
    """Simulate a slow call to another service. The pool runs this function in a thread."""
    time.sleep(0.2)
    customer, order = (record.key or b"no key").decode(), record.value.decode()
    # The text includes its newline, so that the lines of two threads do not mix.
    print(f"{customer}: {order} is done by thread {threading.get_native_id()}\n", end="")


async def main() -> None:
    """Process all orders of the topic."""
    count = await provide_orders(await create_topic())
    group = new_group("demo-pool")
    print(f"Waiting for the worker to join the group {group}, and to process {count} orders.")
    consumer = Consumer(TOPIC, bootstrap_servers=BOOTSTRAP, group_id=group)
    async with Worker(consumer, handle, concurrency=Pool(min=2, max=4)) as worker:
        await worker.run(until=lambda statistics: statistics.done >= count)
        statistics = worker.statistics
    print(
        f"{statistics.done} records processed. On average, each waited for "
        f"{statistics.wait.average_ms:.0f} ms and took {statistics.work.average_ms:.0f} ms."
    )


run(main, __doc__)
