"""What the table of permissions cannot show: parts of requests, lists, revocation and the log."""

import asyncio
import logging
import shlex
from contextlib import suppress
from dataclasses import replace

import pytest
import pytest_asyncio

from minikafka import Acl
from minikafka.broker.requests import limited_access
from minikafka.broker.requests.forwarding import answer_forwarded
from minikafka.protocol.api.fetch import FetchRequest
from minikafka.protocol.api.incremental_alter_configs import AlterableConfig
from minikafka.protocol.api.metadata import MetadataRequest
from minikafka.protocol.codec import encode
from minikafka.protocol.control import Forward
from minikafka.protocol.errors import ErrorCode

from ...support.parts import parts_of
from ...support.waiting import until
from .. import permission_table as table
from ..clusters import Cluster
from ..handlers.with_acls import WITH_ACLS, log_in, set_acls, with_acls
from ..in_process import (
    LONG_WAIT_MS,
    RawClient,
    batch_of,
    fetch_request,
    produce_request,
    records_of,
)
from ..permission_table import denials, values_of

ALICE = "User:alice"
TOPIC_DENIED = ErrorCode.TOPIC_AUTHORIZATION_FAILED


def may(operation: str, name: str = "orders", kind: str = "topic") -> Acl:
    return Acl(ALICE, operation, kind, name)


def request(api: str, version: int, topic: str = "orders", topic_id: bytes = bytes(16), **values):
    return table.request_of(table.Case(api, "", values), version, topic, topic_id)


@pytest_asyncio.fixture
async def node(tmp_path):
    async with with_acls(tmp_path) as node:
        node.ids = {name: await node.served.create(name) for name in ("orders", "salaries")}
        node.alice = await node.connect(ALICE)
        yield node


async def test_the_allowed_part_of_a_request_is_handled(node):
    await node.set_acls(may("write"))
    both = produce_request("salaries", batch_of())
    both.topic_data += produce_request("orders", batch_of()).topic_data
    for _ in range(2):  # The second one must not take the shortcut of a request for one topic.
        topics = (await node.alice.call(both, 9)).responses
        errors = {each.name: values_of(each, "error_code") for each in topics}
        assert errors == {"orders": [0], "salaries": [TOPIC_DENIED]}
    assert [len(await node.served.records(name)) for name in ("orders", "salaries")] == [2, 0]


async def test_a_denied_request_without_acks_closes_the_connection(node):
    node.alice.send(produce_request("orders", batch_of(), acks=0), 9)
    assert await node.alice.closed_by_peer() == b""
    assert await node.served.records("orders") == []


@pytest.mark.parametrize("version", [9, 13])
async def test_a_revocation_stops_repeated_produce_requests(node, version):
    topic_id = node.ids["orders"] if version == 13 else bytes(16)
    same = produce_request("orders", batch_of(), topic_id=topic_id)
    for acls, expected in (([may("write")], set()), ([], {TOPIC_DENIED}), ([may("all")], set())):
        await node.set_acls(*acls)
        for _ in range(3):
            assert denials(await node.alice.call(same, version)) == expected
    assert len(await node.served.records("orders")) == 6


async def test_a_repeated_request_does_not_smuggle_a_batch_into_a_transaction(node):
    await node.set_acls(may("write"))
    await node.alice.call(produce_request("orders", batch_of()), 9)
    smuggled = produce_request("orders", batch_of(producer=(7, 0, 0), transactional=True))
    assert denials(await node.alice.call(smuggled, 9)) == {
        ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
    }


async def open_session(client: RawClient) -> FetchRequest:
    """Open a fetch session for "orders"; return its next request, which names no partition."""
    first = replace(fetch_request("orders", 0, max_wait_ms=0), session_epoch=0)
    session_id = (await client.call(first, 12)).session_id
    assert session_id
    return replace(first, session_id=session_id, session_epoch=1, topics=[])


async def test_a_revocation_reaches_a_partition_that_only_the_session_names(node):
    await node.set_acls(may("read"))
    following = await open_session(node.alice)
    await node.set_acls()
    assert denials(await node.alice.call(following, 12)) == {TOPIC_DENIED}


async def test_a_revocation_reaches_a_waiting_fetch(node):
    await node.set_acls(may("read"))
    node.alice.send(fetch_request("orders", 0, max_wait_ms=LONG_WAIT_MS), 12)
    await until(lambda: node.served.partition("orders").watchers)
    await node.set_acls()
    await node.served.produce("orders", batch_of())
    (partition,) = (await node.alice.receive(FetchRequest, 12)).responses[0].partitions
    assert (partition.error_code, records_of(partition)) == (TOPIC_DENIED, [])


