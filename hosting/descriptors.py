"""The file descriptors of this process.

Sockets and files share the limit of file descriptors. If clients could use all of them, the broker
could not open segments any more, and producers would get errors. So a quarter is reserved for
files, and for the connections of other nodes, which may take half of it. A new descriptor gets the
lowest free number, which therefore tells how many are in use.
"""

import errno
import sys

from .system.sockets import SOCKETS_ARE_FILES, descriptor_limits

SHARE_FOR_SOCKETS = 0.75
MIN_SPARE_DESCRIPTORS = 128
"""Replicas leave these to connections, internal topics and the node's own files."""
_UNLIMITED = 1 << 20


def first_refused_descriptor(*, for_node: bool = False) -> int:
    """Return the lowest file descriptor that the socket of a client or of a node must not have."""
    if not SOCKETS_ARE_FILES:
        return sys.maxsize
    return (_unreserved() + _descriptor_limit()) // 2 if for_node else _unreserved()


def descriptors_for_logs() -> int:
    """Return how many files may stay open, so that clients can still connect."""
    eighth = _descriptor_limit() // 8
    return max(_unreserved() - max(eighth, MIN_SPARE_DESCRIPTORS), eighth)


def describe_shortage(error: OSError) -> str:
    """Return which limit has caused EMFILE or ENFILE, and how to raise it."""
    if error.errno == errno.ENFILE:
        return "the system's limit of open files is reached: raise it (sysctl fs.file-max)"
    return (
        f"this process has reached its limit of {_descriptor_limit()} open files: raise it "
        "(ulimit -n, or LimitNOFILE with systemd)"
    )


def _unreserved() -> int:
    return int(_descriptor_limit() * SHARE_FOR_SOCKETS)


def _descriptor_limit() -> int:
    return descriptor_limits()[0] or _UNLIMITED
