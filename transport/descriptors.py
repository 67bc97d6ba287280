"""The file descriptors of this process.

Sockets and files share the limit of file descriptors. If clients could use all of them, the broker
could not open segments any more, and producers would get errors. So a quarter is reserved for
files. A new descriptor gets the lowest free number, which therefore tells how many are in use.
"""

import contextlib
import resource

SHARE_FOR_SOCKETS = 0.75
MIN_SPARE_DESCRIPTORS = 128
"""Replicas leave these to connections, internal topics and the node's own files."""
_UNLIMITED = 1 << 20
MACOS_DESCRIPTORS = 10_240
"""macOS refuses "unlimited" as the soft limit, but accepts this number (OPEN_MAX)."""


def raise_descriptor_limit() -> None:
    """Raise the soft limit of file descriptors, which exists for programs that use select()."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    for limit in (hard, max(soft, MACOS_DESCRIPTORS)):
        with contextlib.suppress(OSError, ValueError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (limit, hard))
            return


def first_refused_descriptor() -> int:
    """Return the lowest file descriptor that is reserved for files: sockets must be below it."""
    return int(_descriptor_limit() * SHARE_FOR_SOCKETS)


def descriptors_for_logs() -> int:
    """Return how many files may stay open, so that clients can still connect."""
    eighth = _descriptor_limit() // 8
    return max(first_refused_descriptor() - max(eighth, MIN_SPARE_DESCRIPTORS), eighth)


def _descriptor_limit() -> int:
    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return _UNLIMITED if soft == resource.RLIM_INFINITY else soft
