"""POSIX's calls for files, on Windows.

    Windows                                          this module
    an open file cannot be renamed or deleted        opens files with FILE_SHARE_DELETE
    an open file cannot be replaced                  asks for POSIX semantics, which NTFS has
    a deleted file may keep its name while open      sets KEEPS_DELETED_NAMES
    a directory with open files cannot be renamed    refuses to rename any directory
    virus scanners hold new files for a moment       repeats a refused call
    paths end at 260 characters; `aux` is a device   passes extended paths, which are not parsed

Reads and writes move the position of a descriptor, so only one thread may make them. Modes are not
applied, symbolic links are followed, and directories are not flushed.
"""

import sys

assert sys.platform == "win32"

import ctypes
import errno
import msvcrt
import os
import struct
from collections.abc import Callable, Sequence
from contextlib import suppress
from ctypes.wintypes import DWORD, HANDLE, LPCWSTR, LPVOID
from stat import IO_REPARSE_TAG_MOUNT_POINT, S_ISDIR, S_ISREG, S_IWRITE
from threading import Event, Lock

NO_LINK = ONLY_DIRECTORY = 0
HAS_DEVICE_NAMES: bool = True
KEEPS_DELETED_NAMES: bool = True
BOOT_ID_PATH: str | None = None
RETRY_DELAYS_S = (0.001, 0.01, 0.03, 0.1, 0.3, 0.5, 1.0)

_GENERIC_READ, _GENERIC_WRITE, _DELETE = 0x8000_0000, 0x4000_0000, 0x1_0000
_SHARE_DELETE, _SHARE_READ_WRITE_DELETE = 4, 7
_SHARING_VIOLATION = 32
_CREATE_NEW, _OPEN_EXISTING, _OPEN_ALWAYS = 1, 3, 4
_FILE_RENAME_INFO_EX = 22
_REPLACE_WITH_POSIX_SEMANTICS = 3
_LOCKED_BYTE = 1 << 30
"""Far beyond the end of the file, since no other process can read a locked byte."""


_kernel = ctypes.WinDLL("kernel32", use_last_error=True)
_kernel.CreateFileW.argtypes = LPCWSTR, DWORD, DWORD, LPVOID, DWORD, DWORD, HANDLE
_kernel.CreateFileW.restype = ctypes.c_ssize_t
_kernel.SetFileInformationByHandle.argtypes = HANDLE, ctypes.c_int, LPVOID, DWORD
_kernel.CloseHandle.argtypes = (HANDLE,)
_renaming = Lock()
"""Windows opens a file to rename it, so two threads could both succeed with the same source."""


def open_file(path: str, flags: int, mode: int = 0o666) -> int:
    """Open a file in binary mode, and always for writing too, which a flush needs.

    A directory is opened only for `fsync`, which skips it. The null device takes its place, so that
    another thread can remove the directory meanwhile.
    """
    if isdir(path):
        if flags & (os.O_WRONLY | os.O_RDWR):
            raise IsADirectoryError(errno.EISDIR, os.strerror(errno.EISDIR), path)
        return os.open(os.devnull, os.O_RDONLY)
    creation = _OPEN_EXISTING
    if flags & os.O_CREAT:
        creation = _CREATE_NEW if flags & os.O_EXCL else _OPEN_ALWAYS
    handle = _retry(lambda: _open_handle(path, _GENERIC_READ | _GENERIC_WRITE, creation))
    descriptor = _descriptor_of(handle, flags & os.O_APPEND)
    if flags & os.O_TRUNC:
        os.ftruncate(descriptor, 0)
    return descriptor


def open_to_read(path: str) -> int:
    """Return the descriptor of a file that a running node can still rename and delete."""
    return _descriptor_of(_retry(lambda: _open_handle(path, _GENERIC_READ)), os.O_RDONLY)


def pread(descriptor: int, count: int, position: int) -> bytes:
    """Read at a position."""
    os.lseek(descriptor, position, os.SEEK_SET)
    return os.read(descriptor, count)


def preadv(descriptor: int, buffers: Sequence[bytearray | memoryview], position: int) -> int:
    """Read at a position into a single buffer."""
    (buffer,) = buffers
    data = pread(descriptor, len(buffer), position)
    buffer[: len(data)] = data
    return len(data)


def writev(descriptor: int, chunks: Sequence[bytes | bytearray | memoryview]) -> int:
    """Write the chunks with one call."""
    return os.write(descriptor, b"".join(chunks))


def fsync(descriptor: int) -> None:
    """Flush a file. Directories are left to the journal of NTFS."""
    if S_ISREG(os.fstat(descriptor).st_mode):
        os.fsync(descriptor)


fdatasync = fsync
send_to_drive: Callable[[int], None] | None = None


def lock(descriptor: int) -> None:
    """Lock a file exclusively until it is closed, or raise BlockingIOError."""
    os.lseek(descriptor, _LOCKED_BYTE, os.SEEK_SET)
    try:
        msvcrt.locking(descriptor, msvcrt.LK_NBLCK, 1)
    except OSError:
        raise BlockingIOError(errno.EAGAIN, "the file is locked") from None
    finally:
        os.lseek(descriptor, 0, os.SEEK_SET)


