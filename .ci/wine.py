"""Works around some faults of Wine 8. `.ci/windows` installs this file as `sitecustomize`."""

import _winapi
import errno
import mmap
import signal
import socket
from functools import partial
from typing import Any

HANDLES = range(4, 2048, 4)
PORTS = range(20_000, 32_768)  # Linux takes higher ones for outgoing connections.
terminate_process = _winapi.TerminateProcess
bind = socket.socket.bind
ports_used = memoryview(mmap.mmap(-1, 4, tagname="ports used")).cast("I")  # by all processes


def terminate_and_free_sockets(handle: int, exit_code: int) -> None:
    """Kill a process so that its sockets are closed, as on Windows.

    Wine holds the sockets of a `select` until the caller has waited for a hidden handle. If the
    caller is killed just before, its ports stay open for good. So this waits in its place.
    """
    import contextlib
    import ctypes

    ctypes.windll.ntdll.NtSuspendProcess(handle)
    own, access = _winapi.GetCurrentProcess(), _winapi.DUPLICATE_SAME_ACCESS
    facts = (ctypes.c_ulong * 14)()  # OBJECT_BASIC_INFORMATION; the second is the access mask.
    for each in HANDLES:
        with contextlib.suppress(OSError):
            copy = _winapi.DuplicateHandle(handle, each, own, 0, False, access)
            ctypes.windll.ntdll.NtQueryObject(copy, 0, facts, ctypes.sizeof(facts), None)
            if facts[1] == _winapi.SYNCHRONIZE:  # Waiting for other handles could take a mutex.
                _winapi.WaitForSingleObject(copy, 0)
            _winapi.CloseHandle(copy)
    terminate_process(handle, exit_code)


def bind_in_sequence(unbound: socket.socket, address: tuple[Any, ...]) -> None:
    """Choose free ports in ascending order, as Windows does.

    Wine lets Linux choose at random. Another socket could then get the port that the test kit has
    just picked for a node, before that node has started.
    """
    host, port, *rest = address
    while not port:
        ports_used[0] += 1
        try:
            return bind(unbound, (host, PORTS[ports_used[0] % len(PORTS)], *rest))
        except OSError as error:
            if error.errno not in (errno.EADDRINUSE, errno.EACCES):
                raise
    return bind(unbound, address)


_winapi.TerminateProcess = terminate_and_free_sockets
socket.socket.bind = bind_in_sequence
# Wine reports a full buffer to a `send` during another one. That other one wakes the event loop.
signal.set_wakeup_fd = partial(signal.set_wakeup_fd, warn_on_full_buffer=False)
# Wine lacks this function, and `shutil` can copy without it.
vars(_winapi).pop("CopyFile2", None)
