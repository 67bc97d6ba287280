"""Ordinary, repeated and forwarded requests carry their session through the same hooks."""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio

from minikafka.broker.handlers.shared import produce_shortcut
from minikafka.broker.metrics.request_times import RequestTimes
from minikafka.broker.requests import forwarding
from minikafka.broker.requests.exchange import Exchange
from minikafka.protocol.api.create_topics import (
    CreateTopicsRequest,
    CreateTopicsRequestTopic,
    CreateTopicsResponse,
)
from minikafka.protocol.api.produce import ProduceResponse
from minikafka.protocol.codec import encode
from minikafka.protocol.control import Forward, Refused

from ...support.parts import parts_of
from ..handlers.following import follow
from ..in_process import CLIENT_ID, ServedNode, batch_of, produce_request, serving

CREATION = CreateTopicsRequest(
    topics=[CreateTopicsRequestTopic(name="new", num_partitions=1, replication_factor=1)]
)
QUESTION = Forward(19, 7, "c", "127.0.0.1", b"".join(encode(CREATION, 7)), "PLAINTEXT")
CLIENT = ("PLAINTEXT", "127.0.0.1", CLIENT_ID)


@pytest_asyncio.fixture
async def node(tmp_path: Path) -> AsyncIterator[ServedNode]:
    async with serving(tmp_path / "node") as served:
        await served.create("orders")
        yield served


def watch(node: ServedNode) -> list[tuple[Any, ...]]:
    """Return the list to which hooks add each of their calls."""
    calls: list[tuple[Any, ...]] = []

    def note(moment: str, exchange: Exchange) -> bool:
        session = exchange.session
        client = session.listener, session.peer_host, session.client_id
        calls.append((moment, exchange.route.api.handler, client, session.is_forwarded))
        return False

    dispatcher = parts_of(node.node).server.dispatcher
    dispatcher.before.append(lambda exchange, _: note("before", exchange))
    dispatcher.after.append(lambda exchange: note("after", exchange))
    return calls


async def answer(node: ServedNode) -> Any:
    server = parts_of(node.node).server
    return await forwarding.answer_forwarded(QUESTION, server.dispatcher, server.context)


async def test_a_repeated_request_passes_the_hooks_with_its_own_records(
    node: ServedNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    calls, seen, shortcuts = watch(node), [], []
    handle = produce_shortcut.Shortcut.handle
    monkeypatch.setattr(
        produce_shortcut.Shortcut, "handle", lambda *given: shortcuts.append(handle(*given))
    )

    def note_records(_: Exchange, request: Any) -> bool:
        (topic,) = request.topic_data
        seen.append((topic.name, bytes(topic.partition_data[0].records)))
        return False

    parts_of(node.node).server.dispatcher.before.append(note_records)
    client = await node.connect()
    batches = [batch_of(value) for value in (b"a", b"b", b"c")]
    for batch in batches:
        await client.call(produce_request("orders", batch), 9)
    assert len(shortcuts) == 2
    assert calls == [("before", "produce", CLIENT, False), ("after", "produce", CLIENT, False)] * 3
    assert seen == [("orders", bytes(batch)) for batch in batches]


async def test_a_hook_can_take_a_repeated_request(node: ServedNode) -> None:
    client = await node.connect()
    for _ in range(2):
        await client.call(produce_request("orders", batch_of(b"stored")), 9)

    def refuse(exchange: Exchange, _: Any) -> bool:
        exchange.answer(ProduceResponse(responses=[]))
        return True

    parts_of(node.node).server.dispatcher.before.append(refuse)
    calls = watch(node)
    assert (await client.call(produce_request("orders", batch_of(b"taken")), 9)).responses == []
    assert node.partition("orders").log.log_end_offset == 2
    assert [moment for moment, *_ in calls] == ["after"]


async def test_an_after_hook_can_drop_the_response(node: ServedNode) -> None:
    parts_of(node.node).server.dispatcher.after.append(lambda exchange: exchange.close("dropped"))
    client = await node.connect()
    client.send(produce_request("orders", batch_of(b"stored")), 9)
    assert await client.closed_by_peer() == b""
    assert node.partition("orders").log.log_end_offset == 1


async def test_a_forwarded_request_passes_the_hooks_of_both_nodes_and_counts_once(
    node: ServedNode, tmp_path: Path
) -> None:
    async with serving(tmp_path / "leader") as leader:
        follow(node, leader)
        times = RequestTimes()
        for each in (node, leader):
            parts_of(each.node).server.dispatcher.after.append(times.add)
        here, there = watch(node), watch(leader)
        assert (await node.call(CREATION, 7)).topics[0].error_code == 0
    for calls, is_forwarded in ((here, False), (there, True)):
        assert calls == [(at, "create_topics", CLIENT, is_forwarded) for at in ("before", "after")]
    assert times.counts_by_name() == {("CreateTopics", 7): 1}


async def test_a_hook_can_answer_a_forwarded_request(node: ServedNode) -> None:
    response = CreateTopicsResponse(topics=[])
    parts_of(node.node).server.dispatcher.before.append(
        lambda exchange, _: not exchange.answer(response)
    )
    assert (await answer(node)).response == b"".join(encode(response, 7))
    assert "new" not in parts_of(node.node).server.context.controller.image.topics


async def test_a_forwarded_request_that_a_hook_closes_is_refused(node: ServedNode) -> None:
    parts_of(node.node).server.dispatcher.before.append(
        lambda exchange, _: not exchange.close("no")
    )
    assert await answer(node) == Refused("INVALID_REQUEST", "no")


async def test_the_failure_of_a_forwarded_request_is_raised(node: ServedNode) -> None:
    error = ZeroDivisionError()
    parts_of(node.node).server.dispatcher.before.append(
        lambda exchange, _: not exchange.fail(error)
    )
    with pytest.raises(ZeroDivisionError):
        await answer(node)
