"""The rule for background work: an unexpected exception is logged, and has a consequence.

    work started with       after an exception                 used for
    start_task              the node stops                     work that the node cannot do without,
    guarded, for a timer    the node stops                     or that leaves state half changed
    restarting              it starts again after RESTART_S    work on the data of partitions

Nothing awaits such work, so asyncio would keep its exception to itself, and the node would run on
without checkpoints or heartbeats. Work on the data of partitions is restarted, because data that
makes it fail is on the other replicas too, and would stop one node after the other.

Work for one request or connection needs no rule: its exception goes to its caller, or to the event
loop's exception handler. So does that of a flush thread. tests/broker/runtime/test_tasks.py lists
these cases, and fails for any other task, timer or thread that is started without this module.

Several nodes can share an event loop, so a context variable tells which node a task belongs to.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Coroutine
from contextvars import ContextVar
from functools import partial
from typing import Any

RESTART_S = 10.0


log = logging.getLogger("minikafka.node")


class TaskFailed(Exception):
    """Background work has ended with an unexpected exception, so its node must stop."""

    def __init__(self, name: str, error: BaseException) -> None:
        super().__init__(f"{name} has failed: {type(error).__name__}: {error}")
        self.error = error


_stop_node: ContextVar[Callable[[TaskFailed], None]] = ContextVar("stop_node")


def supervise(stop_node: Callable[[TaskFailed], None]) -> None:
    """Name the node of the current task, and of all tasks, timers and servers that it starts."""
    _stop_node.set(stop_node)


def start_task[T](
    work: Coroutine[Any, Any, T], name: str, loop: asyncio.AbstractEventLoop | None = None
) -> asyncio.Task[T]:
    """Run `work` in a task, and stop the node if it fails; `name` is a noun phrase for the log."""
    task = (loop or asyncio.get_running_loop()).create_task(work, name=name)
    task.add_done_callback(partial(_check, name))
    return task


def guarded(callback: Callable[[], object], name: str) -> Callable[[], None]:
    """Return a callback for a timer that stops the node if `callback` fails."""

    def call() -> None:
        try:
            callback()
        except Exception as error:  # noqa: BLE001 - it is logged, and stops the node
            _fail(name, error)

    return call


async def restarting(work: Callable[[], Awaitable[None]], name: str) -> None:
    """Await `work()`, and again after a pause each time that it fails."""
    while True:
        try:
            return await work()
        except Exception as error:  # noqa: BLE001 - it is logged
            _report(f"{name} has failed, and starts again in {RESTART_S:g} s", error)
        await asyncio.sleep(RESTART_S)


def log_exception(_loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
    """Put an exception into the node's log: the exception handler for the loop of its process."""
    log.error("%s", context["message"], exc_info=context.get("exception"))


def _check(name: str, task: asyncio.Task[Any]) -> None:
    if not task.cancelled() and (error := task.exception()) is not None:
        _fail(name, error)


def _fail(name: str, error: BaseException) -> None:
    _report(f"{name} has failed", error)
    if (stop_node := _stop_node.get(None)) is not None:
        stop_node(TaskFailed(name, error))


def _report(message: str, error: BaseException) -> None:
    asyncio.get_running_loop().call_exception_handler({"message": message, "exception": error})
