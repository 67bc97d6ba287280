"""Opens, flushes, locks, renames and deletes files. The calls have the names and rules of `os`.

open_file               `os.open`, always in binary mode; the open file can be renamed and deleted
NO_LINK, ONLY_DIRECTORY its flags O_NOFOLLOW and O_DIRECTORY, where they exist
fdatasync, fsync        make a file durable, also if the drive has a cache
send_to_drive           a cheap flush, after which one `fsync` of any file on the same device makes
                        the file durable; None on systems other than macOS
replace                 may raise PermissionError for a directory, and if the target is open
KEEPS_DELETED_NAMES     whether a deleted file may keep its name until it is closed
BOOT_ID_PATH            the file with the id of this boot, which only Linux has; None on Windows
HAS_DEVICE_NAMES        whether programs take a file name such as `aux.txt` for a device
"""

import sys

if sys.platform == "win32":
    from .windows.files import (
        BOOT_ID_PATH,
        HAS_DEVICE_NAMES,
        KEEPS_DELETED_NAMES,
        NO_LINK,
        ONLY_DIRECTORY,
        allows_other_users,
        change_owner,
        claim_directory,
        extended_path,
        fdatasync,
        fsync,
        is_root,
        isdir,
        lexists,
        listdir,
        lock,
        mkdir,
        open_file,
        open_to_read,
        pread,
        preadv,
        replace,
        rmdir,
        send_to_drive,
        stat,
        unlink,
        volume_space,
        writev,
    )
else:
    from .posix.files import (
        BOOT_ID_PATH,
        HAS_DEVICE_NAMES,
        KEEPS_DELETED_NAMES,
        NO_LINK,
        ONLY_DIRECTORY,
        allows_other_users,
        change_owner,
        claim_directory,
        extended_path,
        fdatasync,
        fsync,
        is_root,
        isdir,
        lexists,
        listdir,
        lock,
        mkdir,
        open_file,
        open_to_read,
        pread,
        preadv,
        replace,
        rmdir,
        send_to_drive,
        stat,
        unlink,
        volume_space,
        writev,
    )

__all__ = [
    "BOOT_ID_PATH",
    "HAS_DEVICE_NAMES",
    "KEEPS_DELETED_NAMES",
    "NO_LINK",
    "ONLY_DIRECTORY",
    "allows_other_users",
    "change_owner",
    "claim_directory",
    "extended_path",
    "fdatasync",
    "fsync",
    "is_root",
    "isdir",
    "lexists",
    "listdir",
    "lock",
    "mkdir",
    "open_file",
    "open_to_read",
    "pread",
    "preadv",
    "replace",
    "rmdir",
    "send_to_drive",
    "stat",
    "unlink",
    "volume_space",
    "writev",
]
