"""What a test process does with the brokers of the test kit."""

import time
from collections.abc import Callable
from multiprocessing.connection import Connection
from statistics import median

from minikafka.testing import Broker


def measure(pipe: Connection, count: int) -> dict[str, float]:
    """Return the times in ms; all but the first are medians of `count`."""
    brokers: list[Broker] = []

    def start() -> None:
        brokers.append(Broker().start())
        brokers[-1].produce("orders", b"apples")

    first_ms = _ms_of(start)
    time.sleep(1)  # A test.
    later_ms, restore_ms, reset_ms = list[float](), list[float](), list[float]()
    for _ in range(count):
        brokers.pop().close()
        later_ms.append(_ms_of(start))
    with brokers.pop() as broker:
        for _ in range(10):
            broker.produce("orders", bytes(1_000_000))
        saved = broker.snapshot()
        for _ in range(count):
            restore_ms.append(_ms_of(lambda: broker.restore(saved)))
            broker.produce("fruit", b"pears")
            reset_ms.append(_ms_of(broker.reset))
    return {
        "the first of a process, to its first record, ms": first_ms,
        "each later one, ms": median(later_ms),
        "`reset`, ms": median(reset_ms),
        "`restore` of 10 MB, ms": median(restore_ms),
    }


def _ms_of(work: Callable[[], object]) -> float:
    began_s = time.perf_counter()
    work()
    return (time.perf_counter() - began_s) * 1000
