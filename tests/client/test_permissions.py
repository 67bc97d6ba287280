"""Our clients work with exactly the ACLs of their roles, and fail clearly without them."""

import asyncio

import pytest
import pytest_asyncio

from minikafka import (
    Consumer,
    KafkaError,
    Producer,
    ProducerRecord,
    ShareConsumer,
    TopicPartition,
    Worker,
)
from minikafka.cli.admin.acl_options import AclOptions
from minikafka.hosting.addresses import format_address
from minikafka.protocol.errors import ErrorCode

from ..broker.handlers.with_acls import with_acls
from ..broker.in_process import CLIENT_ID, batch_of
from ..support.parts import parts_of
from ..support.waiting import DEADLINE_MS, DEADLINE_S

READING = {"group_id": "billing", "auto_offset_reset": "earliest"}
ORDERS = {"topic": ("orders",)}
CONSUMER = ORDERS | {"group": ("billing",), "consumer": True}
WORKER = ORDERS | {"group": ("billing",), "worker": True, "dead_letter_topic": "dead"}
INVOICES = {"topic": ("invoices",), "producer": True, "transactional_id": ("billing-1",)}


@pytest_asyncio.fixture
async def node(tmp_path):
    """A node with one order. All clients but the test's raw one count as the user alice."""

    def authenticate(exchange, _) -> bool:
        if exchange.client_id != CLIENT_ID:
            exchange.session.principal = "User:alice"
        return False

    options = {"group_initial_rebalance_delay_ms": 0}
    async with with_acls(tmp_path, **options) as node:
        await node.served.create("orders")
        await node.served.produce("orders", batch_of(b"order"))
        parts_of(node.served.node).server.dispatcher.before.insert(0, authenticate)
        address = format_address(*node.served.address)
        node.alice = {"bootstrap_servers": address}
        yield node


async def grant(node, *commands: dict) -> None:
    """Give alice the ACLs of `minikafka acl add` with each of these sets of options."""
    unset = dict.fromkeys(
        ("principal", "topic", "group", "transactional_id", "operation", "host"), ()
    )
    unset |= {"user": ("alice",), "cluster": False, "prefix": False, "deny": False}
    await node.set_acls(*(acl for each in commands for acl in AclOptions(**unset | each).acls()))


async def produce(node) -> None:
    async with Producer(**node.alice) as producer:
        assert (await producer.send_and_wait("orders", b"next")).offset == 1


async def consume(node) -> None:
    async with Consumer("orders", **node.alice, **READING) as consumer:
        record = await consumer.getone()
        assert record.value == b"order"
        await consumer.commit(record)


async def transact(node) -> None:
    producer = Producer(**node.alice, transactional_id="billing-1")
    async with producer, producer.transaction():
        await producer.send("invoices", b"invoice")
        await producer.send_offsets_to_transaction({TopicPartition("orders", 0): 1}, "billing")
    assert (await node.served.records("invoices"))[0].value == b"invoice"


async def work(node) -> None:
    async def fail(_) -> None:
        raise ValueError

    consumer = Consumer("orders", **node.alice, **READING, enable_auto_commit=False)
    async with Worker(consumer, fail, max_attempts=1, dead_letter_topic="dead") as worker:
        await worker.run(until=lambda statistics: statistics.failed > 0)
    assert len(await node.served.records("dead")) == 1


async def work_exactly_once(node) -> None:
    async def invoice(_) -> ProducerRecord:
        worker.stop()
        return ProducerRecord("invoices", b"invoice")

    options = {"enable_auto_commit": False, "isolation_level": "read_committed"}
    consumer = Consumer("orders", **node.alice, **READING, **options)
    async with (
        Producer(**node.alice, transactional_id="billing-1") as producer,
        Worker(consumer, invoice, exactly_once=True, producer=producer) as worker,
    ):
        await worker.run()
    assert (await node.served.records("invoices"))[0].value == b"invoice"


