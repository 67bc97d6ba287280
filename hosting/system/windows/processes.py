"""Processes on Windows; `posix/processes.py` describes the names.

Each child is in a *job object*, which its descendants inherit. Windows kills the processes of the
job when the parent exits, also if they are suspended and cannot notice the end of their stdin.
"""

import sys

assert sys.platform == "win32"

import _winapi
import contextlib
import ctypes
import os
import shutil
import signal
import socket
import subprocess
import threading
import time
import weakref
from collections.abc import Generator, Mapping, Sequence
from ctypes.wintypes import DWORD, HANDLE, LARGE_INTEGER, LPVOID
from typing import Any, Final

from .signals import SIGCONT, SIGKILL, SIGSTOP

OWN_GROUP: Final[Mapping[str, Any]] = {"creationflags": subprocess.CREATE_NEW_PROCESS_GROUP}
OWN_SESSION: Final = OWN_GROUP
OUT_OF_TIME: Final = 1460  # ERROR_TIMEOUT

_CURRENT_PROCESS: Final = HANDLE(-1)
_KILLED: Final = 128 + SIGKILL
_UNHANDLED_SIGNAL: Final = 3
"""The status with which the C library exits at a signal that has no handler."""
_CONTROL_C_EXIT: Final = 0xC000_013A
_EXTENDED_LIMIT_INFORMATION: Final = 9
_KILL_ON_JOB_CLOSE: Final = 0x2000
_BREAKAWAY_OK: Final = 0x800

_kernel32: Final = ctypes.WinDLL("kernel32", use_last_error=True)
_kernel32.CreateJobObjectW.restype = HANDLE
_ntdll: Final = ctypes.WinDLL("ntdll")


class _JobLimits(ctypes.Structure):
    """JOBOBJECT_EXTENDED_LIMIT_INFORMATION, of which only the flags are used."""

    _fields_ = (
        ("time_limits", LARGE_INTEGER * 2),
        ("flags", DWORD),
        ("working_set_limits", ctypes.c_size_t * 2),
        ("process_limit", DWORD),
        ("affinity", ctypes.c_size_t),
        ("priorities", DWORD * 2),
        ("io_counters", LARGE_INTEGER * 6),
        ("memory_limits", ctypes.c_size_t * 4),
    )


class _Job:
    """A process and its descendants, which do not outlive this object."""

    def __init__(self, process: HANDLE) -> None:
        self._handle = HANDLE(_kernel32.CreateJobObjectW(None, None))
        # At exit, the program may still want to stop its children cleanly.
        weakref.finalize(self, _kernel32.CloseHandle, self._handle).atexit = False
        self._set_flags(_KILL_ON_JOB_CLOSE | _BREAKAWAY_OK)
        # This fails if the process has exited, or in a sandbox. It then runs without a job.
        _kernel32.AssignProcessToJobObject(self._handle, process)

    def kill(self) -> None:
        _kernel32.TerminateJobObject(self._handle, _KILLED)

    def release(self) -> None:
        """Let the processes outlive this object."""
        self._set_flags(_BREAKAWAY_OK)

    def _set_flags(self, flags: int) -> None:
        limits = _JobLimits(flags=flags)
        _kernel32.SetInformationJobObject(
            self._handle, _EXTENDED_LIMIT_INFORMATION, ctypes.byref(limits), ctypes.sizeof(limits)
        )


_own_jobs: Final[list[_Job]] = []


def _handle_of(process: Any) -> HANDLE:
    return HANDLE(process._handle)


def _terminate(process: Any, status: int) -> None:
    with contextlib.suppress(PermissionError):  # It has exited.
        _winapi.TerminateProcess(process._handle, status)


