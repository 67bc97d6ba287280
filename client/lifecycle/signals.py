"""Signal handlers that belong to one process.

A forked child inherits the handlers of its parent. With that of a worker it would survive
`terminate`, and a `multiprocessing.Pool` would never end. So a child gets Python's default in place
of each `OwnHandler`. Python drops a signal that reaches a handler before the child's first
instruction; therefore these signals are blocked during the fork.
"""

import contextlib
import os
import signal
import threading
from collections.abc import Callable, Generator
from typing import Final, NamedTuple, NoReturn

from ...hosting.system.processes import register_at_fork
from ...hosting.system.signals import STOP_SIGNALS, block_signals, unblock_signals

_DEFAULTS: Final = {signal.SIGINT: signal.default_int_handler, signal.SIGTERM: signal.SIG_DFL}


class OwnHandler(NamedTuple):
    """A handler for SIGINT or SIGTERM that forked children do not inherit."""

    function: Callable[[int], object]

    def __call__(self, number: int, _frame: object) -> None:
        """Call the function with the number of the signal."""
        self.function(number)


@contextlib.contextmanager
def handling_stop_signals(function: Callable[[int], object]) -> Generator[None]:
    """Within a `with` block, call `function` for SIGINT and SIGTERM; only in the main thread."""
    with contextlib.ExitStack() as restore:
        for number in STOP_SIGNALS:
            previous = signal.signal(number, OwnHandler(function)) or signal.SIG_DFL
            restore.callback(signal.signal, number, previous)
        yield


def ending_action() -> OwnHandler | signal.Handlers:
    """Return the action with which a signal ends this process at once."""
    return OwnHandler(end_by) if os.getpid() == 1 else signal.SIG_DFL


def end_by(number: int) -> NoReturn:
    """End the process by a signal, or else with the status that a shell reports for it."""
    if signal.getsignal(number) is signal.SIG_DFL:
        signal.raise_signal(number)
    os._exit(128 + number)  # The first process of a container survives the signal.


_blocked: Final[dict[int, set[int]]] = {}
"""The signals that each forking thread has to unblock."""


def _own_signals() -> set[signal.Signals]:
    return {each for each in STOP_SIGNALS if isinstance(signal.getsignal(each), OwnHandler)}


def _block() -> None:
    if numbers := _own_signals():
        _blocked[threading.get_ident()] = block_signals(numbers)


def _unblock() -> None:
    if numbers := _blocked.pop(threading.get_ident(), None):
        unblock_signals(numbers)


def _reset() -> None:
    for number in _own_signals():
        signal.signal(number, _DEFAULTS[number])
    _unblock()


register_at_fork(before=_block, after_in_parent=_unblock, after_in_child=_reset)
