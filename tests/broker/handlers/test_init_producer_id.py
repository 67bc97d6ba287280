"""InitProducerId: every id is used only once."""

from pathlib import Path

import pytest

from minikafka.broker.controller.producer_ids import PRODUCER_IDS_PER_BLOCK
from minikafka.protocol.api.init_producer_id import InitProducerIdRequest
from minikafka.protocol.errors import ErrorCode

from ...support.parts import parts_of
from ..in_process import ServedNode, as_after_kill, serving

REQUEST = InitProducerIdRequest(transactional_id=None, transaction_timeout_ms=60_000)


async def ids_of(node: ServedNode, count: int) -> list[int]:
    """Request this number of ids at the same time."""
    client = await node.connect()
    for _ in range(count):
        client.send(REQUEST)
    answers = [await client.receive(InitProducerIdRequest) for _ in range(count)]
    assert all((each.error_code, each.producer_epoch) == (0, 0) for each in answers)
    return [each.producer_id for each in answers]


@pytest.mark.parametrize("version", range(6))
async def test_every_version_returns_an_id_with_epoch_0(node: ServedNode, version: int) -> None:
    answer = await node.call(REQUEST, version)
    assert (answer.error_code, answer.producer_epoch) == (0, 0)
    assert answer.producer_id >= 0


async def test_no_id_is_returned_twice(node: ServedNode) -> None:
    ids = await ids_of(node, PRODUCER_IDS_PER_BLOCK + 10)
    assert len(set(ids)) == len(ids)


async def test_concurrent_requests_share_a_block(node: ServedNode) -> None:
    before = parts_of(node.node).controller.end_offset
    await ids_of(node, 50)
    assert parts_of(node.node).controller.end_offset == before + 1


@pytest.mark.parametrize("end", ["clean stop", "kill"])
async def test_no_id_is_returned_again_after_a_restart(tmp_path: Path, end: str) -> None:
    data_dir = tmp_path / "node"
    async with serving(data_dir) as node:
        first = await ids_of(node, 3)
        if end == "kill":
            data_dir = as_after_kill(data_dir)
    async with serving(data_dir) as node:
        assert not set(first) & set(await ids_of(node, 3))


@pytest.mark.parametrize(("producer_id", "epoch"), [(5, -1), (-1, 0)])
async def test_an_id_without_an_epoch_is_an_invalid_request(
    node: ServedNode, producer_id: int, epoch: int
) -> None:
    request = InitProducerIdRequest(
        transactional_id=None,
        transaction_timeout_ms=0,
        producer_id=producer_id,
        producer_epoch=epoch,
    )
    assert (await node.call(request)).error_code == ErrorCode.INVALID_REQUEST


async def test_a_producer_that_resets_its_sequence_gets_a_new_id(node: ServedNode) -> None:
    request = InitProducerIdRequest(
        transactional_id=None, transaction_timeout_ms=0, producer_id=0, producer_epoch=4
    )
    (first,) = await ids_of(node, 1)
    answer = await node.call(request)
    assert answer.producer_id != first
    assert answer.producer_epoch == 0
