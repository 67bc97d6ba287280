"""Opens, flushes, locks, renames and deletes files. The calls have the names and rules of `os`.

open_file               `os.open`, always in binary mode; the open file can be renamed and deleted
NO_LINK, ONLY_DIRECTORY its flags O_NOFOLLOW and O_DIRECTORY, where they exist
fdatasync, fsync        make a file durable, also if the drive has a cache
send_to_drive           a cheap flush, after which one `fsync` of any file on the same device makes
                        the file durable; None on systems other than macOS
replace                 may raise PermissionError for a directory, and if the target is open
KEEPS_DELETED_NAMES     whether a deleted file may keep its name until it is closed
"""

import sys

if sys.platform == "win32":
    from .windows import files as _files
else:
    from .posix import files as _files

KEEPS_DELETED_NAMES = _files.KEEPS_DELETED_NAMES
NO_LINK = _files.NO_LINK
ONLY_DIRECTORY = _files.ONLY_DIRECTORY
allows_other_users = _files.allows_other_users
change_owner = _files.change_owner
extended_path = _files.extended_path
fdatasync = _files.fdatasync
fsync = _files.fsync
is_reserved_name = _files.is_reserved_name
is_root = _files.is_root
isdir = _files.isdir
lexists = _files.lexists
listdir = _files.listdir
lock = _files.lock
mkdir = _files.mkdir
open_file = _files.open_file
open_to_read = _files.open_to_read
pread = _files.pread
preadv = _files.preadv
replace = _files.replace
rmdir = _files.rmdir
send_to_drive = _files.send_to_drive
stat = _files.stat
unlink = _files.unlink
volume_space = _files.volume_space
writev = _files.writev
