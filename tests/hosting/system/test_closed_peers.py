"""Tests that closed connections are detected without reading from them."""

import select
import socket
import struct
import sys
from collections.abc import Iterator
from types import SimpleNamespace

import pytest

from minikafka.hosting.system.sockets import closed_peers

from ...support.waiting import block_until


@pytest.fixture
def ends() -> Iterator[tuple[socket.socket, socket.socket]]:
    """Both ends of a connection; the first one has unread data."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        peer = socket.create_connection(server.getsockname())
        ours, _ = server.accept()
    peer.sendall(b"unread")
    with peer, ours:
        yield ours, peer


def test_an_open_connection_is_not_reported(ends):
    assert closed_peers([ends[0].fileno()]) == []


@pytest.mark.posix
def test_macos_watches_for_the_end_of_a_connection(monkeypatch):
    """Without any event, `poll` would report nothing there."""
    watched = []
    poll = SimpleNamespace(register=lambda *args: watched.append(args), poll=lambda _: [])
    monkeypatch.delattr(select, "POLLRDHUP", raising=False)
    monkeypatch.setattr(select, "poll", lambda: poll)
    closed_peers([7])
    assert watched == [(7, select.POLLHUP)]


def test_no_sockets_give_no_result():
    assert closed_peers([]) == []


@pytest.mark.parametrize("way", ["close", "half close", "reset"])
def test_a_closed_connection_is_reported(ends, way):
    ours, peer = ends
    if sys.platform == "win32":
        ours.recv(100)  # Wine reports no end behind unread data.
    if way == "half close":
        peer.shutdown(socket.SHUT_WR)
    else:
        at_once = struct.pack("ii", 1, 0)
        peer.setsockopt(
            socket.SOL_SOCKET, socket.SO_LINGER, at_once if way == "reset" else bytes(8)
        )
        peer.close()
    block_until(lambda: closed_peers([ours.fileno()]) == [ours.fileno()])
