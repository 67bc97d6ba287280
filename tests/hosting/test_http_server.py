"""Requests with bodies, several on one connection, and the limits of their size."""

import asyncio
import re
from collections.abc import AsyncIterator
from http import HTTPStatus

import pytest
import pytest_asyncio

from minikafka.hosting.http_server import HttpServer, Limits, Request, Response

from ..support.waiting import DEADLINE_S

LIMITS = Limits(head_bytes=8000, body_bytes=20_000)
PUT = b"PUT / HTTP/1.1\r\nHost: a\r\n"
CHUNKED = PUT + b"Transfer-Encoding: chunked\r\n\r\n"
type Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class Echo(HttpServer):
    async def respond(self, request: Request) -> Response:
        return Response(HTTPStatus.OK, [b"<", request.body, b">"])

    def refusal(self, status: HTTPStatus, reason: str) -> Response:
        return Response(status, [reason.encode()])


@pytest_asyncio.fixture
async def streams() -> AsyncIterator[Streams]:
    server = Echo(LIMITS)
    reader, writer = await asyncio.open_connection(*await server.serve("127.0.0.1", 0))
    yield reader, writer
    writer.close()
    await server.stop()


async def responses(streams: Streams, requests: bytes) -> list[tuple[int, bytes]]:
    reader, writer = streams
    writer.write(requests)
    writer.write_eof()
    async with asyncio.timeout(DEADLINE_S):
        received = (await reader.read()).split(b"HTTP/1.1 ")[1:]
    return [(int(each[:3]), each.partition(b"\r\n\r\n")[2]) for each in received]


def with_head_of(size_bytes: int) -> bytes:
    return (PUT + b"X: ").ljust(size_bytes - 4, b"x") + b"\r\n\r\n"


async def test_the_requests_of_a_connection_are_answered_in_order(streams):
    body = b"x" * LIMITS.body_bytes
    requests = (
        PUT + b"Content-Length: %d\r\n\r\n%b" % (len(body), body),
        b"HEAD / HTTP/1.1\r\nHost: a\r\n\r\n",
        CHUNKED + b"1\r\na\r\n1\r\nb\r\n0\r\n\r\n",
        PUT + b"Connection: Upgrade\r\nUpgrade: h2c\r\n\r\n",  # as Java's client asks
        with_head_of(LIMITS.head_bytes),
        PUT + b"Connection: close\r\n\r\n",
        PUT + b"\r\n",
    )
    bodies = b"<%b>" % body, b"", b"<ab>", b"<>", b"<>", b"<>"
    assert await responses(streams, b"".join(requests)) == [(200, each) for each in bodies]


async def test_a_client_that_waits_for_permission_to_send_its_body_gets_it(streams):
    reader, writer = streams
    writer.write(PUT + b"Content-Length: 2\r\nExpect: 100-continue\r\n\r\n")
    async with asyncio.timeout(DEADLINE_S):
        assert (await reader.readuntil(b"\r\n\r\n")).startswith(b"HTTP/1.1 100")
    assert await responses(streams, b"ab") == [(200, b"<ab>")]


REFUSED = {
    "long head": (with_head_of(LIMITS.head_bytes + 1), 431, b"8000 bytes"),
    "long body": (PUT + b"Content-Length: 20001\r\nExpect: 100-continue\r\n\r\n", 413, b"20000"),
    "long chunks": (CHUNKED + b"2710\r\n%b\r\n" % (b"x" * 10_000) * 3, 413, b"20000 bytes"),
    "two lengths": (PUT + b"Content-Length: 0\r\nContent-Length: 1\r\n\r\n", 400, b"conflicting"),
    "length and chunks": (
        PUT + b"Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
        400,
        b"both Content-Length and Transfer-Encoding",
    ),
    "endless length": (PUT + b"Content-Length: %b\r\n\r\n" % (b"9" * 5000), 400, b"(?i)length"),
    "no host": (b"GET / HTTP/1.1\r\n\r\n", 400, b"Host"),
}


@pytest.mark.parametrize("case", REFUSED)
async def test_a_refused_request_gets_its_reason_and_is_the_last(streams, case):
    request, expected, cause = REFUSED[case]
    [(status, reason)] = await responses(streams, request + PUT + b"\r\n")
    assert status == expected
    assert re.search(cause, reason)


async def test_a_refusal_of_head_has_no_body(streams):
    assert await responses(streams, b"HEAD / HTTP/2.0\r\n\r\n") == [(400, b"")]
