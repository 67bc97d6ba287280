"""Questions to the coordinator of a transaction, on this broker and on another one."""

import asyncio
from collections.abc import Callable, Collection
from types import SimpleNamespace
from typing import Any, cast

import pytest

from minikafka.broker.log.topic_partition import TopicPartition
from minikafka.broker.metadata.image import PartitionImage, TopicImage
from minikafka.broker.peers.brokers import Brokers
from minikafka.broker.raft.messages import NO_NODE
from minikafka.broker.transaction.markers import Results
from minikafka.broker.transaction.participation import Participation
from minikafka.broker.transaction.transaction import ProducerEpoch
from minikafka.protocol.api.add_partitions_to_txn import (
    AddPartitionsToTxnPartitionResult,
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnResult,
    AddPartitionsToTxnTopicResult,
)
from minikafka.protocol.errors import ErrorCode

from ...support.waiting import until
from ...transport.scripted_broker import HANG_UP, SILENCE, ScriptedBroker

ADD_PARTITIONS = 24
HERE, ELSEWHERE = 1, 2
PRODUCER = ProducerEpoch(7, 3)
PARTITIONS = (("orders", 0), ("orders", 2), ("payments", 0))


class Coordinator:
    """The coordinator on this broker: only payments-0 belongs to the transaction."""

    def verify(
        self, name: str, producer: ProducerEpoch, partitions: Collection[TopicPartition], done
    ) -> None:
        """Check partitions."""
        assert (name, producer) == ("shop", PRODUCER)
        missing = ErrorCode.TRANSACTION_ABORTABLE
        done({each: 0 if each[0] == "payments" else missing for each in partitions})

    def add_partitions(
        self,
        name: str,
        producer: ProducerEpoch,
        partitions: Collection[TopicPartition],
        done: Callable[[ErrorCode], None],
    ) -> None:
        """Add partitions."""
        assert (name, producer, tuple(partitions)) == ("shop", PRODUCER, PARTITIONS)
        done(ErrorCode.NONE)


def led_by(broker_id: int) -> PartitionImage:
    """Return a partition with this leader."""
    return PartitionImage(0, (1, 2), (1, 2), broker_id, 0, 0)


def participation_with(topic: TopicImage, brokers: Brokers) -> Participation:
    """Return the participation of a broker that has only this topic."""
    image, config = SimpleNamespace(topics={topic.name: topic}), SimpleNamespace(node_id=HERE)
    parts = SimpleNamespace(
        image=image,
        config=config,
        brokers=brokers,
        replicas=SimpleNamespace(lease=SimpleNamespace(is_suspended=False)),
    )
    return Participation(cast(Any, parts), cast(Any, Coordinator))


async def ask(
    is_adding: bool, coordinator_id: int, broker: ScriptedBroker | None = None
) -> Results:
    """Ask about all partitions."""
    address = ("127.0.0.1", broker.port) if broker is not None else None
    brokers = Brokers(HERE, lambda _: address, asyncio.get_running_loop())
    topic = TopicImage("__transaction_state", bytes(16), {}, {0: led_by(coordinator_id)})
    participation = participation_with(topic, brokers)
    answers: list[Results] = []
    participation.ensure("shop", PRODUCER, PARTITIONS, is_adding, answers.append)
    await until(lambda: answers)
    await brokers.stop()
    return answers[0]


async def test_the_coordinator_on_this_broker_is_called_directly() -> None:
    assert await ask(True, HERE) == dict.fromkeys(PARTITIONS, ErrorCode.NONE)
    assert list((await ask(False, HERE)).values()) == [ErrorCode.TRANSACTION_ABORTABLE] * 2 + [0]


@pytest.mark.parametrize("is_adding", [True, False])
async def test_another_coordinator_gets_a_request(is_adding: bool) -> None:
    def respond(request: AddPartitionsToTxnRequest) -> AddPartitionsToTxnResponse:
        (transaction,) = request.transactions
        assert transaction.transactional_id == "shop"
        assert (transaction.producer_id, transaction.producer_epoch) == PRODUCER
        assert transaction.verify_only == (not is_adding)
        topics = [
            AddPartitionsToTxnTopicResult(
                name=topic.name,
                results_by_partition=[
                    AddPartitionsToTxnPartitionResult(
                        partition_index=index, partition_error_code=index
                    )
                    for index in topic.partitions
                ],
            )
            for topic in transaction.topics
        ]
        result = AddPartitionsToTxnResult(transactional_id="shop", topic_results=topics)
        return AddPartitionsToTxnResponse(results_by_transaction=[result])

    async with ScriptedBroker({ADD_PARTITIONS: respond}) as broker:
        assert await ask(is_adding, ELSEWHERE, broker) == {each: each[1] for each in PARTITIONS}


NO_RESPONSE = dict.fromkeys(PARTITIONS, ErrorCode.NETWORK_EXCEPTION)


async def test_a_coordinator_is_missing_or_does_not_respond() -> None:
    unavailable = dict.fromkeys(PARTITIONS, ErrorCode.COORDINATOR_NOT_AVAILABLE)
    assert await ask(True, NO_NODE) == unavailable
    async with ScriptedBroker({ADD_PARTITIONS: lambda _: HANG_UP}) as broker:
        assert await ask(True, ELSEWHERE, broker) == NO_RESPONSE


async def test_a_hanging_coordinator_delays_no_batch_after_it_is_replaced() -> None:
    topic = TopicImage("__transaction_state", bytes(16), {}, {0: led_by(ELSEWHERE)})
    async with ScriptedBroker({ADD_PARTITIONS: lambda _: SILENCE}) as broker:
        brokers = Brokers(HERE, lambda _: ("127.0.0.1", broker.port), asyncio.get_running_loop())
        participation = participation_with(topic, brokers)
        answers: list[Results] = []
        participation.ensure("shop", PRODUCER, PARTITIONS, True, answers.append)
        await until(lambda: broker.requests_of(ADD_PARTITIONS))
        topic.partitions[0] = led_by(HERE)
        brokers.leaders_changed()
        await until(lambda: answers)
        assert answers == [NO_RESPONSE]
        await brokers.stop()
