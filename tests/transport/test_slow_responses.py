"""Which timeouts a response extends while it arrives, in simulated time."""

import asyncio
from unittest.mock import Mock

import pytest

from minikafka.protocol.api.fetch import FetchRequest, FetchResponse
from minikafka.protocol.api.metadata import MetadataRequest, MetadataResponse
from minikafka.protocol.api.share_fetch import ShareFetchRequest, ShareFetchResponse
from minikafka.transport.connection import Connection
from minikafka.transport.errors import KafkaTimeout

from ..sim.loop import run_simulated
from .scripted_broker import frame_of

TIMEOUT_MS = 2500
FETCH = FetchRequest(max_wait_ms=0, min_bytes=0, topics=[]), FetchResponse(responses=[]), 12
SHARE = ShareFetchRequest(), ShareFetchResponse(), 1
METADATA = MetadataRequest(topics=[]), MetadataResponse(brokers=[], topics=[]), 12


def trickle(method, *exchanges, until_s=None):
    """Send requests, and a byte of the first response each second; return when each timed out."""

    async def main():
        loop = asyncio.get_running_loop()
        connection = Connection(loop, "kafka:9092", "test")
        connection.connection_made(Mock())

        async def ask(request, response, version):
            try:
                await getattr(connection, method)(request, type(response), TIMEOUT_MS, version)
            except KafkaTimeout:
                return round(loop.time(), 1)

        asking = asyncio.gather(*(ask(*each) for each in exchanges))
        first, *others = (frame_of(*each[1:], number) for number, each in enumerate(exchanges))
        for part in [*(bytes([each]) for each in first), *others][:until_s]:
            await asyncio.sleep(1)
            connection.get_buffer(0)[: len(part)] = part
            connection.buffer_updated(len(part))
        return await asking

    return run_simulated(main())


@pytest.mark.parametrize("method", ["submit", "request"])
@pytest.mark.parametrize("fetch", [FETCH, SHARE])
def test_a_fetch_lasts_as_long_as_it_makes_progress(method, fetch):
    assert trickle(method, fetch) == [None]
    assert trickle(method, fetch, until_s=10) == [12.5]


@pytest.mark.parametrize("method", ["submit", "request"])
def test_progress_extends_no_other_request(method):
    assert trickle(method, METADATA) == [2.5]


def test_a_request_behind_a_slow_fetch_does_not_end_it():
    assert trickle("request", FETCH, METADATA) == [None, 2.5]
    assert trickle("submit", FETCH, METADATA) == [None, None]