async def test_only_its_principal_can_use_or_close_a_fetch_session(node):
    await node.set_acls(Acl("User:*", "read", "topic", "orders"))
    following, bob = await open_session(node.alice), await node.connect("User:bob")
    assert (await bob.call(following, 12)).error_code == ErrorCode.FETCH_SESSION_ID_NOT_FOUND
    await bob.call(replace(following, session_epoch=-1), 12)
    assert (await node.alice.call(following, 12)).error_code == 0


async def test_a_node_may_do_everything(node):
    peer = await node.connect("User:peer", is_node=True)
    assert not denials(await peer.call(request("write_txn_markers", 1), 1))


async def test_lists_have_only_what_the_client_may_describe_and_log_nothing(node, caplog):
    call = node.served.call
    for key_type in (0, 1):
        await call(request("find_coordinator", 4, key_type=key_type), 4)
    for name in ("orders", "salaries"):
        alone = {"generation_id_or_member_epoch": -1, "member_id": ""}
        for group in ("orders", "salaries"):
            await succeed(call, request("offset_commit", 8, name, group_id=group, **alone), 8)
        new = {"producer_id": -1, "producer_epoch": -1, "transaction_timeout_ms": 60_000}
        found = await succeed(call, request("init_producer_id", 4, transactional_id=name, **new), 4)
        own = {"v3_and_below_transactional_id": name, "v3_and_below_producer_id": found.producer_id}
        for topic in ("orders", "salaries"):
            await succeed(call, request("add_partitions_to_txn", 3, topic, **own), 3)
    await node.set_acls(
        *(may("describe", kind=each) for each in ("topic", "group", "transactional-id"))
    )
    caplog.clear()
    for api, version, values in (
        ("metadata", 12, {"topics": None}),
        ("metadata", 0, {"topics": []}),
        ("describe_topic_partitions", 0, {"topics": [], "response_partition_limit": 100}),
        ("list_groups", 4, {}),
        ("list_transactions", 0, {}),
        ("describe_transactions", 0, {"transactional_ids": ["orders"]}),
        ("offset_fetch", 7, {"group_id": "orders", "topics": None}),
        ("offset_fetch", 9, {"group_id": "orders", "topics": None}),
    ):
        listing = request(api, version, **values)
        assert "salaries" in repr(await call(listing, version)), api
        seen = repr(await node.alice.call(listing, version))
        assert "orders" in seen, api
        assert "salaries" not in seen, api
    assert caplog.records == []
    await node.set_acls(may("describe", "kafka-cluster", "cluster"))
    assert len((await node.alice.call(request("list_groups", 4), 4)).groups) == 2


async def succeed(call, message, version):
    """Repeat a request while its coordinator is loading."""
    async with asyncio.timeout(30):
        while any(values_of(response := await call(message, version), "error_code")):
            pass
    return response


@pytest.mark.parametrize(("api", "version"), [("metadata", 12), ("delete_topics", 6)])
async def test_a_topic_id_does_not_reveal_the_name(node, api, version):
    response = await node.alice.call(request(api, version, "", node.ids["salaries"]), version)
    assert denials(response) == {TOPIC_DENIED}
    assert "salaries" not in repr(response)


async def test_a_topic_is_created_only_with_the_permission_and_shows_no_options(node):
    topics = parts_of(node.served.node).controller.image.topics
    asking = request("metadata", 12, "new", allow_auto_topic_creation=True)
    await node.set_acls(may("write", "new"))
    assert denials(await node.alice.call(asking, 12)) == {TOPIC_DENIED}
    assert "new" not in topics
    await node.set_acls(may("write", "new"), may("create", "new"), may("create", "other"))
    await node.alice.call(asking, 12)
    assert "new" in topics
    (created,) = (await node.alice.call(request("create_topics", 7, "other"), 7)).topics
    assert (created.error_code, created.configs) == (0, [])
    assert created.topic_config_error_code == TOPIC_DENIED


async def test_other_requests_run_while_many_topics_are_filtered(node):
    await node.set_acls(
        *(may("read", "t" * length)._replace(pattern_type="prefixed") for length in range(1, 50))
    )
    await node.alice.call(MetadataRequest(topics=None), 12)
    (access,) = {
        each.session.access
        for each in parts_of(node.served.node).server._connections
        if each.session.principal == ALICE
    }
    filtering = asyncio.create_task(access.visible("topic", map(str, range(10_000))))
    turns = 0
    while not filtering.done():
        turns += 1
        await asyncio.sleep(0)
    assert turns >= 10_000 // limited_access.DECISIONS_PER_TURN


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("super.users", ALICE),
        ("allow.everyone.if.no.acl.found", "true"),
        ("authorizer.class.name", ""),
    ],
)
async def test_the_options_of_the_authorizer_cannot_be_changed_by_a_request(node, name, value):
    changing = request("incremental_alter_configs", 1, name, resource_type=4, resource_name="")
    (resource,) = changing.resources
    resource.configs = [AlterableConfig(name=name, config_operation=0, value=value)]
    assert values_of(await node.served.call(changing, 1), "error_code") != [0]


