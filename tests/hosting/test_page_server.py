"""The metrics port: valid requests get their page, and all others an error in time."""

import asyncio
from collections.abc import AsyncIterator
from http import HTTPStatus

import pytest
import pytest_asyncio

from minikafka.hosting import http_server
from minikafka.hosting.http_server import Response
from minikafka.hosting.page_server import LIMITS, PageServer

from ..broker.metrics.pages import exchange, get
from ..support.waiting import DEADLINE_S

type Address = tuple[str, int]


async def echo(path: str) -> Response:
    if path == "/broken":
        raise ValueError(path)
    return Response(HTTPStatus.OK, [b"page ", path.encode()])


@pytest_asyncio.fixture
async def server() -> AsyncIterator[PageServer]:
    server = PageServer(echo)
    yield server
    await server.stop()


@pytest_asyncio.fixture
async def address(server: PageServer) -> Address:
    return await server.serve("127.0.0.1", 0)


async def test_a_page_has_its_length_and_ends_the_connection(address):
    status, head, body = await exchange(address, b"GET /a?b=c HTTP/1.1\r\nHost: localhost\r\n\r\n")
    assert (status, body) == (200, "page /a")
    assert "Content-Length: 7" in head
    assert "Connection: close" in head


async def test_head_gets_the_headers_of_the_page_without_its_body(address):
    status, head, body = await exchange(address, b"HEAD /a HTTP/1.1\r\nHost: localhost\r\n\r\n")
    assert (status, "Content-Length: 7" in head, body) == (200, True, "")


@pytest.mark.parametrize(
    "host", ["localhost", "LocalHost:9404", "127.0.0.1", "127.0.0.1:9404", "[::1]:9404", "[::1]"]
)
async def test_a_loopback_address_is_served_under_its_own_names(address, host):
    request = f"GET / HTTP/1.1\r\nHost: {host}\r\n\r\n"
    assert (await exchange(address, request.encode()))[0] == 200


@pytest.mark.parametrize(
    "headers",
    [
        "Host: example.org",
        "host: example.org:9404",
        "Host: localhost.example.org",
        "Host: 10.0.0.1",
        "Host:",
    ],
)
async def test_a_website_cannot_read_a_loopback_address_under_its_own_name(address, headers):
    request = f"GET / HTTP/1.1\r\n{headers}\r\n\r\n"
    status, _, body = await exchange(address, request.encode())
    assert status == 403
    assert "page" not in body


async def test_other_addresses_are_served_under_any_name():
    server = PageServer(echo)
    address = await server.serve("127.0.0.1", 0)
    server._is_local = False
    request = b"GET / HTTP/1.1\r\nHost: broker-1.example.org\r\n\r\n"
    assert (await exchange(address, request))[0] == 200
    await server.stop()


@pytest.mark.parametrize(
    ("request_bytes", "expected"),
    [
        (b"POST / HTTP/1.1\r\nHost: localhost\r\n\r\n", 405),
        (b"POST / HTTP/1.0\r\nContent-Length: 5\r\n\r\n", 405),
        (b"GET / HTTP/1.1\r\nHost: localhost\r\nHost: example.org\r\n\r\n", 400),
        (b"HEAD / HTTP/1.1\r\nHost: example.org\r\n\r\n", 403),
        (b"GET /broken HTTP/1.1\r\nHost: localhost\r\n\r\n", 500),
        (b"GET /\r\n\r\n", 400),
        (b"\x00\xff\r\n\r\n", 400),
        (b"PRI * HTTP/2.0\r\n\r\n", 400),
        (b"GET / HTTP/1.1\r\nX: " + b"x" * 20_000, 431),
        (b"GET / HTTP/1.1\r\nX: " + b"x" * 20_000 + b"\r\n\r\n", 431),
    ],
)
async def test_other_requests_get_an_error(address, request_bytes, expected):
    assert (await exchange(address, request_bytes))[0] == expected


async def closed(reader: asyncio.StreamReader) -> bool:
    """Return whether the server ends the connection without a response."""
    try:
        return not await reader.read()
    except ConnectionError:
        return True


async def test_a_client_that_sends_too_slowly_is_disconnected(server, address):
    server._limits = LIMITS._replace(request_timeout_s=0.01)
    reader, writer = await asyncio.open_connection(*address)
    writer.write(b"GET / HTTP/1.1\r\n")
    async with asyncio.timeout(DEADLINE_S):
        assert await closed(reader)
    writer.close()


@pytest.mark.parametrize("lacks_descriptors", [False, True])
async def test_idle_connections_make_room_for_a_request(
    server, address, monkeypatch, lacks_descriptors
):
    server._limits = LIMITS._replace(request_timeout_s=2 * DEADLINE_S)
    if lacks_descriptors:
        monkeypatch.setattr(http_server, "first_refused_descriptor", lambda: 0)
    count = 5 if lacks_descriptors else LIMITS.connections
    idle = [await asyncio.open_connection(*address) for _ in range(count)]
    assert await get(address, "/health/live") == (200, "page /health/live")
    async with asyncio.timeout(DEADLINE_S):
        assert await closed(idle[0][0])
    for _, writer in idle:
        writer.close()


async def test_idle_connections_do_not_end_a_request_in_progress():
    has_begun, may_end = asyncio.Event(), asyncio.Event()

    async def slow(path: str) -> Response:
        has_begun.set()
        await may_end.wait()
        return await echo(path)

    server = PageServer(slow)
    server._limits = LIMITS._replace(connections=2)
    address = await server.serve("127.0.0.1", 0)
    request = asyncio.create_task(get(address, "/metrics"))
    async with asyncio.timeout(DEADLINE_S):
        await has_begun.wait()
        idle = [await asyncio.open_connection(*address) for _ in range(2)]
        assert await closed(idle[0][0])
    may_end.set()
    assert await request == (200, "page /metrics")
    for _, writer in idle:
        writer.close()
    await server.stop()
