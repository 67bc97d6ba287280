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
from collections.abc import Sequence
from typing import Any

from .group_worker import Stop, say

POLL_MS = 200
BATCH = 20
UNKNOWN = -1
HOLD_S = 0.02
"""The time to process a batch, in which another member could wrongly get its records."""


def is_accepted(offset: int, delivery_count: int) -> bool:
    """Some records are released once, and some always."""
    return offset % 100 != 7 and (offset % 20 != 3 or delivery_count > 1)


class MinikafkaMember:
    def __init__(self, bootstrap: str, topic: str) -> None:
        from minikafka.sync import ShareConsumer

        self._consumer = ShareConsumer(
            topic, group_id=topic, bootstrap_servers=bootstrap, acknowledgement_mode="explicit"
        ).start()
        self.close = self._consumer.close

    def poll(self) -> Sequence[tuple[Any, int, int, int]]:
        """Return each record with its partition, offset and delivery count."""
        batches = self._consumer.getmany(POLL_MS, BATCH).values()
        return [(r, r.partition, r.offset, r.delivery_count) for each in batches for r in each]

    def acknowledge(self, record: Any, accepts: bool) -> None:
        self._consumer.acknowledge(record, "accept" if accepts else "release")

    def commit(self) -> dict[int, int]:
        """Return the error code of each partition that is not confirmed."""
        return {name.partition: error.code for name, error in self._consumer.commit().items()}


class ConfluentMember:
    def __init__(self, bootstrap: str, topic: str) -> None:
        from confluent_kafka import AcknowledgeType, ShareConsumer

        settings = {"bootstrap.servers": bootstrap, "group.id": topic, "max.poll.records": BATCH}
        self._consumer = ShareConsumer(settings | {"share.acknowledgement.mode": "explicit"})
        self._consumer.subscribe([topic])
        self._types = AcknowledgeType
        self.close = self._consumer.close

    def poll(self) -> Sequence[tuple[Any, int, int, int]]:
        messages = self._consumer.poll(POLL_MS / 1000)
        return [
            (m, m.partition(), m.offset(), m.delivery_count()) for m in messages if not m.error()
        ]

    def acknowledge(self, record: Any, accepts: bool) -> None:
        self._consumer.acknowledge(record, self._types.ACCEPT if accepts else self._types.RELEASE)

    def commit(self) -> dict[int, int]:
        results = self._consumer.commit_sync().items()
        return {name.partition: error.args[0].code() for name, error in results if error}


KINDS = {"minikafka": MinikafkaMember, "confluent": ConfluentMember}


def work(kind: str, bootstrap: str, topic: str) -> None:
    """Be a member until SIGTERM."""
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGUSR1, signal.SIGCONT})
    stop, since_s = Stop(), time.monotonic()
    member = KINDS[kind](bootstrap, topic)
    while not stop.is_set:
        # A fetch may outlast a poll, but neither client fetches while it has records.
        if not (polled := member.poll()):
            continue
        rows = [(*row, is_accepted(*row[1:])) for _, *row in polled]
        say("acquired", [since_s, rows])
        if signal.SIGUSR1 in signal.sigpending():
            signal.sigwait({signal.SIGUSR1})
            say("stalled", None)
            signal.sigwait({signal.SIGCONT})
        time.sleep(HOLD_S)
        say("acknowledging", None)
        for (record, *_), (*_, accepts) in zip(polled, rows, strict=True):
            member.acknowledge(record, accepts)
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
