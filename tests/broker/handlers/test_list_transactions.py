"""ListTransactions: the answer of Apache Kafka 4.4 before the first transaction."""

from typing import Any

import pytest

from minikafka.protocol.api.list_transactions import ListTransactionsRequest
from minikafka.protocol.errors import ErrorCode

from ...support.parts import parts_of
from ..in_process import ServedNode
from ..transaction.raw_producer import RawProducer


@pytest.mark.parametrize("version", range(3))
async def test_there_are_no_transactions(node: ServedNode, version: int) -> None:
    request = ListTransactionsRequest(state_filters=["Ongoing", "Empty"], producer_id_filters=[7])
    answer = await node.call(request, version)
    assert (answer.error_code, answer.transaction_states) == (0, [])
    assert answer.unknown_state_filters == []


async def test_unknown_states_are_returned(node: ServedNode) -> None:
    answer = await node.call(
        ListTransactionsRequest(state_filters=["x", "Ongoing", "ongoing", "x"])
    )
    assert answer.error_code == 0
    assert answer.unknown_state_filters == ["x", "ongoing"]


async def test_filters_select_transactional_ids(
    node: ServedNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("minikafka.broker.runtime.steps.ENTRIES_PER_STEP", 1)
    await node.create("orders")
    producers = {name: await RawProducer.of(node, name) for name in ("open", "empty")}
    for producer in producers.values():
        await producer.initialize()
    await producers["open"].add("orders", 0)
    parts_of(node.node).clock.now += 5000

    async def listed(**filters: Any) -> set[str]:
        answer = await node.call(ListTransactionsRequest(**filters))
        assert answer.error_code == 0
        return {each.transactional_id for each in answer.transaction_states}

    assert await listed() == {"open", "empty"}
    assert await listed(state_filters=["Ongoing"]) == {"open"}
    assert await listed(state_filters=["Unknown"]) == set()
    assert await listed(producer_id_filters=[producers["empty"].producer_id]) == {"empty"}
    assert await listed(transactional_id_pattern="em.*") == {"empty"}
    assert await listed(duration_filter=5000, state_filters=["Ongoing"]) == set()
    assert await listed(duration_filter=4999, state_filters=["Ongoing"]) == {"open"}
    answer = await node.call(ListTransactionsRequest(transactional_id_pattern="("))
    assert answer.error_code == ErrorCode.INVALID_REGULAR_EXPRESSION
