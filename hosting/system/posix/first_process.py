"""Does the job of `init` if the worker is the first process of a container, as tini does.

The kernel drops the signals for which PID 1 has no handler, and makes it the parent of all orphans.
The worker cannot collect these itself: it would also take the exit statuses that its handlers wait
for. So it runs in a child, as an ordinary process.

This module imports nothing large, because a signal before its call is lost.
"""

import sys

assert sys.platform != "win32"

import contextlib
import os
import signal
from typing import NoReturn


def fork_and_serve_as_init() -> None:
    """Fork, and return only in the child.

    The parent acts as `init`: it passes signals on, reaps orphans, and exits with the child's
    status.
    """
    numbers = signal.valid_signals()
    unblocked = signal.pthread_sigmask(signal.SIG_BLOCK, numbers)
    if child := os.fork():
        _serve(child, numbers)
    # In the parent's process group, it would get Ctrl-C twice.
    group = os.getpgrp()
    os.setpgid(0, 0)
    with contextlib.suppress(OSError), open("/dev/tty", "rb", buffering=0) as terminal:
        if os.tcgetpgrp(terminal.fileno()) == group:
            os.tcsetpgrp(terminal.fileno(), os.getpid())
    signal.signal(signal.SIGTSTP, signal.SIG_IGN)  # No shell would continue it after Ctrl-Z.
    signal.pthread_sigmask(signal.SIG_SETMASK, unblocked)


def _serve(child: int, numbers: set[signal.Signals]) -> NoReturn:
    while True:
        if (number := signal.sigwait(numbers)) != signal.SIGCHLD:
            os.kill(child, number)
        while (ended := os.waitpid(-1, os.WNOHANG))[0]:
            if ended[0] == child:
                code = os.waitstatus_to_exitcode(ended[1])
                os._exit(code if code >= 0 else 128 - code)
