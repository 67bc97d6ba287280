"""Collects the changes of several topics in one command, so that they share a commit. PURE.

Each change is decided on the image before the batch. Its result must be the same as if the changes
were committed one by one, so a topic waits for the next batch if its name is similar to an earlier
one, or if the brokers lack room for the replicas of both.
"""

from collections.abc import Callable, Sequence

from ..coordinator.registry import INTERNAL_TOPICS
from ..metadata.image import Image, folded
from ..raft.records import MetadataRecord, encode
from ..runtime.step_type import Steps
from .command import CommandResult
from .replica_limits import ReplicaLimits

MAX_BATCH_BYTES = 32 << 10
"""Enough for over a hundred small topics. A larger topic has a batch of its own."""
TOPIC_WORK = 8
"""To decide on a topic takes as long as this many entries of `runtime.steps`."""

type Change = tuple[str, Callable[[Image], CommandResult]]
"""The name of a topic, and the command that creates or deletes it."""


def decide_batch(
    image: Image, changes: Sequence[Change], limits: ReplicaLimits
) -> Steps[CommandResult]:
    """Decide the first change, and as many of the following ones as can share its commit.

    `value` of the result is the list of their own results.
    """
    records: list[MetadataRecord] = []
    results: list[CommandResult] = []
    names: set[str] = set()
    size_bytes = 0
    for name, command in changes:
        result = command(image)
        size_bytes += sum(len(encode(each)) for each in result.records)
        together = limits.check(image, CommandResult(records + result.records))
        if results and (
            size_bytes > MAX_BATCH_BYTES
            or folded(name) in names
            or name in INTERNAL_TOPICS
            or together.error_code
        ):
            break
        records = together.records
        results.append(together if together.error_code else result)
        names.add(folded(name))
        if name in INTERNAL_TOPICS:  # The limits do not apply to a command that creates one.
            break
        yield TOPIC_WORK
    return CommandResult(records, value=results)
