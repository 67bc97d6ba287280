"""The steps of copying task queues; tasks/admin/copying writes their jobs.

check all queues -> for each: copy it -> compare the counts -> commit the offsets of other groups
"""

import time
from collections import Counter
from collections.abc import Callable, Generator, Sequence
from contextlib import AsyncExitStack, contextmanager
from functools import partial
from typing import Final, NamedTuple

from ...client.errors import KafkaError
from ...tasks.admin.copying import DELIVERY_TIMEOUT_MS, CopyResult, QueueDestination
from ...tasks.admin.state import QueueState
from ...tasks.admin.stored import StoredQueue
from .creating import warn_of_retention
from .groups import read_groups, write_groups
from .missing import check_groups
from .run import CopyFailed, Run, capped_ms
from .transactions import describe_held_back, held_back, wait_for_transactions

STATES: Final = ("waiting", "delayed", "retrying", "parked", "dead", "cancelled", "finished")
TIMEOUT_MS: Final = 30_000
"""Longer than a transaction of a killed worker, which hides the jobs behind it."""


class Contents(NamedTuple):
    """What a queue has on one side; `jobs` has the number of jobs in each of STATES."""

    jobs: Counter[str]
    state: QueueState
    hook_count: int


type Show = Callable[[Contents, Contents], None]
"""Gets the source and the destination of a queue that has been copied."""


async def copy_queues(run: Run, topics: Sequence[str], show: Show) -> int:
    """Copy the queues with these job topics; raises CopyFailed or KafkaError.

    Returns the number of other groups whose offsets were copied.
    """
    async with AsyncExitStack() as clients:
        checked = [await _checked(run, topic, clients) for topic in topics]
        return sum([await _copy(run, each, show) for each in checked])


async def _checked(run: Run, topic: str, clients: AsyncExitStack) -> QueueDestination:
    request_ms = capped_ms(TIMEOUT_MS, run.timeout_s)
    delivery_ms = capped_ms(DELIVERY_TIMEOUT_MS, run.timeout_s)
    source = StoredQueue(topic, **run.source.client_options, request_timeout_ms=request_ms)
    target = QueueDestination(
        source, delivery_ms, **run.destination.client_options, request_timeout_ms=request_ms
    )
    for each in source, target:
        await clients.enter_async_context(each)
    with _failing("nothing was copied: {}"):
        await target.check()
        # A job of the earlier copy may have moved behind the transaction, so a part is not enough.
        ends = {name: offsets.stop for name, offsets in source.offsets.items()}
        if await held_back(run.source, ends):
            if blocked := await wait_for_transactions(run, ends, TIMEOUT_MS / 1000):
                raise ValueError(describe_held_back(run, blocked))
            await target.check()  # Both sides may have changed meanwhile.
    return target


async def _copy(run: Run, target: QueueDestination, show: Show) -> int:
    source, name, owned = target.source, target.name, target.owned
    had_workers = source.worker_count > 0
    # The copy itself gives the topics of waiting and delayed jobs unlimited retention.
    existing = source.topics.keys() & target.topics.keys() - {owned.jobs, owned.delayed}
    await warn_of_retention(run, await run.source.options_of(existing))
    result = await _write(run, target)
    original = await _contents(source, result.source)
    show(original, await _contents(target, result.destination))
    # Retention may delete receipts at any moment.
    if any(result.source[each] != result.destination[each] for each in STATES[:-1]):
        raise CopyFailed(f"the counts differ: another program uses queue {name} at the destination")
    if had_workers or source.worker_count:
        run.lacks(
            f"queue {name} still has workers at the source, so the copy may lack or repeat jobs: "
            "stop all workers, and run this command again"
        )
    elif result.has_source_changed:
        run.lacks(
            f"queue {name} has changed at the source during the copy: stop the programs that use "
            "it, and run this command again"
        )
    if original.state.is_incomplete_copy:
        run.lacks(f"queue {name} at the source is itself an incomplete copy: finish or resume it")
    run.letter_topics.update(set(original.state.dead_letter_topics).difference(owned))
    others = await read_groups(run.source, list(result.offsets), owned.groups)
    await check_groups(run, others, others)
    return await write_groups(run, others, result.offsets)


async def _write(run: Run, target: QueueDestination) -> CopyResult:
    name = target.name
    try:
        with _failing(f"the copy of queue {name} stopped: {{}}; run the command again"):
            return await target.copy(partial(run.progress, f"records of {name}"))
    finally:  # Also after Ctrl-C.
        if target.is_incomplete:
            run.warn(
                f"the copy of queue {name} is incomplete: the destination keeps the jobs of any "
                "earlier copy, and the queue there stays paused until this command succeeds"
            )


async def _contents(side: StoredQueue, jobs: Counter[str]) -> Contents:
    state = await side.describe_queue(side.owned.jobs, int(time.time() * 1000))
    return Contents(jobs, state, 0 if side.checkpoint is None else len(side.checkpoint.hooks))


@contextmanager
def _failing(message: str) -> Generator[None]:
    try:
        yield
    except (KafkaError, ValueError) as error:
        raise CopyFailed(message.format(error)) from error