class ChildProcess(subprocess.Popen[Any]):
    """A process of this Python, with imitations of POSIX's signals and exit statuses."""

    def __init__(
        self, arguments: Sequence[str], *, sockets: Sequence[socket.socket] = (), **options: Any
    ) -> None:
        # The python.exe of a virtual environment only starts the real one, which would be neither
        # suspended nor given the sockets. `multiprocessing` bypasses it in the same way.
        python = getattr(sys, "_base_executable", sys.executable)
        if python != sys.executable:
            variables = options.get("env") or os.environ
            options["env"] = {**variables, "__PYVENV_LAUNCHER__": sys.executable}
        super().__init__([python, *arguments], **OWN_GROUP, **options)
        self._job = _Job(_handle_of(self))
        self._is_suspended = False
        self._statuses = {_KILLED: -SIGKILL}
        self.shared_sockets = [each.share(self.pid).hex() for each in sockets]

    def send_signal(self, sig: int) -> None:
        """Imitate a signal; raises ValueError for one that has no imitation."""
        if sig in (signal.SIGTERM, signal.SIGINT):
            self.terminate()
        elif sig == SIGKILL:
            self.kill()
        elif sig in (SIGSTOP, SIGCONT):
            self._set_suspended(sig == SIGSTOP)
        else:
            raise ValueError(f"Windows cannot send signal {sig} to another process")

    def terminate(self) -> None:
        """Ask the process to stop by closing its stdin; kill it if that is not a pipe."""
        if self.stdin is None:
            self.kill()
        else:
            self._statuses[_UNHANDLED_SIGNAL] = -signal.SIGTERM
            self.stdin.close()

    def kill(self) -> None:
        """Kill the process, unless it has exited."""
        _terminate(self, _KILLED)

    def kill_group(self) -> None:
        """Kill the process and its descendants."""
        self._job.kill()
        self.kill()

    def poll(self) -> int | None:
        """Return None if the process runs, and otherwise the same as `wait`."""
        return None if super().poll() is None else self.wait()

    def wait(self, timeout: float | None = None) -> int:
        """Return the exit status, or minus the imitated signal that ended the process."""
        status = super().wait(timeout)
        self.returncode = status = self._statuses.get(status, status)
        return status

    def _set_suspended(self, is_suspended: bool) -> None:
        """Use the undocumented calls that psutil uses too. Unlike signals, they are counted."""
        if is_suspended != self._is_suspended:
            self._is_suspended = is_suspended
            call = _ntdll.NtSuspendProcess if is_suspended else _ntdll.NtResumeProcess
            call(_handle_of(self))


def open_shared_socket(text: str) -> socket.socket:
    """In a `ChildProcess`, return a socket of its parent."""
    return socket.fromshare(bytes.fromhex(text))


class _Command(subprocess.Popen[bytes]):
    def send_signal(self, sig: int) -> None:
        """End the command as if it had no handler for the signal."""
        _terminate(self, 128 + sig)


@contextlib.contextmanager
def running_command(
    command: Sequence[str], environment: Mapping[str, str]
) -> Generator[subprocess.Popen[bytes]]:
    """Start a user's command, which ends if this process is killed within the block."""
    # `Popen` would not find npm.cmd, and would prefer the Python outside a virtual environment.
    program = os.path.abspath(shutil.which(command[0]) or command[0])
    process = _Command([program, *command[1:]], env=environment)
    job = _Job(_handle_of(process))
    yield process
    job.release()  # A build tool may have started a daemon.


def shell_status(returncode: int) -> int:
    """Return 130 after Ctrl-C, and otherwise the status with a sign, which `sys.exit` needs."""
    if returncode == _CONTROL_C_EXIT:
        return 128 + signal.SIGINT
    return ctypes.c_int32(returncode).value


@contextlib.contextmanager
def cpu_time_limit(limit_s: float) -> Generator[None]:
    """Use a timer of elapsed time, which a thread postpones while the process does not compute.

    Windows has no timers of CPU time. While C code holds the global lock, all time counts.
    """
    end_s, is_done = time.process_time() + limit_s, threading.Event()

    def left_ms() -> int:
        return max(round((end_s - time.process_time()) * 1000), 0)

    def postpone() -> None:
        while not is_done.wait(limit_s / 10):
            _kernel32.ChangeTimerQueueTimer(None, timer, left_ms(), 0)

    # The timer calls ExitProcess(OUT_OF_TIME) itself: Python code would wait for the global lock.
    timer, call = HANDLE(), (_kernel32.ExitProcess, LPVOID(OUT_OF_TIME))
    if not _kernel32.CreateTimerQueueTimer(ctypes.byref(timer), None, *call, left_ms(), 0, 0):
        raise ctypes.WinError(ctypes.get_last_error())
    thread = threading.Thread(target=postpone)
    thread.start()
    try:
        yield
    finally:
        is_done.set()
        thread.join()
        _kernel32.DeleteTimerQueueTimer(None, timer, None)


def trim_heap() -> None:
    """Do nothing: Windows' heap returns freed memory by itself."""


def lead_group() -> None:
    """Let the future descendants of this process ignore Ctrl-C, and end when it ends."""
    _kernel32.SetConsoleCtrlHandler(None, True)
    _own_jobs.append(_Job(_CURRENT_PROCESS))


def kill_group_of(pid: int) -> None:
    """Kill this process if it is meant. The group of another one has ended with it."""
    if pid == os.getpid():
        os._exit(_KILLED)


def current_user() -> str:
    """Return the name of the user."""
    return os.getlogin()


def make_pipe_blocking(descriptor: int) -> None:
    """Do nothing: the event loops of Windows leave a pipe as it is."""
