"""The error of each request while its coordinator is loading, has moved or cannot write.

The errors are those of Apache Kafka 4.4. A star marks an error that differs on purpose; see
docs/protocol-differences.md.
"""

import asyncio
from collections.abc import Iterator
from functools import partial

import pytest

from minikafka.broker.coordinator import shard
from minikafka.broker.coordinator.errors import for_client
from minikafka.broker.log.files import StorageError
from minikafka.broker.replica.partition import Partition
from minikafka.broker.runtime.patience import Patience
from minikafka.protocol.api import ApiKey
from minikafka.protocol.codec import schema_of
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.records import BatchBuilder

from ...support.parts import parts_of
from ...support.waiting import until
from ..handlers.group_member import JOIN
from ..handlers.share_member import ShareMember
from ..in_process import ServedNode, last_version, serving
from ..permission_table import Case, request_of
from ..replica.unreliable_files import FULL, UnreliableFiles
from ..transaction.raw_producer import RawProducer

TABLE = """
request                          loading    moved      unreadable full       too_few    slow
join_group                       load       not_coord  not_coord  ok         ok         ok
sync_group                       rebalance* not_coord  not_coord  not_coord  not_avail  not_avail
heartbeat                        ok         not_coord  not_coord  ok         ok         ok*
leave_group                      load       not_coord  not_coord  ok*        ok*        ok*
offset_commit                    load       not_coord  not_coord  not_coord  not_avail  not_avail
offset_fetch                     load       not_coord  not_coord  ok         ok         ok*
offset_delete                    load       not_coord  not_coord  not_coord  not_avail  not_avail
delete_groups                    load       not_coord  not_coord  not_coord  not_avail  not_avail
describe_groups                  load       not_coord  not_coord  ok         ok         ok
list_groups                      load       ok         ok         ok         ok         ok
consumer_group_describe          load       not_coord  not_coord  ok         ok         ok
consumer_group_heartbeat         load       not_coord  not_coord  not_coord  not_avail  not_avail
share_group_describe             load       not_coord  not_coord  ok         ok         ok
share_group_heartbeat            load       not_coord  not_coord  not_coord  not_avail  not_avail
describe_share_group_offsets     load       not_coord  not_coord  ok         ok         ok
alter_share_group_offsets        load       not_coord  not_coord  not_coord  not_avail  not_avail
delete_share_group_offsets       load       not_coord  not_coord  not_coord  not_avail  not_avail
txn_offset_commit                load       not_coord  not_coord  not_coord  not_avail  not_avail
init_producer_id                 load       not_coord  not_coord* not_coord  not_avail  not_avail
add_partitions_to_txn            load       not_coord  not_coord* not_coord  not_avail  not_avail
add_offsets_to_txn               load       not_coord  not_coord* not_coord  not_avail  not_avail
end_txn                          load       not_coord  not_coord* not_coord  not_avail  not_avail
produce                          replicas   replicas   replicas*  replicas   replicas   replicas
describe_transactions            load       not_coord  not_coord* ok         ok         ok
list_transactions                load       ok         ok         ok         ok         ok
initialize_share_group_state     load       not_coord  not_coord  not_coord  not_avail  not_avail
read_share_group_state           load       not_coord  not_coord  not_coord  not_avail  not_avail
write_share_group_state          load       not_coord  not_coord  not_coord  not_avail  not_avail
delete_share_group_state         load       not_coord  not_coord  not_coord  not_avail  not_avail
read_share_group_state_summary   load       not_coord  not_coord  ok         ok         ok*
"""
ERRORS = {
    "ok": ErrorCode.NONE,
    "load": ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
    "not_coord": ErrorCode.NOT_COORDINATOR,
    "not_avail": ErrorCode.COORDINATOR_NOT_AVAILABLE,
    "rebalance": ErrorCode.REBALANCE_IN_PROGRESS,
    "replicas": ErrorCode.NOT_ENOUGH_REPLICAS,
}
(_, *CONDITIONS), *ROWS = (line.split() for line in TABLE.replace("*", "").strip().splitlines())
TOPIC = "orders"
OPTIONS = {
    "offsets_topic_num_partitions": 1,
    "transaction_state_log_num_partitions": 1,
    "share_coordinator_state_topic_num_partitions": 1,
    "group_initial_rebalance_delay_ms": 0,
    "flush": "os",
}


