"""Works around two faults of Wine 8. `.ci/windows` installs this file as `sitecustomize`."""

import _winapi

HANDLES = range(4, 2048, 4)
terminate_process = _winapi.TerminateProcess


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


_winapi.TerminateProcess = terminate_and_free_sockets
# Wine lacks this function, and `shutil` can copy without it.
vars(_winapi).pop("CopyFile2", None)
