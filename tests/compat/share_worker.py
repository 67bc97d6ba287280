"""A member of a share group as a process: acquires records, acknowledges them, and says so.

    python -m tests.compat.share_worker CLIENT BOOTSTRAP TOPIC

The group has the topic's name. The output is that of `group_worker`, with these events:

    "acquired"      [time, [[partition, offset, delivery count, is accepted], ...]]
                    the broker has locked them after that time
    "stalled"       null                    after SIGUSR1 it keeps its next records until SIGCONT
    "acknowledging" null                    it accepts or releases the records that it holds
    "acknowledged"  [[partition, error code], ...]      the partitions that were not confirmed
"""

import signal
import sys
import time

from ..support.adapters import library
from ..support.adapters.client import ShareConsumer
from .group_worker import Stop, say

KINDS = ("minikafka", "confluent")
POLL_MS = 200
BATCH = 20
UNKNOWN = -1
HOLD_S = 0.02
"""The time to process a batch, in which another member could wrongly get its records."""


def is_accepted(offset: int, delivery_count: int) -> bool:
    """Some records are released once, and some always."""
    return offset % 100 != 7 and (offset % 20 != 3 or delivery_count > 1)


def start_member(kind: str, bootstrap: str, topic: str) -> ShareConsumer:
    """Join the group that has the topic's name, with explicit acknowledgement."""
    config = {"group.id": topic, "share.acknowledgement.mode": "explicit"}
    return library(kind, bootstrap).new_share_consumer(topic, config, BATCH)


def work(kind: str, bootstrap: str, topic: str) -> None:
    """Be a member until SIGTERM."""
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGUSR1, signal.SIGCONT})
    stop, since_s = Stop(), time.monotonic()
    member = start_member(kind, bootstrap, topic)
    while not stop.is_set:
        # A fetch may outlast a poll, but neither client fetches while it has records.
        if not (polled := member.poll(POLL_MS)):
            continue
        rows = [(*each[:3], is_accepted(each.offset, each.delivery_count)) for each in polled]
        say("acquired", [since_s, rows])
        if signal.SIGUSR1 in signal.sigpending():
            signal.sigwait({signal.SIGUSR1})
            say("stalled", None)
            signal.sigwait({signal.SIGCONT})
        time.sleep(HOLD_S)
        say("acknowledging", None)
        for delivery, (*_, accepts) in zip(polled, rows, strict=True):
            member.acknowledge(delivery, "accept" if accepts else "release")
        since_s = time.monotonic()
        errors = member.commit()
        if kind == "minikafka":
            # It sends acknowledgements at once, so a refusal may concern only the later ones.
            errors = dict.fromkeys(errors, UNKNOWN)
        say("acknowledged", list(errors.items()))
    say("leaving", None)
    member.close()


if __name__ == "__main__":
    try:
        work(*sys.argv[1:])
    except Exception as error:  # noqa: BLE001  # Whatever it is, it is a last word.
        say("failed", repr(error))
