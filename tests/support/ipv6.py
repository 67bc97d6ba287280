"""Ports on ::1, the other address of `localhost`."""

import socket
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from minikafka.testing.ports import ReservedPorts


def _has_ipv6() -> bool:
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True


needs_ipv6 = pytest.mark.skipif(not _has_ipv6(), reason="this machine has no IPv6")


@contextmanager
def port_taken_on_ipv6() -> Iterator[int]:
    """Yield a port that is free on 127.0.0.1, and in use on ::1."""
    reserved = ReservedPorts(1)
    with socket.create_server(("::1", *reserved.numbers), family=socket.AF_INET6):
        yield reserved.numbers[0]
