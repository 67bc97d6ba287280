"""Finds the open transactions at the source, and waits for them.

A copy reads only committed records. An open transaction hides all records after its first one, also
those of other producers (KIP-98).
"""

from collections.abc import Iterable, Mapping
from typing import Final

from ...protocol.topic_partition import TopicPartition
from .run import Run, Side

FINAL_WAIT_S: Final = 16 * 60
"""Brokers abort a transaction within transaction.max.timeout.ms, by default 15 minutes."""


async def held_back(source: Side, ends: Mapping[TopicPartition, int]) -> list[TopicPartition]:
    """Return the partitions in which an open transaction begins below these offsets."""
    return await source.held_back(ends, 0)


async def wait_for_transactions(
    run: Run, ends: Mapping[TopicPartition, int], wait_s: float = 0
) -> list[TopicPartition]:
    """Wait until no partition is `held_back`, and return those that still are after `wait_s`.

    A final run waits for FINAL_WAIT_S instead.
    """
    wait_s = FINAL_WAIT_S if run.is_final else wait_s
    if not (names := await held_back(run.source, ends)) or not wait_s:
        return names
    run.say(f"waiting for open transactions in {_listed(names)} to end or time out")
    return await run.source.held_back(ends, int(wait_s * 1000))


def describe_held_back(run: Run, names: Iterable[TopicPartition]) -> str:
    """Return the message for partitions that are `held_back`, with the remedy."""
    remedy = "run the command with --final, which waits for it"
    if run.is_final:
        remedy = "stop its producer, or see `minikafka transaction find-hanging`"
    return f"an open transaction holds back the last records of {_listed(names)}: {remedy}"


def _listed(names: Iterable[TopicPartition]) -> str:
    return ", ".join(sorted({name.topic for name in names}))