def claim_directory(path: os.PathLike[str]) -> int:
    """Open a file in the directory that nobody else may open: directories cannot be locked."""
    name = os.path.join(path, ".in-use")
    try:
        handle = _open_handle(name, _GENERIC_WRITE, _OPEN_ALWAYS, _SHARE_DELETE)
    except OSError as error:
        if error.winerror == _SHARING_VIOLATION:
            raise BlockingIOError(errno.EAGAIN, "another process uses the directory") from None
        raise
    return _descriptor_of(handle, 0)


def stat(path: str, *, follow_symlinks: bool = True) -> os.stat_result:
    """Return the status of a file or directory."""
    return os.stat(extended_path(path), follow_symlinks=follow_symlinks)


def isdir(path: str) -> bool:
    """Return whether `path` is a directory."""
    return os.path.isdir(extended_path(path))


def lexists(path: str) -> bool:
    """Return whether anything has this name."""
    return os.path.lexists(extended_path(path))


def listdir(path: str) -> list[str]:
    """Return the names in a directory."""
    return os.listdir(extended_path(path))


def mkdir(path: str, mode: int = 0o777) -> None:
    """Create a directory, which inherits the permissions of its parent."""
    if not os.path.basename(extended := extended_path(path)) and isdir(path):
        raise FileExistsError(errno.EEXIST, os.strerror(errno.EEXIST), path)  # It is a drive.
    _retry(lambda: os.mkdir(extended))


def rmdir(path: str) -> None:
    """Remove an empty directory, even if OneDrive has marked it as read-only."""
    with suppress(OSError):
        os.chmod(extended_path(path), S_IWRITE)
    # An empty directory does no harm, so it is not worth blocking the node for long.
    _retry(lambda: os.rmdir(extended_path(path)), RETRY_DELAYS_S[:2])


def unlink(path: str) -> None:
    """Delete a file."""
    _retry(lambda: os.unlink(extended_path(path)))


def replace(source: str, target: str) -> None:
    """Rename a file or a link atomically; raises PermissionError for a directory.

    Wine would rename even a directory with open files. Refusing all of them makes the tests under
    Wine run the same code as Windows does.
    """
    found = stat(source, follow_symlinks=False)
    if S_ISDIR(found.st_mode) and found.st_reparse_tag != IO_REPARSE_TAG_MOUNT_POINT:
        raise PermissionError(errno.EACCES, os.strerror(errno.EACCES), source)

    def rename() -> None:
        with _renaming:
            try:
                os.replace(extended_path(source), extended_path(target))
            except PermissionError:
                if not _replace_open_file(source, target):
                    raise

    _retry(rename)


def volume_space(path: str) -> tuple[int, int]:
    """Return the (total, available) bytes of the file system at `path`."""
    import shutil  # Imported on use, for a fast start.

    found = shutil.disk_usage(path)
    return found.total, found.free


def allows_other_users(mode: int) -> bool:
    """Return False: the `st_mode` of a file says nothing about other users."""
    return False


def is_root() -> bool:
    """Return False: new files inherit the permissions of their directory, whoever creates them."""
    return False


def change_owner(descriptor: int, user_id: int, group_id: int) -> None:
    """Do nothing: Windows has no such ids."""


def extended_path(path: str) -> str:
    """Return a path in the form that has no limit of length and no reserved names."""
    # `abspath` of the whole path would turn a reserved name into its device.
    current = os.path.abspath(os.path.splitdrive(path)[0])
    path = os.path.normpath(os.path.join(current, path))
    if path.startswith(("\\\\?\\", "\\\\.\\")):
        return path
    return f"\\\\?\\UNC{path[1:]}" if path.startswith("\\\\") else f"\\\\?\\{path}"


def _open_handle(
    path: str, access: int, creation: int = _OPEN_EXISTING, sharing: int = _SHARE_READ_WRITE_DELETE
) -> int:
    handle = _kernel.CreateFileW(extended_path(path), access, sharing, None, creation, 0, None)
    if handle == -1:
        code = ctypes.get_last_error()
        raise OSError(None, ctypes.FormatError(code).rstrip("."), path, code)
    return handle


def _descriptor_of(handle: int, flags: int) -> int:
    try:
        return msvcrt.open_osfhandle(handle, flags | os.O_NOINHERIT)
    except OSError:
        _kernel.CloseHandle(handle)
        raise


def _replace_open_file(source: str, target: str) -> bool:
    """Rename with FILE_RENAME_POSIX_SEMANTICS; return False if that fails or is not supported."""
    name = extended_path(target).encode("utf-16-le", "surrogatepass")
    # FILE_RENAME_INFO: flags, no root directory, and the name with its length and a final zero.
    info = struct.pack("IPI", _REPLACE_WITH_POSIX_SEMANTICS, 0, len(name)) + name + bytes(4)
    handle = _open_handle(source, _DELETE)
    is_renamed = _kernel.SetFileInformationByHandle(handle, _FILE_RENAME_INFO_EX, info, len(info))
    _kernel.CloseHandle(handle)
    return bool(is_renamed)


def _retry[Result](
    call: Callable[[], Result], delays_s: Sequence[float] = RETRY_DELAYS_S
) -> Result:
    """Repeat a call while another program holds its file, by default for about two seconds."""
    for delay_s in delays_s:
        with suppress(PermissionError):
            return call()
        Event().wait(delay_s)  # A user's test may have mocked `time.sleep`.
    return call()