def errors_in(message) -> Iterator[ErrorCode]:
    """Yield the errors at all levels of a response."""
    for field in schema_of(type(message)).fields:
        value = getattr(message, field.name)
        if field.name.endswith("error_code") and value:
            yield ErrorCode(value)
        elif isinstance(value, list):
            for each in value:
                if not isinstance(each, int | str):
                    yield from errors_in(each)


class Subject:
    """A group or transactional id of its own for one API, which has the name of that API."""

    def __init__(self, node: ServedNode, api: str, topic_id: bytes) -> None:
        self.node, self.api, self.topic_id = node, api, topic_id
        names = ("group_id", "transactional_id", "v3_and_below_transactional_id")
        lists = ("group_ids", "groups_names", "transactional_ids")
        self.values = dict.fromkeys(names, api) | dict.fromkeys(lists, (api,))
        self.values |= {"member_id": "", "generation_id": -1, "generation_id_or_member_epoch": -1}

    async def send(self, api: str, version: int | None = None, **values):
        case = Case(api, "", self.values | values)
        build = partial(request_of, case, name=TOPIC, topic_id=self.topic_id)
        version = version or last_version(type(build(version=0)))
        return await self.node.call(build(version=version), version)

    async def succeed(self, api: str, version: int | None = None, **values):
        response = await self.send(api, version, **values)
        assert not [*errors_in(response)], response
        return response

    async def prepare(self):
        """Create the state that the request needs; return the function that sends it."""
        api, version = self.api, None
        if api in ("join_group", "sync_group", "heartbeat", "leave_group", "describe_groups"):
            await self.prepare_member()
            version = 3
        elif api == "consumer_group_describe":
            await self.succeed("consumer_group_heartbeat", **JOIN, member_id="a")
        elif api == "consumer_group_heartbeat":
            self.values |= JOIN | {"member_id": "a"}
        elif api == "alter_share_group_offsets":
            pass  # The request creates the group, so the group coordinator has to write.
        elif "share" in api:
            await self.prepare_share_group()
        elif "txn" in api or "produce" in api or "transactions" in api:
            await self.prepare_producer()
            version = 3 if api == "add_partitions_to_txn" else None
        else:
            await self.succeed("offset_commit")
        return partial(self.send, api, version)

    async def prepare_member(self) -> None:
        self.values |= {"session_timeout_ms": 600_000, "rebalance_timeout_ms": 600_000}
        if self.api == "describe_groups":
            self.values["groups"] = (self.api,)
        if self.api != "join_group":
            joined = await self.succeed("join_group", 3)
            self.values |= {"member_id": joined.member_id, "generation_id": joined.generation_id}
        if self.api not in ("join_group", "sync_group"):
            await self.succeed("sync_group", 3)

    async def prepare_share_group(self) -> None:
        await (await ShareMember(self.node, group_id=self.api).join(TOPIC)).leave()
        self.values |= {"member_id": "a", "state_epoch": 5, "state_batches": ()}
        if self.api == "write_share_group_state":
            await self.succeed("initialize_share_group_state")
            await self.succeed("read_share_group_state")
        if self.api == "describe_share_group_offsets":
            self.values["topics"] = None

    async def prepare_producer(self) -> None:
        producer = await RawProducer.of(self.node, self.api)
        assert not await producer.initialize()
        for prefix in "", "v3_and_below_":
            self.values[f"{prefix}producer_id"] = producer.producer_id
            self.values[f"{prefix}producer_epoch"] = producer.epoch
        batch = BatchBuilder(transactional=True)
        batch.append(0, None, b"value")
        self.values["records"] = batch.build(0, producer.producer_id, producer.epoch, 0)
        self.values["transaction_timeout_ms"] = 60_000
        if self.api == "end_txn":
            await producer.add(TOPIC, 0)
        elif self.api == "txn_offset_commit":
            assert not await producer.add_offsets(self.api)


