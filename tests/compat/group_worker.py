"""A member of a group as a process of its own: consumes, commits, and says what it does.

    python -m tests.compat.group_worker CLIENT BOOTSTRAP GROUP TOPIC STRATEGY SESSION_MS [INSTANCE]

CLIENT is one of KINDS, or of NEW_KINDS, whose strategy and session are the broker's (KIP-848).
Each line of its output is a JSON list, an event for `ownership`: the monotonic time in seconds,
what happened, and

    "ready"     null                                  it joins the group after a line on stdin
    "assigned"  [partition, ...]
    "revoked"   [partition, ...]                      given up in good order
    "lost"      [partition, ...]                      perhaps somebody else's already
    "consumed"  [[partition, offset, value], ...]     in the order of reading
    "committed" [time, {partition: next offset}]      asked for then, and acknowledged now
    "refused"   error                                 a commit that the coordinator did not take
    "leaving"   null                                  it reads no more
    "failed"    error                                 its last word: it cannot go on

It ends with SIGTERM, by leaving the group; whoever kills it takes its last words.
"""

import asyncio
import json
import signal
import sys
import time
from dataclasses import dataclass, replace
from typing import Any

from ..support.adapters import LIBRARIES, library
from ..support.adapters.client import next_offsets

HEARTBEAT_MS = 300
POLL_MS = 100
BATCH = 200
SLEEP_S = 1.0
"""A poll that took so long did not only wait for records."""

EAGER = "roundrobin"
COOPERATIVE = "cooperative-sticky"

KINDS = tuple(LIBRARIES)
NEW_KINDS = ("confluent-848", "minikafka-848")


def say(what: str, detail: Any) -> None:
    """One line, at once."""
    sys.stdout.write(json.dumps([time.monotonic(), what, detail]) + "\n")
    sys.stdout.flush()


@dataclass(frozen=True, slots=True)
class Post:
    """Where a member works, and how."""

    bootstrap: str
    group: str
    topic: str
    strategy: str
    session_ms: int
    instance: str | None = None
    is_classic: bool = True

    def options(self) -> dict[str, Any]:
        """Return the options of its consumer."""
        classic = {
            "session_timeout_ms": self.session_ms,
            "heartbeat_interval_ms": HEARTBEAT_MS,
            "partition_assignment_strategy": self.strategy,
        }
        return (classic if self.is_classic else {"group_protocol": "consumer"}) | {
            "group_id": self.group,
            "group_instance_id": self.instance,
            "auto_offset_reset": "earliest",
            "enable_auto_commit": False,
        }


class Changes:
    """Of what is owned; said and counted."""

    count = 0

    @classmethod
    def say(cls, what: str, partitions: list[int]) -> None:
        """The numbers alone: a worker has one topic."""
        cls.count += 1
        say(what, partitions)


class Stop:
    """Set by SIGTERM."""

    def __init__(self) -> None:
        self.is_set = False
        signal.signal(signal.SIGTERM, self._set)

    def _set(self, number: int, frame: object) -> None:
        self.is_set = True


async def work(kind: str, post: Post, stop: Stop) -> None:
    """Read, commit what was read, and go on until told to stop.

    Who wakes up from a long sleep commits what it had read before, as if it had been about to: the
    coordinator has to refuse that if others have the partitions by then.
    """
    client = library(kind.removesuffix("-848"), post.bootstrap)
    member = client.new_consumer(post.topic, Changes.say, **post.options())
    say("ready", None)
    sys.stdin.readline()
    await member.start()
    offsets: dict[int, int] = {}
    while not stop.is_set:
        asked_s, changes = time.monotonic(), Changes.count
        rows = await member.poll(POLL_MS, BATCH)
        if changes != Changes.count:
            offsets = {}
        if rows:
            say(
                "consumed",
                [(partition, offset, value.decode()) for partition, offset, value in rows],
            )
            offsets = next_offsets(rows)
        elif time.monotonic() - asked_s < SLEEP_S or not offsets:
            continue
        asked_s = time.monotonic()
        try:
            await member.commit(offsets)
        except client.error as error:
            say("refused", repr(error))
            continue
        say("committed", [asked_s, offsets])
    say("leaving", None)
    await member.close()


def main() -> None:
    """Be a member until told to stop."""
    kind, bootstrap, group, topic, strategy, session_ms, *instance = sys.argv[1:]
    post = Post(bootstrap, group, topic, strategy, int(session_ms), *instance)
    post = replace(post, is_classic=kind in KINDS)
    stop = Stop()
    try:
        asyncio.run(work(kind, post, stop))
    except Exception as error:  # noqa: BLE001  # Whatever it is, it is a last word.
        say("failed", repr(error))


if __name__ == "__main__":
    main()
