"""Tests of the exercises in chapter 6: long polling, and records that are processed twice."""

import threading
import time
from typing import Any

from ..checks.missing import expect, has_elements

LONG_S = 5.0


def exercise_1(requests: Any) -> None:
    """Check the number of requests: without new records, a consumer sends one after each wait."""
    expect(
        requests == 7200,
        f"It does not send {requests} requests.",
        "Each request waits for 500 ms. How many of them follow each other in an hour?",
    )


def exercise_2(processed_twice: Any) -> None:
    """Check which records are processed twice: those after the saved offset."""
    expect(
        has_elements(processed_twice, set(range(20, 28))),
        f"The records that are processed twice are not {processed_twice}.",
        "Which offset did the consumer save last? It continues there.",
    )


def exercise_3(fetch_many: Any) -> None:
    """Check that `fetch_many` waits for several records, but not longer than the consumer wants."""
    log, changed = ["old"], threading.Condition()

    def append(record: str) -> None:
        with changed:
            log.append(record)
            changed.notify_all()

    timers = [threading.Timer(0.1 * number, append, [f"new {number}"]) for number in (1, 2)]
    for timer in timers:
        timer.start()
    began_s = time.monotonic()
    found = fetch_many(log, changed, 1, 2, LONG_S)
    for timer in timers:
        timer.join()
    expect(
        found == ["new 1", "new 2"],
        f"For two records, which arrive one after the other, it returns {found}.",
        "The function for `wait_for` compares the number of records after the offset with `count`.",
    )
    expect(
        time.monotonic() - began_s < LONG_S / 2,
        "It does not return when there are enough records.",
        "Use `changed.wait_for` instead of `time.sleep`.",
    )
    began_s = time.monotonic()
    found = fetch_many(log, changed, 0, 2, LONG_S)
    expect(
        found == log and time.monotonic() - began_s < LONG_S / 2,
        "It does not return all records at once when there are more than `count`.",
        "`count` is a minimum.",
    )
    found = fetch_many(log, changed, 2, 2, 0.1)
    expect(
        found == ["new 2"],
        f"When time is up and only one record has arrived, it returns {found}.",
        "Return the records that are there.",
    )
