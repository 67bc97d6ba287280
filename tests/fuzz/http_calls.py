"""What HTTP clients send: the bytes of a request, and the calls of the Schema Registry's API."""

import asyncio
import json
from collections.abc import Iterator
from contextlib import suppress
from http import HTTPStatus
from random import Random
from unittest.mock import AsyncMock, patch

from minikafka.hosting import http_server
from minikafka.registry.access import _credentials
from minikafka.registry.errors import RegistryError
from minikafka.registry.parsers import Parsers
from minikafka.registry.routes import ROUTES
from minikafka.registry.server import RegistryServer
from minikafka.registry.settings import Settings

from ..support.registries import MemoryStore, numbered
from . import documents
from .choices import Choices

_LIMITS = http_server.Limits(head_bytes=200, body_bytes=100)
_RESPONSE = http_server.Response(HTTPStatus.NOT_FOUND, [b"{}"])
_ARGUMENTS = (
    *("a", "b", "1", "2", "latest", "-1", "0", "2147483648", "", ":.x:a"),
    *("%00", "%ff", "%ED%A0%80", "%D9%A1", "%2F"),
)
_PARAMETERS = (
    *("deleted", "deletedOnly", "permanent", "normalize", "force", "verbose", "latestOnly"),
    *("fetchMaxId", "defaultToGlobal", "offset", "limit", "subjectPrefix", "format"),
)
_BODIES = (
    {"schema": numbered(2), "schemaType": "AVRO", "id": 7, "version": 2, "metadata": None},
    {"schema": '["null", "Order"]', "references": [{"name": "O", "subject": "a", "version": 1}]},
    {"schema": '{"type": "string"}', "schemaType": "JSON"},
    {"compatibility": "NONE", "normalize": True},
    {"mode": "IMPORT"},
)
_MAX_CALLS = 6


def http_requests(data: bytes) -> None:
    """Requests within the limits, until one is refused or the bytes end."""

    async def read() -> None:
        reader = asyncio.StreamReader(_LIMITS.head_bytes)
        reader.feed_data(data)
        reader.feed_eof()
        messages = http_server._Messages(reader, AsyncMock(writelines=list), _LIMITS)
        try:
            while True:
                request = await messages.read()
                assert len(request.body) <= _LIMITS.body_bytes
                with suppress(RegistryError):
                    assert all(_credentials(request.header("authorization") or ""))
                await messages.send(_RESPONSE)
                if not messages.expect_next():
                    return
        except http_server._Unreadable as error:
            await messages.send(_RESPONSE._replace(status=error.status))
        except EOFError:
            pass

    asyncio.run(read())


def registry_calls(data: bytes) -> None:
    """Each call gets JSON or a client's error, and a refused one writes nothing."""
    with patch("minikafka.registry.server.new_network"):
        server = RegistryServer(Settings("127.0.0.1:1"))
    server.parsers = Parsers(in_process=True)
    server.store = store = MemoryStore()

    async def call(method: str, target: str, body: bytes) -> None:
        written = len(store.log)
        response = await server.respond(http_server.Request(method, target, [], body))
        assert response.status < HTTPStatus.INTERNAL_SERVER_ERROR, (method, target, body)
        assert response.status is HTTPStatus.OK or len(store.log) == written
        json.loads(b"".join(response.parts))

    async def call_all(choices: Choices) -> None:
        await call("POST", "/subjects/a/versions", json.dumps({"schema": numbered(1)}).encode())
        for _ in range(_MAX_CALLS):
            route = choices.one_of(ROUTES)
            await call(
                route.method, _target(choices, route.path), documents.document(choices, _BODIES)
            )

    asyncio.run(call_all(Choices(data)))


def _target(choices: Choices, pattern: str) -> str:
    """Fill in the arguments of a route, most often with a valid one, and add a query."""
    parts = pattern.split("/")
    for index, part in enumerate(parts):
        if part == "*":
            valid = "1" if parts[index - 1] in ("ids", "versions") else "a"
            parts[index] = choices.one_of(_ARGUMENTS) if choices.below(4) == 3 else valid
    query = [
        f"{choices.one_of(_PARAMETERS)}={choices.one_of(('true',) * 16 + _ARGUMENTS)}"
        for _ in range(choices.below(3))
    ]
    return f"/{'/'.join(parts)}?{'&'.join(query)}"


def request_seeds() -> Iterator[bytes]:
    yield b"GET / HTTP/1.1\r\nHost: a\r\nAuthorization: Basic YTpi\r\n\r\nGET / HTTP/1.0\r\n\r\n"
    yield b"PUT /mode HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n{}"
    head = b"PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"
    yield head + b"2;a\r\n{}\r\n0\r\nA: b\r\n\r\n"


def call_seeds() -> Iterator[bytes]:
    random = Random(4)
    return (random.randbytes(120) for _ in range(100))