@pytest.mark.parametrize(
    ("program", "commands"),
    [
        (produce, [ORDERS | {"producer": True}]),
        (consume, [CONSUMER]),
        (transact, [CONSUMER, INVOICES]),
        (work, [WORKER]),
        (work_exactly_once, [WORKER, INVOICES]),
    ],
)
async def test_a_role_is_enough(node, program, commands):
    await grant(node, *commands)
    async with asyncio.timeout(DEADLINE_S):
        await program(node)
    assert not parts_of(node.served.node).server.context.denials


@pytest.mark.parametrize(("given", "of_broker"), [(None, "dlq.billing"), ("dead", "dlq.dead")])
async def test_the_role_of_a_worker_in_a_share_group_is_enough(node, given, of_broker):
    async def fail(_) -> None:
        raise ValueError

    await grant(node, WORKER | {"share": True, "dead_letter_topic": given})
    consumer = ShareConsumer("orders", **node.alice, group_id="billing")
    worker = Worker(consumer, fail, max_attempts=1, dead_letter_topic=given)
    async with asyncio.timeout(DEADLINE_S), worker:
        await worker.run(until=lambda statistics: statistics.failed > 0)
    assert len(await node.served.records(given or of_broker)) == 1
    context = parts_of(node.served.node).server.context
    assert context.live.of_group("billing").errors_deadletterqueue_topic_name == of_broker
    # The worker may not read the broker's prefix for this topic, and assumes the default.
    assert set(context.denials) == {("describe-configs", "cluster")}


@pytest.mark.parametrize(
    ("program", "commands", "resource", "name"),
    [
        (produce, [], "TOPIC", "orders"),
        (produce, [CONSUMER], "CLUSTER", "write"),
        (produce, [CONSUMER, INVOICES], "TOPIC", "orders"),
        (consume, [ORDERS | {"operation": ("read",)}], "GROUP", "billing"),
        (consume, [CONSUMER | {"topic": ("other",)}], "TOPIC", "orders"),
        (
            consume,
            [CONSUMER | {"topic": ("other",)}, ORDERS | {"producer": True}],
            "TOPIC",
            "orders",
        ),
        (
            transact,
            [CONSUMER, INVOICES | {"transactional_id": ()}],
            "TRANSACTIONAL_ID",
            "billing-1",
        ),
        (transact, [INVOICES], "GROUP", "billing"),
        (transact, [CONSUMER, INVOICES | {"topic": ("other",)}], "TOPIC", "invoices"),
    ],
)
async def test_a_missing_permission_raises_an_error_with_the_name(
    node, program, commands, resource, name
):
    await grant(node, *commands)
    with pytest.raises(KafkaError, match=name) as raised:
        async with asyncio.timeout(DEADLINE_S):
            await program(node)
    assert raised.value.code is ErrorCode[f"{resource}_AUTHORIZATION_FAILED"]


@pytest.mark.parametrize("group_id", ["billing", None])
@pytest.mark.parametrize("subscription", [{"topics": ["orders"]}, {"pattern": "ord.*"}])
async def test_a_topic_that_an_acl_reveals_is_not_replayed(node, caplog, group_id, subscription):
    await grant(node, CONSUMER | {"topic": ("other",)})
    async with Consumer(**node.alice, group_id=group_id, auto_offset_reset="latest") as consumer:
        consumer.subscribe(**subscription)
        for _ in range(2):
            await consumer._running.network.refresh(DEADLINE_MS)
        await grant(node, CONSUMER, ORDERS | {"producer": True})
        async with Producer(**node.alice) as producer:
            await producer.send_and_wait("orders", b"new")
        await consumer._running.network.refresh(DEADLINE_MS)
        assert (await consumer.getone(DEADLINE_MS)).value == b"new"
    assert sum("orders-0: up to 1 records are skipped" in each for each in caplog.messages) == 1
