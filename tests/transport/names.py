"""Host names for tests with real sockets, without any name server."""

import socket

import pytest


def resolve_to(monkeypatch: pytest.MonkeyPatch, *addresses: str) -> None:
    """Give every name these addresses; without any, let look-ups fail as if no server answered."""

    def getaddrinfo(host, port, **_):
        if not addresses:
            raise socket.gaierror(socket.EAI_AGAIN, "no name server answers")
        return [(0, 0, 0, "", (each, port)) for each in addresses]

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)
