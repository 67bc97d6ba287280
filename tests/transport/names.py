"""Host names for tests with real sockets, without any name server."""

import socket

import pytest


def resolve_to(
    monkeypatch: pytest.MonkeyPatch, *addresses: str, errno: int = socket.EAI_AGAIN
) -> None:
    """Give every name these addresses; without any, let look-ups fail with `errno`."""

    def getaddrinfo(host, port, **_):
        if not addresses:
            raise socket.gaierror(errno, "no name server answers")
        return [(0, 0, 0, "", (each, port)) for each in addresses]

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)
