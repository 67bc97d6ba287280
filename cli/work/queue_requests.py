"""Connects for `minikafka queue`, finds the queue, and turns errors into failures."""

import asyncio
import sys
import time
from collections.abc import Awaitable, Callable
from typing import Final

import click

from ...client.administration.remedy import Remedy, naming
from ...client.reading import ScanProgress
from ...protocol.acl_command import grant
from ...protocol.errors import GroupIdNotFound
from ...tasks.admin.admin import Purged, PurgePlan, QueueAdmin
from ...tasks.admin.state import QueueState
from ...tasks.formats.names import TASK_PREFIX, is_queue_name, queue_name
from .. import command
from ..command import Bootstrap
from ..failure import Failure
from ..permissions import allow

PROGRESS_EVERY_S: Final = 0.5


def current_ms() -> int:
    """Return the time in ms since 1970."""
    return int(time.time() * 1000)


def ask[Admin: QueueAdmin, T](
    bootstrap: Bootstrap,
    request: Callable[[Admin], Awaitable[T]],
    new_admin: Callable[..., Admin] = QueueAdmin,
) -> T:
    """Connect an admin client for one request, and return its result."""

    async def work() -> T:
        admin = new_admin(
            bootstrap_servers=bootstrap.servers,
            connector=bootstrap.connector,
            request_timeout_ms=command.REQUEST_TIMEOUT_MS,
        )
        async with await command.connect(admin):
            try:
                return await request(admin)
            except GroupIdNotFound as error:
                raise Failure(f"{error}; `minikafka queue list` shows the queues") from error

    try:
        return command.run(work())
    except ValueError as error:
        raise Failure(str(error)) from error


def change_queue[T](
    bootstrap: Bootstrap, name: str, change: Callable[[QueueAdmin, QueueState], Awaitable[T]]
) -> tuple[QueueState, T]:
    """Return the state of a queue before a change, and the result of that change."""

    async def request(admin: QueueAdmin) -> tuple[QueueState, T]:
        state = await find_queue(admin, current_ms(), name, is_group=False, dead_letter_topic=None)
        with naming(admin.remedy_for(state)):
            return state, await change(admin, state)

    return ask(bootstrap, request)


async def find_queue(
    admin: QueueAdmin, now_ms: int, name: str, is_group: bool, dead_letter_topic: str | None
) -> QueueState:
    """Return the state of the task queue or the group with this name."""
    group_id = name if is_group else await admin.group_of(name)
    try:
        with naming(Remedy(admin.connector, allow("read", topic=dead_letter_topic))):
            return await admin.describe_queue(group_id, now_ms, dead_letter_topic)
    except GroupIdNotFound as error:
        # Lists leave out what a user may not see, so "not found" alone could be wrong.
        topic = TASK_PREFIX + name.removeprefix(TASK_PREFIX)
        if is_group or not is_queue_name(queue_name(topic)) or not await admin.is_hidden(topic):
            raise
        remedy = Remedy(admin.connector, grant("operator", queue=queue_name(topic)))
        text = f"{error}. If it is a task queue, this user may not see it{remedy}"
        raise Failure(text) from error


async def run_purge(state: QueueState, plan: PurgePlan, admin: QueueAdmin) -> Purged:
    """Delete the records that a plan names."""
    with naming(admin.remedy_for(state)):
        try:
            return await admin.purge(state, plan.deletions, current_ms())
        except ValueError as error:
            raise Failure(str(error)) from error


async def show_progress(progress: ScanProgress) -> None:
    """Report a search on stderr until cancelled: in one line on a terminal, else in a few."""
    erase = "\r\x1b[K" if sys.stderr.isatty() else ""
    try:
        while True:
            await asyncio.sleep(PROGRESS_EVERY_S if erase else 4 * PROGRESS_EVERY_S)
            text = f"{erase}searched {progress.done:,} of {progress.total:,} jobs"
            click.echo(text, err=True, nl=not erase)
    finally:
        click.echo(erase, err=True, nl=False)
