"""Cancels each public coroutine at each of its await points, and then uses the client again.

A scene prepares a client, makes one call through `Interruption.run`, and checks that the client
still works and that no record was skipped. It is played once for each point at which the call
waits, until the call ends without reaching the next one. The cancellation comes

    before   while the call waits
    after    when the wait is over, but the call has not continued yet
    all      while it waits, for all tasks of the loop, as in a shutdown handler
    always   at this and at each later point, as in a cancel scope of anyio (Starlette, FastAPI)
"""

import asyncio
import contextlib
import inspect
import itertools
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any, get_origin

import pytest

from minikafka import (
    AdminClient,
    Cluster,
    Consumer,
    KafkaError,
    NewTopic,
    Producer,
    RebalanceListener,
    TopicPartition,
    sync,
)
from minikafka.client.admin import Acl, AclFilter, ConfigChange, ConfigResource, ElectionType
from minikafka.client.cluster import Broker as BrokerView
from minikafka.client.cluster import Partition
from minikafka.client.delay.steps import delay_topic_of
from minikafka.client.lifecycle import tasks
from minikafka.testing.broker import Broker

from ..support.waiting import DEADLINE_MS, DEADLINE_S
from .interruption import MAX_POINTS, Interruption

pytestmark = pytest.mark.slow

TOPIC = "numbers"
NAME = TopicPartition(TOPIC, 0)
COUNT = 4


type Scene = Callable[[Interruption], Awaitable[None]]
SCENES: dict[str, Scene] = {}


def scenes(kind: type, calls: dict[str, Any]) -> Callable[[Any], None]:
    """Register a scene for each method, with the function that calls it."""

    def register(play: Any) -> None:
        for method, call in calls.items():
            SCENES[f"{kind.__name__}.{method}"] = lambda cut, call=call: play(cut, call)

    return register


async def values_written(cut: Interruption, first: int) -> list[bytes]:
    """Return the committed values of this scene, up to b"last"."""
    async with Consumer(**cut.options, isolation_level="read_committed") as consumer:
        consumer.assign([("written", 0)])
        consumer.seek(("written", 0), first)
        values: list[bytes] = []
        while b"last" not in values:
            values.append((await consumer.getone(DEADLINE_MS)).value)
        return values


async def send_last(producer: Producer) -> None:
    await producer.send_and_wait("written", b"last")


async def enter_and_exit(client: Any) -> None:
    async with client:
        pass


LIFE = {"start": lambda client: client.start(), "__aenter__": enter_and_exit}
ENDS = {
    "close": lambda client: client.close(),
    "__aexit__": lambda client: client.__aexit__(None, None, None),
}
LARGE = b"x" * 60
"""Fills a batch, and two fill the buffer."""


@scenes(
    Producer,
    {
        "send": lambda producer: producer.send("written", LARGE),
        "send_and_wait": lambda producer: producer.send_and_wait("written", LARGE),
        "send_many": lambda producer: producer.send_many("written", [LARGE] * 2),
        "flush": lambda producer: producer.flush(),
        "partitions_for": lambda producer: producer.partitions_for(TOPIC),
    },
)
async def produce(cut: Interruption, call: Any) -> None:
    small = {"batch_size_bytes": 100, "buffer_memory_bytes": 150}
    async with Producer(**cut.options, **small, linger_ms=0) as producer:
        first = await producer.send("written", b"y" * 60)
        await cut.run(call(producer))
        await send_last(producer)
        values = await values_written(cut, (await first).offset)
    assert values == [b"y" * 60, *[LARGE] * min(len(values) - 2, 2), b"last"]


@scenes(Producer, {"send_later": lambda producer: producer.send_later(TOPIC, b"x", delay_s=3600)})
async def produce_later(cut: Interruption, call: Any) -> None:
    async with Producer(**cut.options, linger_ms=0) as producer:
        first = await producer.send_and_wait("written", b"first")
        await cut.run(call(producer))
        assert (await (await call(producer))).topic == delay_topic_of(TOPIC)
        await send_last(producer)
    assert await values_written(cut, first.offset) == [b"first", b"last"]


@scenes(Producer, LIFE)
async def start_producer(cut: Interruption, call: Any) -> None:
    producer = Producer(**cut.options, transactional_id=cut.name)
    await cut.run(call(producer))
    if cut.has_happened:
        with pytest.raises(KafkaError):
            await producer.flush()
    async with producer, producer.transaction():
        await send_last(producer)


@scenes(Producer, ENDS)
async def close_producer(cut: Interruption, call: Any) -> None:
    producer = await Producer(**cut.options).start()
    delivery = await producer.send("written", b"first")
    await cut.run(call(producer))
    assert delivery.exception() is None or cut.has_happened
    async with producer:
        await send_last(producer)