@pytest.mark.parametrize("topic", ["__cluster_metadata", "__consumer_offsets"])
async def test_all_permissions_on_topics_do_not_open_the_internal_ones(node, topic):
    await node.served.call(request("find_coordinator", 4), 4)
    await node.set_acls(may("all", "*"))
    await node.alice.call(request("create_topics", 7, topic, validate_only=False), 7)
    written = await node.alice.call(produce_request(topic, batch_of()), 9)
    assert all(values_of(written, "error_code"))


async def test_a_denial_is_counted_and_logged_once_with_the_command_that_allows_it(node, caplog):
    group = "a'; $(reboot) %s"
    for _ in range(3):
        await node.alice.call(request("heartbeat", 4, group_id=group), 4)
    (line,) = (each for each in caplog.records if each.name == "minikafka.authorizer")
    assert line.levelno == logging.WARNING
    command = shlex.split(line.getMessage().partition("to allow it: ")[2])
    assert command == [
        *shlex.split("minikafka acl add --user alice --operation read --group"),
        group,
    ]
    assert parts_of(node.served.node).server.context.denials == {("read", "group"): 3}


async def test_denials_of_many_names_neither_fill_nor_forge_the_log(node, caplog):
    names = [f"{number}\nforged" for number in range(1000)]
    await node.alice.call(request("delete_groups", 2, groups_names=names), 2)
    lines = [each.getMessage() for each in caplog.records if each.name == "minikafka.authorizer"]
    assert len(lines) == limited_access.MAX_LOGGED_DENIALS + 1
    assert all(line.isprintable() for line in lines)


@pytest.mark.parametrize(
    ("principal", "is_created"), [(ALICE, True), ("User:bob", False), ("", False)]
)
async def test_the_controller_checks_a_forwarded_request(node, principal, is_created):
    await node.set_acls(
        Acl("User:*", "create", "topic", "new"),
        Acl("User:bob", "create", "topic", "new", permission="deny"),
    )
    body = b"".join(encode(request("create_topics", 7, "new", validate_only=False), 7))
    server = parts_of(node.served.node).server
    question = Forward(19, 7, "c", "127.0.0.1", body, "PLAINTEXT", principal)
    await answer_forwarded(question, server.dispatcher, server.context)
    assert ("new" in server.context.controller.image.topics) == is_created


def cluster_with_acls(directory, **options) -> Cluster:
    (directory / "secret").write_text("the secret of this cluster")
    return Cluster(directory, **WITH_ACLS | options, cluster_secret_file=str(directory / "secret"))


async def test_a_broker_forwards_the_allowed_part_with_the_principal(tmp_path):
    cluster = cluster_with_acls(tmp_path)
    await cluster.start(1, 2, 3)
    leader = await cluster.leader()
    broker = next(each for each in cluster.nodes.values() if each is not leader)
    admin, alice = [await RawClient.connect(broker.client_address) for _ in range(2)]
    arrived = []

    def note(exchange, message) -> bool:
        if exchange.route.api.handler == "create_topics":
            arrived.append((exchange.session.principal, values_of(message, "name")))
        return False

    try:
        parts_of(leader).server.dispatcher.before.insert(0, note)
        await log_in(alice, broker, ALICE)
        both = request("create_topics", 7, "orders")
        both.topics += request("create_topics", 7, "salaries").topics
        for acls, errors in (([may("create")], [0, TOPIC_DENIED]), ([], [TOPIC_DENIED] * 2)):
            await set_acls(admin, *acls)
            assert [each.error_code for each in (await alice.call(both, 7)).topics] == errors
        assert arrived == [(ALICE, ["orders"])]
    finally:
        await admin.close()
        await alice.close()
        await cluster.stop()


async def test_a_node_that_starts_serves_nothing_with_the_acls_of_its_last_run(tmp_path):
    cluster = cluster_with_acls(tmp_path, super_users="", allow_everyone_if_no_acl_found=True)
    await cluster.start(1, 2, 3)
    address = cluster.nodes[3].client_address

    async def ask_at_once():
        while True:
            with suppress(ConnectionRefusedError):
                client = await RawClient.connect(address)
                break
        try:
            return await client.call(request("metadata", 12), 12)
        finally:
            await client.close()

    try:
        await cluster.stop(3)
        await cluster.leader()
        admin = await RawClient.connect(cluster.nodes[1].client_address)
        await set_acls(admin, may("read"))  # It closes the topic to all other users.
        await admin.close()
        response, _ = await asyncio.gather(ask_at_once(), cluster.start(3))
        assert denials(response) == {TOPIC_DENIED}
    finally:
        await cluster.stop()
