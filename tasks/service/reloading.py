"""`--reload`: runs the command again in a child, and replaces that when a Python file changes.

The child stops as after SIGTERM, so its running jobs finish. If it fails, as after a syntax error,
the next change starts another one. It has its own session, so that Ctrl-C reaches it only once,
through this process. It holds one end of a pipe, to notice if this process is killed.
"""

import logging
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from typing import Final

from ...hosting.installation import how_to_install
from ...hosting.system.signals import CAN_SEND_SIGNALS, STOP_SIGNALS
from .options import ServiceFailed

PIPE_VARIABLE: Final = "_MINIKAFKA_RELOAD_PIPE"
TURN_MS: Final = 100


def continue_in_child() -> None:
    """Run this command again in a child that is restarted on changes; return only in the child.

    The parent exits after SIGTERM or Ctrl-C, or raises ServiceFailed.
    """
    if not CAN_SEND_SIGNALS:
        raise ServiceFailed("--reload does not work on Windows: restart the worker yourself")
    if (pipe := os.environ.pop(PIPE_VARIABLE, None)) is None:
        sys.exit(_Reloader().run())
    threading.Thread(target=_stop_with_parent, args=[int(pipe)], daemon=True).start()


class _Reloader:
    """The parent process of --reload, which restarts the worker when a Python file changes."""

    def __init__(self) -> None:
        self._pipe, _ = os.pipe()
        self._child: subprocess.Popen[bytes] | None = None
        self._is_stopping = False

    def run(self) -> int:
        for number in STOP_SIGNALS:
            signal.signal(number, self._pass_on)
        for turn, paths in enumerate(_changes()):  # No change after the first turn is missed.
            if paths and not self._is_stopping:
                _say(f"{os.path.relpath(min(paths))} has changed: restarting the worker")
                self._stop_child()
            if self._is_stopping:
                break
            if paths or not turn:
                self._start_child()
            elif self._child is not None and (status := self._child.poll()) is not None:
                _say(f"the worker has exited with status {status}: waiting for a change")
                self._child = None
        return 0 if self._child is None else max(self._child.wait(), 0)

    def _start_child(self) -> None:
        self._child = subprocess.Popen(
            [sys.executable, *sys.orig_argv[1:]],
            env={**os.environ, PIPE_VARIABLE: str(self._pipe)},
            pass_fds=[self._pipe],
            start_new_session=True,
        )
        if self._is_stopping:  # The signal came too early for this child.
            self._child.terminate()

    def _stop_child(self) -> None:
        if self._child is not None:
            self._child.terminate()
            self._child.wait()

    def _pass_on(self, number: int, frame: object) -> None:
        self._is_stopping = True
        if self._child is not None:
            self._child.terminate()


def _changes() -> Iterator[list[str]]:
    """Yield the Python files below the working directory that have changed, every TURN_MS."""
    try:
        from watchfiles import PythonFilter, watch  # pyright: ignore[reportUnknownVariableType]
    except ModuleNotFoundError as error:
        remedy = how_to_install("watchfiles")
        raise ServiceFailed(f"--reload needs the package watchfiles: {remedy}") from error
    logging.getLogger("watchfiles").setLevel(logging.WARNING)
    is_source = PythonFilter()
    # With a filter of its own, `watch` would not yield while a log file keeps changing.
    for changes in watch(
        os.getcwd(),
        watch_filter=None,
        debounce=3 * TURN_MS,
        rust_timeout=TURN_MS,
        yield_on_timeout=True,
        ignore_permission_denied=True,
    ):
        yield [path for change, path in changes if is_source(change, path)]


def _stop_with_parent(pipe: int) -> None:
    os.read(pipe, 1)
    os.kill(os.getpid(), signal.SIGTERM)


def _say(text: str) -> None:
    print(f"minikafka: {text}", file=sys.stderr, flush=True)
