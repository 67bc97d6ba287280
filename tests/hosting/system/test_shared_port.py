"""A port that another program uses on all interfaces."""

import errno
import socket

import pytest

from minikafka.hosting.system.sockets import refuse_shared_port


def test_macos_and_windows_find_a_port_that_another_program_uses_on_all_interfaces(monkeypatch):
    monkeypatch.setitem(refuse_shared_port.__globals__, "_IS_MACOS", True)
    with socket.socket() as other:
        other.bind(("", 0))
        port = other.getsockname()[1]
        with pytest.raises(OSError, check=lambda error: error.errno == errno.EADDRINUSE):
            refuse_shared_port(port)
    refuse_shared_port(port)
