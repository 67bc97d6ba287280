"""Tests of a link to a control plane, with scripted nodes."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Any

import msgpack
import pytest

from minikafka import AdminClient
from minikafka.client.errors import CannotConnect, KafkaError, KafkaTimeout, UnsupportedByCluster
from minikafka.client.network.control_plane import ControlLink, ControlPlane
from minikafka.protocol.control import REQUESTS, Events, ReadEvents, Refused, Segments
from minikafka.protocol.control_frame import MAX_ANSWER_BYTES, SIZE, decode, encode
from minikafka.protocol.errors import ErrorCode
from minikafka.transport.connector import Connector

type Answer = Callable[[Any], Any]


@asynccontextmanager
async def link_to(answer: Answer) -> AsyncIterator[ControlLink]:
    """Open a link to a node that responds with bytes, with a message or, for None, not at all."""

    serving: list[asyncio.Task[None]] = []

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.current_task()
        assert task is not None
        serving.append(task)
        try:
            while True:
                (size,) = SIZE.unpack(await reader.readexactly(4))
                cluster_id, question = decode(await reader.readexactly(size), REQUESTS)
                assert cluster_id == "c"
                told = answer(question)
                if isinstance(told, Awaitable):
                    told = await told
                if told is not None:
                    writer.write(told if isinstance(told, bytes) else encode(told, "c"))
        except asyncio.IncompleteReadError, ConnectionError:
            pass
        finally:
            writer.transport.abort()

    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    link = await ControlLink.open(Connector(), *server.sockets[0].getsockname(), "c", 5000)
    yield link
    link.close()
    server.close()
    for task in serving:
        task.cancel()
    await asyncio.gather(*serving, return_exceptions=True)


async def ask(link: ControlLink, timeout_ms: int = 5000) -> Events:
    return await link.ask(ReadEvents(), Events, timeout_ms)


async def test_ask_returns_the_response():
    async with link_to(lambda question: Events(question.from_offset, ())) as link:
        assert await link.ask(ReadEvents(7), Events, 5000) == Events(7, ())
        assert not link.is_closed


async def test_an_unreachable_address_is_named():
    server = await asyncio.start_server(lambda *_: None, "127.0.0.1", 0)
    host, port = server.sockets[0].getsockname()
    server.close()
    await server.wait_closed()
    with pytest.raises(CannotConnect, match=f"control plane at {host}:{port}"):
        await ControlLink.open(Connector(), host, port, "c", 5000)


@pytest.mark.parametrize(
    ("error", "code"),
    [
        ("OFFSET_OUT_OF_RANGE", ErrorCode.OFFSET_OUT_OF_RANGE),
        ("INVENTED_LATER", ErrorCode.UNKNOWN_SERVER_ERROR),
        ("NONE", ErrorCode.UNKNOWN_SERVER_ERROR),
    ],
)
async def test_a_refusal_becomes_the_error_with_its_name(error, code):
    async with link_to(lambda _: Refused(error, "no, since")) as link:
        with pytest.raises(KafkaError, match="no, since") as caught:
            await ask(link)
        assert caught.value.code is code
        assert not link.is_closed


async def test_an_unknown_request_is_unsupported():
    async with link_to(lambda _: Refused("UNSUPPORTED_VERSION", "unheard of")) as link:
        with pytest.raises(UnsupportedByCluster, match="unheard of"):
            await ask(link)


async def test_a_timeout_names_the_request():
    async with link_to(lambda _: None) as link:
        with pytest.raises(KafkaTimeout, match=r"ReadEvents .*50 ms"):
            await ask(link, 50)
        assert link.is_closed


@pytest.mark.parametrize(
    "told",
    [
        SIZE.pack(MAX_ANSWER_BYTES + 1),
        b"\xff\xff\xff\xff",
        SIZE.pack(1) + b"\xc1",
        SIZE.pack(3) + msgpack.packb([1, 2]),
        encode(ReadEvents(), "c"),
        encode(Events(0, ()), "c")[:-3] + SIZE.pack(1),
    ],
)
async def test_an_invalid_response_closes_the_link(told):
    async with link_to(lambda _: told) as link:
        with pytest.raises(KafkaError, match="control plane") as caught:
            await ask(link)
        assert caught.value.code is ErrorCode.NETWORK_EXCEPTION
        assert link.is_closed


async def test_a_response_to_another_request_closes_the_link():
    async with link_to(lambda _: Segments(0, 0, 0, False, ())) as link:
        with pytest.raises(KafkaError, match="sent a response that does not match the request"):
            await ask(link)
        assert link.is_closed


async def test_the_next_request_does_not_get_the_response_of_a_cancelled_one():
    asked = asyncio.Event()

    async def answer(question: ReadEvents) -> Events:
        asked.set()
        await asyncio.Event().wait()
        return Events(question.from_offset, ())

    async with link_to(answer) as link:
        task = asyncio.ensure_future(ask(link))
        await asked.wait()
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
        assert link.is_closed


async def test_a_request_can_be_cancelled_before_it_is_sent():
    asked, release = asyncio.Event(), asyncio.Event()

    async def answer(question: ReadEvents) -> Events:
        asked.set()
        await release.wait()
        return Events(question.from_offset, ())

    async with link_to(answer) as link:
        first = asyncio.ensure_future(ask(link))
        await asked.wait()
        with pytest.raises(KafkaTimeout):
            await ask(link, 20)
        release.set()
        assert await first == Events(0, ())


async def test_a_link_that_the_node_closed_is_replaced_and_closed(broker):
    async with AdminClient(bootstrap_servers=broker.bootstrap_servers) as admin:
        network = admin._require_running()
        plane = ControlPlane(network)
        await plane.ask(1, ReadEvents(), Events, 5000)
        (link,) = plane._links.values()
        broker.kill()
        await link._connection._reader.read()
        broker.start()
        await plane.ask(1, ReadEvents(), Events, 5000)
        assert link._connection._socket.is_closing()
        plane.close()