def bring_about(
    condition: str, node: ServedNode, files: UnreliableFiles, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Put all three coordinators into a condition."""

    def damaged(_):
        raise StorageError("damaged")

    match condition:
        case "loading":
            monkeypatch.setattr(shard.Shard, "wait_for_high_watermark", lambda _: asyncio.Future())
        case "unreadable":
            monkeypatch.setattr(shard.CompactedShard, "load", damaged)
        case "full":
            files.append_error = FULL
        case "too_few":
            too_few = ErrorCode.NOT_ENOUGH_REPLICAS
            monkeypatch.setattr(Partition, "refuse_few", lambda *_, **__: too_few)
        case "slow":
            monkeypatch.setattr(Partition, "acks_outcome", lambda *_: None)
            monkeypatch.setattr(Patience, "limit_ms", lambda *_: 1)
    if condition in ("loading", "moved", "unreadable"):
        for topic, coordinator in parts_of(node.node).coordinators.by_topic.items():
            coordinator.start().resign_partition(0)
            if condition != "moved":
                coordinator.start().lead(node.partition(topic), 1)


@pytest.mark.parametrize("condition", CONDITIONS)
async def test_each_request_gets_the_error_of_the_table(tmp_path, monkeypatch, condition):
    files = UnreliableFiles()
    async with serving(tmp_path, files=files, **OPTIONS) as node:
        topic_id = await node.create(TOPIC)
        await Subject(node, "", topic_id).succeed("find_coordinator")
        requests = {api: await Subject(node, api, topic_id).prepare() for api, *_ in ROWS}
        context = parts_of(node.node).server.context
        await until(context.groups.is_idle)

        def is_loaded() -> bool:
            found = context.groups.groups(), context.transactions.transactions()
            return ERRORS["load"] not in found and not context.share_states.is_loading()

        found = {}
        with monkeypatch.context() as patch:
            bring_about(condition, node, files, patch)
            for api, send in requests.items():
                if condition != "loading":  # Some failed writes make a coordinator load again.
                    context.groups.find(api)
                    await until(is_loaded)
                found[api] = {*errors_in(await send())} or {ErrorCode.NONE}
        files.append_error = None
    column = CONDITIONS.index(condition)
    assert found == {api: {ERRORS[cells[column]]} for api, *cells in ROWS}


async def test_the_start_offsets_of_named_partitions_need_only_the_share_coordinator(tmp_path):
    async with serving(tmp_path, **OPTIONS) as node:
        subject = Subject(node, "workers", await node.create(TOPIC))
        await subject.prepare_share_group()
        parts_of(node.node).server.context.groups.resign_partition(0)
        await subject.succeed("describe_share_group_offsets")


@pytest.mark.parametrize(
    ("api", "version", "error", "expected"),
    [
        ("TXN_OFFSET_COMMIT", 2, "NETWORK_EXCEPTION", "COORDINATOR_LOAD_IN_PROGRESS"),
        ("TXN_OFFSET_COMMIT", 1, "NETWORK_EXCEPTION", "COORDINATOR_NOT_AVAILABLE"),
        ("TXN_OFFSET_COMMIT", 1, "COORDINATOR_LOAD_IN_PROGRESS", "COORDINATOR_NOT_AVAILABLE"),
        ("PRODUCE", 12, "NETWORK_EXCEPTION", "NOT_ENOUGH_REPLICAS"),
    ],
)
def test_a_client_gets_an_error_that_it_knows(api, version, error, expected):
    assert for_client(ErrorCode[error], ApiKey[api], version) is ErrorCode[expected]
