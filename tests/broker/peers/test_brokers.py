"""Requests to other brokers about transactions."""

import asyncio
import gc

import pytest

from minikafka.broker.peers.brokers import Brokers
from minikafka.protocol.api.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
)
from minikafka.protocol.api.produce import ProduceRequest, ProduceResponse
from minikafka.protocol.api.write_txn_markers import (
    WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
)

from ...support.waiting import until
from ...transport.scripted_broker import API_VERSIONS, HANG_UP, SILENCE, ScriptedBroker

PRODUCE, ADD_PARTITIONS, WRITE_MARKERS = 0, 24, 27


def is_leader() -> bool:
    """The broker still leads the partitions of the request."""
    return True


async def test_a_marker_that_waits_for_replicas_delays_no_other_transaction() -> None:
    """A broker answers the requests of one connection in their order."""
    handlers = {
        WRITE_MARKERS: lambda _: SILENCE,
        ADD_PARTITIONS: lambda _: AddPartitionsToTxnResponse(),
    }
    async with ScriptedBroker(handlers) as broker:
        brokers = Brokers(1, lambda _: ("127.0.0.1", broker.port), asyncio.get_running_loop())
        answers: list[object] = []
        brokers.send(
            2, WriteTxnMarkersRequest(), WriteTxnMarkersResponse, answers.append, is_leader
        )
        await until(lambda: broker.requests_of(WRITE_MARKERS))
        brokers.send(
            2, AddPartitionsToTxnRequest(), AddPartitionsToTxnResponse, answers.append, is_leader
        )
        await until(lambda: answers)
        assert answers == [AddPartitionsToTxnResponse()]
        await brokers.stop()


async def test_records_wait_longer_than_other_requests(monkeypatch) -> None:
    """The broker may only be slow, and would store the records of a retry again."""
    monkeypatch.setattr("minikafka.broker.peers.brokers.USUAL_TIMEOUT_MS", 50)
    async with ScriptedBroker(dict.fromkeys([PRODUCE, WRITE_MARKERS], lambda _: SILENCE)) as broker:
        brokers = Brokers(1, lambda _: ("127.0.0.1", broker.port), asyncio.get_running_loop())
        records = brokers.ask(2, ProduceRequest(acks=-1, timeout_ms=1000), ProduceResponse)
        await until(lambda: broker.requests_of(PRODUCE))
        assert await brokers.ask(2, WriteTxnMarkersRequest(), WriteTxnMarkersResponse) is None
        assert not records.done()
        await brokers.stop()


async def test_all_waiting_requests_share_one_attempt_to_connect() -> None:
    """With an attempt for each, the last one would fail, and find the new leader, much later."""
    async with ScriptedBroker({API_VERSIONS: lambda _: HANG_UP}) as broker:
        brokers = Brokers(1, lambda _: ("127.0.0.1", broker.port), asyncio.get_running_loop())
        answers: list[object] = []
        for _ in range(5):
            brokers.send(
                2, WriteTxnMarkersRequest(), WriteTxnMarkersResponse, answers.append, is_leader
            )
        await until(lambda: len(answers) == 5)
        assert answers == [None] * 5
        assert len(broker.requests_of(API_VERSIONS)) == 1
        broker.handlers = {WRITE_MARKERS: lambda _: WriteTxnMarkersResponse()}
        brokers.send(
            2, WriteTxnMarkersRequest(), WriteTxnMarkersResponse, answers.append, is_leader
        )
        await until(lambda: len(answers) == 6)
        assert answers[-1] == WriteTxnMarkersResponse()
        await brokers.stop()


async def test_requests_to_a_hanging_broker_end_when_another_one_takes_over(
    caplog: pytest.LogCaptureFixture,
) -> None:
    """One request has a connection, and another one waits for it."""
    caplog.set_level("INFO", "minikafka.coordinator")
    async with ScriptedBroker({WRITE_MARKERS: lambda _: SILENCE}) as broker:
        brokers = Brokers(1, lambda _: ("127.0.0.1", broker.port), asyncio.get_running_loop())
        leaders, answers = [2], list[object]()
        for _ in range(2):
            brokers.send(
                2,
                WriteTxnMarkersRequest(),
                WriteTxnMarkersResponse,
                answers.append,
                lambda: 2 in leaders,
            )
        await until(lambda: broker.requests_of(WRITE_MARKERS))
        brokers.leaders_changed()
        await asyncio.sleep(0)
        assert answers == []
        leaders[:] = [3]
        brokers.leaders_changed()
        await until(lambda: answers == [None, None])
        assert [each.levelname for each in caplog.records] == ["INFO"]
        await brokers.stop()


async def test_a_failed_attempt_that_no_request_waits_for_is_not_an_error() -> None:
    """`asyncio.shield` would report it to the event loop."""
    loop, errors = asyncio.get_running_loop(), list[object]()
    loop.set_exception_handler(lambda _, context: errors.append(context))
    async with ScriptedBroker({API_VERSIONS: lambda _: SILENCE}) as broker:
        brokers = Brokers(1, lambda _: ("127.0.0.1", broker.port), loop)
        answers: list[object] = []
        brokers.send(
            2, WriteTxnMarkersRequest(), WriteTxnMarkersResponse, answers.append, lambda: False
        )
        await until(lambda: broker.requests_of(API_VERSIONS))
        brokers.leaders_changed()
        await until(lambda: answers == [None])
        broker.hang_up()
        await until(lambda: all(each.done() for each in brokers._connections.values()))
        await brokers.stop()
    assert errors == []


async def test_an_attempt_that_fails_after_its_request_was_cancelled_is_not_logged(caplog):
    brokers = Brokers(1, lambda _: None, asyncio.get_running_loop())
    waiting = asyncio.create_task(brokers._connect(2, WriteTxnMarkersRequest))
    await asyncio.sleep(0)
    waiting.cancel()
    await asyncio.wait([waiting, *brokers._connections.values()])
    del brokers
    gc.collect()
    assert "never retrieved" not in caplog.text