async def write_block(producer: Producer, group: str) -> None:
    await producer.commit_transaction()
    async with producer.transaction():
        await producer.send_many("written", [b"a", b"b"])
        await producer.send_offsets_to_transaction({NAME: 1}, group)


async def begin_after_a_cancelled_abort(producer: Producer, _: str) -> None:
    aborting = asyncio.create_task(producer.abort_transaction())
    try:
        await asyncio.sleep(0)
    finally:
        aborting.cancel()
    await asyncio.wait([aborting])
    await producer.begin_transaction()


@scenes(
    Producer,
    {
        "transaction": write_block,
        "begin_transaction": begin_after_a_cancelled_abort,
        "commit_transaction": lambda producer, _: producer.commit_transaction(),
        "abort_transaction": lambda producer, _: producer.abort_transaction(),
        "send_offsets_to_transaction": lambda producer, group: producer.send_offsets_to_transaction(
            {NAME: 1}, group
        ),
    },
)
async def transact(cut: Interruption, call: Any) -> None:
    async with Producer(**cut.options, transactional_id=cut.name, linger_ms=0) as producer:
        await producer.begin_transaction()
        first = await producer.send_and_wait("written", b"a")
        await producer.send("written", b"b")
        await cut.run(call(producer, cut.name))
        with contextlib.suppress(KafkaError):  # It is refused if the outcome is decided.
            await producer.abort_transaction()
        async with producer.transaction():
            await send_last(producer)
    values = await values_written(cut, first.offset)
    assert values == [*[b"a", b"b"] * (len(values) // 2), b"last"]


class Yielding(RebalanceListener):
    async def on_partitions_revoked(self, revoked: set[TopicPartition]) -> None:
        await asyncio.sleep(0)


def member(cut: Interruption) -> Consumer:
    """Return a static member: it need not wait for its predecessor if that could not leave."""
    consumer = Consumer(
        **cut.options,
        group_id=cut.name,
        group_instance_id="only",
        enable_auto_commit=True,
        auto_offset_reset="earliest",
        fetch_max_wait_ms=5,
    )
    consumer.subscribe([TOPIC], listener=Yielding())
    return consumer


async def read_to_end(consumer: Consumer) -> list[int]:
    offsets: list[int] = []
    while COUNT - 1 not in offsets:
        offsets.append((await consumer.getone(DEADLINE_MS)).offset)
    return offsets


async def get_one(consumer: Consumer) -> list[Any]:
    return [await consumer.getone(DEADLINE_MS)]


async def get_many(consumer: Consumer) -> list[Any]:
    return (await consumer.getmany(DEADLINE_MS, max_records=2))[NAME]


async def iterate(consumer: Consumer) -> list[Any]:
    async with contextlib.aclosing(aiter(consumer)) as records:
        return [await anext(records)]


async def to_end(consumer: Consumer) -> list[Any]:
    return [await anext(consumer.until_end())]


async def get_batch(consumer: Consumer) -> list[Any]:
    return await anext(consumer.batches(2, timeout_ms=1))


@scenes(
    Consumer,
    {
        "__aiter__": iterate,
        "until_end": to_end,
        "batches": get_batch,
        "getone": get_one,
        "getmany": get_many,
    },
)
async def read(cut: Interruption, call: Any) -> None:
    async with member(cut) as consumer:
        offsets = [record.offset for record in await cut.run(call(consumer)) or ()]
        with contextlib.suppress(KafkaError):  # It reports a rebalance that was cancelled.
            offsets += [record.offset for record in await get_one(consumer)]
        assert offsets + await read_to_end(consumer) == list(range(COUNT))


@scenes(
    Consumer,
    {
        "position": lambda consumer: consumer.position(NAME),
        "commit": lambda consumer: consumer.commit({NAME: 0}),
        "committed": lambda consumer: consumer.committed(NAME),
        "seek_to_beginning": lambda consumer: consumer.seek_to_beginning(),
        "seek_to_end": lambda consumer: consumer.seek_to_end(),
        "seek_to_time": lambda consumer: consumer.seek_to_time(0),
        "beginning_offsets": lambda consumer: consumer.beginning_offsets([NAME]),
        "end_offsets": lambda consumer: consumer.end_offsets([NAME]),
        "offsets_for_times": lambda consumer: consumer.offsets_for_times({NAME: 0}),
        "partitions_for_topic": lambda consumer: consumer.partitions_for_topic("written"),
    },
)
async def ask(cut: Interruption, call: Any) -> None:
    async with Consumer(
        **cut.options, group_id=cut.name, enable_auto_commit=True, fetch_max_wait_ms=5
    ) as consumer:
        consumer.assign([NAME])
        await cut.run(call(consumer))
        if not cut.has_happened:
            await consumer.seek_to_beginning()
        assert await read_to_end(consumer) == list(range(COUNT))
        await consumer.commit()
        assert await consumer.committed(NAME) == COUNT


@scenes(Consumer, LIFE)
async def start_consumer(cut: Interruption, call: Any) -> None:
    consumer = member(cut)
    await cut.run(call(consumer))
    async with consumer:
        assert await read_to_end(consumer) == list(range(COUNT))


@scenes(Consumer, ENDS | {"unsubscribe": lambda consumer: consumer.unsubscribe()})
async def leave(cut: Interruption, call: Any) -> None:
    consumer = await member(cut).start()
    for _ in range(2):  # The second call confirms the first record.
        await consumer.getone(DEADLINE_MS)
    await cut.run(call(consumer))
    async with consumer:
        consumer.subscribe([TOPIC])
        first = (await read_to_end(consumer))[0]
    assert first == 1 or (first == 0 and cut.has_happened)


RESOURCE = ConfigResource.topic(TOPIC)
ADMIN_ARGUMENTS: dict[str, tuple[Any, ...]] = {
    "create_topics": ([NewTopic(TOPIC, 1, 1)],),
    "create_partitions": ({TOPIC: 1},),
    "delete_topics": (["none"],),
    "delete_records": ({NAME: 0},),
    "elect_leaders": (ElectionType.PREFERRED, [NAME]),
    "alter_partition_reassignments": ({NAME: None},),
    "list_partition_reassignments": (),
    "describe_quorum": (),
    "unregister_broker": (99,),
    "describe_producers": ([NAME],),
    "list_offsets": ({NAME: -1},),
    "list_topics": (),
    "describe_topics": (),
    "describe_cluster": (),
    "describe_configs": ([RESOURCE],),
    "alter_configs": ({RESOURCE: {}},),
    "incremental_alter_configs": ({RESOURCE: [ConfigChange("retention.ms", "-1")]},),
    "list_config_resources": (),
    "describe_log_dirs": (),
    "list_groups": (),
    "describe_groups": (["none"],),
    "delete_groups": (["none"],),
    "list_group_offsets": ("idle",),
    "list_offsets_of_groups": (["idle"], 1),
    "alter_group_offsets": ("idle", {NAME: 0}),
    "delete_group_offsets": ("idle", [NAME]),
    "list_share_group_offsets": ("none",),
    "alter_share_group_offsets": ("idle", {NAME: 0}),
    "delete_share_group_offsets": ("none", [TOPIC]),
    "list_transactions": (),
    "describe_transactions": (["none"],),
    "abort_transaction": (NAME, 0),
    "describe_users": (),
    "set_user": ("", "password"),
    "delete_user": ("none",),
    "create_acls": ([Acl("User:a", "read", "topic", TOPIC)],),
    "describe_acls": (),
    "delete_acls": ([AclFilter()],),
}


def refusable(method: str, *arguments: Any, **options: Any) -> Any:
    """Return a call that the cluster may refuse: it has the same await points."""

    async def call(admin: AdminClient) -> None:
        with contextlib.suppress(KafkaError):
            await getattr(admin, method)(*arguments, **options)

    return call


@scenes(
    AdminClient,
    ENDS
    | {method: refusable(method, *arguments) for method, arguments in ADMIN_ARGUMENTS.items()}
    | {"remove_group_members": refusable("remove_group_members", "none", member_ids=["none"])},
)
async def administer(cut: Interruption, call: Any) -> None:
    admin = await AdminClient(**cut.options).start()
    await cut.run(call(admin))
    async with admin:
        assert (await admin.list_offsets({NAME: -1}))[NAME].offset == COUNT


@scenes(AdminClient, LIFE)
async def start_admin(cut: Interruption, call: Any) -> None:
    admin = AdminClient(**cut.options)
    await cut.run(call(admin))
    async with admin:
        assert TOPIC in await admin.list_topics()


def partition_of(cluster: Cluster) -> Partition:
    return cluster.topics[TOPIC].partitions[0]


async def first_event(cluster: Cluster) -> None:
    async with contextlib.aclosing(cluster.events()) as events:
        await anext(events)


async def inspect_cluster(cut: Interruption, call: Any, cluster: Cluster) -> None:
    await cut.run(call(cluster))
    async with cluster:
        assert await partition_of(cluster).offsets() == (0, COUNT, COUNT)


async def inspect_running(cut: Interruption, call: Any) -> None:
    await inspect_cluster(cut, call, await Cluster(**cut.options).start())


scenes(Cluster, LIFE)(lambda cut, call: inspect_cluster(cut, call, Cluster(**cut.options)))
scenes(
    Cluster,
    ENDS
    | {
        "refresh": lambda cluster: cluster.refresh(),
        "offsets": lambda cluster: cluster.offsets([NAME]),
        "groups": lambda cluster: cluster.groups(),
        "events": first_event,
        "node_events": lambda cluster: cluster.node_events(cluster.brokers[0].id),
        "share_windows": lambda cluster: cluster.share_windows(cluster.brokers[0].id, "g"),
        "link_report": lambda cluster: cluster.link_report(cluster.brokers[0].id),
        "storage_report": lambda cluster: cluster.storage_report(cluster.brokers[0].id),
        "security_report": lambda cluster: cluster.security_report(cluster.brokers[0].id),
    },
)(inspect_running)
scenes(
    Partition,
    {
        "offsets": lambda cluster: partition_of(cluster).offsets(),
        "segments": lambda cluster: partition_of(cluster).segments(),
        "movements": lambda cluster: partition_of(cluster).movements(),
    },
)(inspect_running)


@pytest.fixture(scope="module")
def address(tmp_path_factory):
    """A broker with the topics of the scenes, whose groups form without a delay."""
    data_dir = tmp_path_factory.mktemp("cancellation") / "node-1"
    with Broker("-c", "group.initial.rebalance.delay.ms=0", data_dir=data_dir) as broker:
        options = {"bootstrap_servers": broker.bootstrap_servers}
        with sync.AdminClient(**options) as admin, sync.Producer(**options) as producer:
            admin.create_topics([NewTopic(TOPIC, 1, 1), NewTopic("written", 1, 1)])
            producer.send_many(TOPIC, [b"v"] * COUNT)
        yield broker.bootstrap_servers


def test_every_public_coroutine_has_a_scene():
    def waits(method: Any) -> bool:
        method = inspect.unwrap(method)
        result = getattr(method, "__annotations__", {}).get("return")
        return (
            inspect.iscoroutinefunction(method)
            or inspect.isasyncgenfunction(method)
            or get_origin(result) is AsyncIterator
        )

    assert set(SCENES) == {
        f"{kind.__name__}.{name}"
        for kind in (Producer, Consumer, AdminClient, Cluster, Partition, BrokerView)
        for name, _ in inspect.getmembers(kind, waits)
        if name.startswith("__") or not name.startswith("_")
    }


@pytest.mark.long_except(
    "Producer.send*",
    "Producer.close",
    "Producer.commit_transaction",
    "Consumer.get*",
    "Consumer.commit",
    "Consumer.close",
    "AdminClient.start",
    "AdminClient.create_topics",
    "Cluster.refresh",
    "Partition.offsets",
)
@pytest.mark.broker_process
@pytest.mark.parametrize("name", SCENES)
async def test_a_client_works_after_a_cancellation_at_any_point(address, name, monkeypatch):
    monkeypatch.setattr(tasks, "RESTART_S", 0.001)
    for moment in ("before", "after", "all", "always"):
        for point in range(MAX_POINTS):
            cut = Interruption(address, point, moment)
            async with asyncio.timeout(DEADLINE_S):
                try:
                    await SCENES[name](cut)
                    while len(asyncio.all_tasks()) > 1:  # The client leaves no task behind.
                        await asyncio.sleep(0)
                except BaseException as error:
                    error.add_note(f"cancelled at await point {point}, moment {moment!r}")
                    raise
            if not cut.has_happened:
                break
        assert point, "the call never waits"


@pytest.mark.broker_process
@pytest.mark.parametrize("call", [get_one, get_many, iterate])
async def test_ctrl_c_in_a_deserializer_skips_no_record(address, call):
    class Interrupt(BaseException):
        """Like KeyboardInterrupt, which would end the test run."""

    calls = itertools.count()

    def deserialize(value: bytes) -> bytes:
        if next(calls) == 1:
            raise Interrupt
        return value

    async with Consumer(
        TOPIC,
        bootstrap_servers=address,
        auto_offset_reset="earliest",
        value_deserializer=deserialize,
    ) as consumer:
        offsets: list[int] = []
        with contextlib.suppress(Interrupt):
            while True:
                offsets += [record.offset for record in await call(consumer)]
        async with asyncio.timeout(DEADLINE_S):
            assert offsets + await read_to_end(consumer) == list(range(COUNT))
