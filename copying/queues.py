"""The steps of copying task queues; tasks/admin/copying writes their jobs.

check all queues -> for each: copy it -> compare the counts -> commit the offsets of other groups
"""

import time
from collections import Counter
from collections.abc import Callable, Generator, Sequence
from contextlib import AsyncExitStack, contextmanager
from functools import partial
from typing import Final, NamedTuple

from ..client.errors import KafkaError
from ..tasks.admin.copying import QueueDestination
from ..tasks.admin.state import QueueState
from ..tasks.admin.stored import StoredQueue
from .groups import read_groups, write_groups
from .run import CopyFailed, Run

STATES: Final = ("waiting", "delayed", "retrying", "parked", "dead", "cancelled", "finished")
TIMEOUT_MS: Final = 30_000
"""Longer than a transaction of a killed worker, which hides the jobs behind it."""


class Contents(NamedTuple):
    """What a queue has on one side; `jobs` has the number of jobs in each of STATES."""

    jobs: Counter[str]
    state: QueueState
    hook_count: int


Show = Callable[[Contents, Contents], None]
"""Gets the source and the destination of a queue that has been copied."""


async def copy_queues(run: Run, topics: Sequence[str], show: Show) -> int:
    """Copy the queues with these job topics; raises CopyFailed or KafkaError.

    Returns the number of other groups whose offsets were copied.
    """
    async with AsyncExitStack() as clients:
        checked = [await _checked(run, topic, clients) for topic in topics]
        return sum([await _copy(run, each, show) for each in checked])


async def _checked(run: Run, topic: str, clients: AsyncExitStack) -> QueueDestination:
    source = StoredQueue(topic, **run.source.options, request_timeout_ms=TIMEOUT_MS)
    target = QueueDestination(source, **run.destination.options, request_timeout_ms=TIMEOUT_MS)
    for each in source, target:
        await clients.enter_async_context(each)
    with _failing("nothing was copied: {}"):
        await target.check()
    return target


async def _copy(run: Run, target: QueueDestination, show: Show) -> int:
    source, name = target.source, target.name
    if source.worker_count:
        run.warn(
            f"queue {name} still has workers at the source, so the copy may lack or repeat jobs: "
            "stop all workers, and run this command again"
        )
    with _failing(f"the copy of queue {name} is incomplete: {{}}; run the command again"):
        result = await target.copy(partial(run.progress, f"records of {name}"))
        original = await _contents(source, result.source)
        show(original, await _contents(target, result.destination))
    for topic in set(original.state.dead_letter_topics).difference(source.owned):
        run.warn(f"brokers write dead letters of queue {name} to {topic}: copy that topic too")
    if result.has_source_changed and not source.worker_count:
        run.warn(
            f"queue {name} has changed at the source during the copy: stop the programs that use "
            "it, and run this command again"
        )
    # Retention may delete receipts at any moment.
    if any(result.source[each] != result.destination[each] for each in STATES[:-1]):
        raise CopyFailed(f"the counts differ: another program uses queue {name} at the destination")
    others = await read_groups(run.source, list(result.offsets), source.owned.groups)
    return await write_groups(run, others, result.offsets)


async def _contents(side: StoredQueue, jobs: Counter[str]) -> Contents:
    state = await side.describe_queue(side.owned.jobs, int(time.time() * 1000))
    return Contents(jobs, state, 0 if side.checkpoint is None else len(side.checkpoint.hooks))


@contextmanager
def _failing(message: str) -> Generator[None]:
    try:
        yield
    except (KafkaError, ValueError) as error:
        raise CopyFailed(message.format(error)) from error
