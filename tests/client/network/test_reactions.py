"""Tests of the client's reaction to each error code, API by API, with scripted brokers.

The broker returns the error in its first response, and none afterwards. The requests that follow
show the reaction of the client.
"""

import dataclasses
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Any

import pytest

from minikafka import AdminClient, Consumer, KafkaError, NewTopic, Producer, TopicPartition
from minikafka.client.network import reactions
from minikafka.protocol.api import api_name
from minikafka.protocol.api.create_topics import (
    CreateTopicsRequest,
    CreateTopicsResponse,
    CreateTopicsResponseTopic,
)
from minikafka.protocol.api.delete_groups import DeleteGroupsResponse, DeleteGroupsResponseResult
from minikafka.protocol.errors import ErrorCode

from ...support.waiting import DEADLINE_MS, until
from ...transport.scripted_broker import (
    FETCH,
    INIT_PRODUCER_ID,
    LIST_OFFSETS,
    METADATA,
    PRODUCE,
    ScriptedBroker,
)
from ..cluster import Cluster, produce_with
from ..coordination import FIND_COORDINATOR
from ..scripted_group import (
    HEARTBEAT,
    JOIN_GROUP,
    LEAVE_GROUP,
    OFFSET_COMMIT,
    OFFSET_FETCH,
    SYNC_GROUP,
    ScriptedGroup,
    member_at,
)

CREATE_TOPICS, DELETE_GROUPS = 19, 42
T0 = TopicPartition("t", 0)

RETRIES, REFRESHES, FINDS, REJOINS, RESETS, RAISES, GOES_ON = (
    "retries",
    "refreshes the metadata and retries",
    "finds the coordinator and retries",
    "joins the group again",
    "resets the position",
    "raises",
    "goes on",
)

TABLE: list[tuple[int, str, str]] = [
    (PRODUCE, "NOT_LEADER_OR_FOLLOWER", REFRESHES),
    (PRODUCE, "UNKNOWN_TOPIC_OR_PARTITION", REFRESHES),
    (PRODUCE, "KAFKA_STORAGE_ERROR", REFRESHES),
    (PRODUCE, "NOT_ENOUGH_REPLICAS", RETRIES),
    (PRODUCE, "NOT_ENOUGH_REPLICAS_AFTER_APPEND", RETRIES),
    (PRODUCE, "REQUEST_TIMED_OUT", RETRIES),
    (PRODUCE, "CORRUPT_MESSAGE", RETRIES),
    (PRODUCE, "OUT_OF_ORDER_SEQUENCE_NUMBER", REFRESHES),
    (PRODUCE, "UNKNOWN_PRODUCER_ID", REFRESHES),
    (PRODUCE, "DUPLICATE_SEQUENCE_NUMBER", GOES_ON),
    (PRODUCE, "MESSAGE_TOO_LARGE", RAISES),
    (PRODUCE, "INVALID_RECORD", RAISES),
    (PRODUCE, "INVALID_TIMESTAMP", RAISES),
    (PRODUCE, "TOPIC_AUTHORIZATION_FAILED", RAISES),
    (PRODUCE, "UNKNOWN_SERVER_ERROR", RAISES),
    (INIT_PRODUCER_ID, "COORDINATOR_LOAD_IN_PROGRESS", RETRIES),
    (INIT_PRODUCER_ID, "UNKNOWN_SERVER_ERROR", RAISES),
    (METADATA, "LEADER_NOT_AVAILABLE", RETRIES),
    (METADATA, "UNKNOWN_TOPIC_OR_PARTITION", RETRIES),
    (METADATA, "UNKNOWN_SERVER_ERROR", RETRIES),
    (METADATA, "INVALID_TOPIC_EXCEPTION", RAISES),
    (METADATA, "TOPIC_AUTHORIZATION_FAILED", RAISES),
    (FETCH, "NOT_LEADER_OR_FOLLOWER", REFRESHES),
    (FETCH, "REPLICA_NOT_AVAILABLE", REFRESHES),
    (FETCH, "KAFKA_STORAGE_ERROR", REFRESHES),
    (FETCH, "FENCED_LEADER_EPOCH", REFRESHES),
    (FETCH, "OFFSET_NOT_AVAILABLE", REFRESHES),
    (FETCH, "UNKNOWN_TOPIC_OR_PARTITION", REFRESHES),
    (FETCH, "UNKNOWN_TOPIC_ID", REFRESHES),
    (FETCH, "INCONSISTENT_TOPIC_ID", REFRESHES),
    (FETCH, "UNKNOWN_LEADER_EPOCH", RETRIES),
    (FETCH, "UNKNOWN_SERVER_ERROR", RETRIES),
    (FETCH, "OFFSET_OUT_OF_RANGE", RESETS),
    (FETCH, "CORRUPT_MESSAGE", RAISES),
    (FETCH, "TOPIC_AUTHORIZATION_FAILED", RAISES),
    (LIST_OFFSETS, "NOT_LEADER_OR_FOLLOWER", REFRESHES),
    (LIST_OFFSETS, "OFFSET_NOT_AVAILABLE", REFRESHES),
    (LIST_OFFSETS, "UNKNOWN_TOPIC_OR_PARTITION", REFRESHES),
    (LIST_OFFSETS, "UNKNOWN_SERVER_ERROR", REFRESHES),
    (LIST_OFFSETS, "TOPIC_AUTHORIZATION_FAILED", RAISES),
    (FIND_COORDINATOR, "COORDINATOR_NOT_AVAILABLE", RETRIES),
    (FIND_COORDINATOR, "COORDINATOR_LOAD_IN_PROGRESS", RETRIES),
    (FIND_COORDINATOR, "GROUP_AUTHORIZATION_FAILED", RAISES),
    (FIND_COORDINATOR, "INVALID_GROUP_ID", RAISES),
    (FIND_COORDINATOR, "UNKNOWN_SERVER_ERROR", RAISES),
    (JOIN_GROUP, "COORDINATOR_LOAD_IN_PROGRESS", REJOINS),
    (JOIN_GROUP, "NOT_COORDINATOR", FINDS),
    (JOIN_GROUP, "COORDINATOR_NOT_AVAILABLE", FINDS),
    (JOIN_GROUP, "UNKNOWN_MEMBER_ID", REJOINS),
    (JOIN_GROUP, "REBALANCE_IN_PROGRESS", REJOINS),
    (JOIN_GROUP, "UNKNOWN_SERVER_ERROR", REJOINS),
    (JOIN_GROUP, "INCONSISTENT_GROUP_PROTOCOL", RAISES),
    (JOIN_GROUP, "INVALID_SESSION_TIMEOUT", RAISES),
    (JOIN_GROUP, "GROUP_MAX_SIZE_REACHED", RAISES),
    (JOIN_GROUP, "FENCED_INSTANCE_ID", RAISES),
    (JOIN_GROUP, "GROUP_AUTHORIZATION_FAILED", RAISES),
    (SYNC_GROUP, "REBALANCE_IN_PROGRESS", REJOINS),
    (SYNC_GROUP, "UNKNOWN_MEMBER_ID", REJOINS),
    (SYNC_GROUP, "ILLEGAL_GENERATION", REJOINS),
    (SYNC_GROUP, "NOT_COORDINATOR", FINDS),
    (SYNC_GROUP, "UNKNOWN_SERVER_ERROR", REJOINS),
    (SYNC_GROUP, "FENCED_INSTANCE_ID", RAISES),
    (HEARTBEAT, "NOT_COORDINATOR", FINDS),
    (HEARTBEAT, "COORDINATOR_NOT_AVAILABLE", FINDS),
    (HEARTBEAT, "REBALANCE_IN_PROGRESS", REJOINS),
    (HEARTBEAT, "UNKNOWN_MEMBER_ID", REJOINS),
    (HEARTBEAT, "ILLEGAL_GENERATION", REJOINS),
    (HEARTBEAT, "UNKNOWN_SERVER_ERROR", RETRIES),
    (HEARTBEAT, "COORDINATOR_LOAD_IN_PROGRESS", RETRIES),
    (HEARTBEAT, "FENCED_INSTANCE_ID", RAISES),
    (HEARTBEAT, "GROUP_AUTHORIZATION_FAILED", RAISES),
    (LEAVE_GROUP, "UNKNOWN_MEMBER_ID", GOES_ON),
    (LEAVE_GROUP, "NOT_COORDINATOR", GOES_ON),
    (LEAVE_GROUP, "UNKNOWN_SERVER_ERROR", GOES_ON),
    (OFFSET_COMMIT, "COORDINATOR_LOAD_IN_PROGRESS", RETRIES),
    (OFFSET_COMMIT, "UNKNOWN_TOPIC_OR_PARTITION", RETRIES),
    (OFFSET_COMMIT, "NOT_COORDINATOR", FINDS),
    (OFFSET_COMMIT, "COORDINATOR_NOT_AVAILABLE", FINDS),
    (OFFSET_COMMIT, "REQUEST_TIMED_OUT", FINDS),
    (OFFSET_COMMIT, "OFFSET_METADATA_TOO_LARGE", RAISES),
    (OFFSET_COMMIT, "INVALID_COMMIT_OFFSET_SIZE", RAISES),
    (OFFSET_COMMIT, "GROUP_AUTHORIZATION_FAILED", RAISES),
    (OFFSET_COMMIT, "UNKNOWN_SERVER_ERROR", RAISES),
    (OFFSET_FETCH, "COORDINATOR_LOAD_IN_PROGRESS", RETRIES),
    (OFFSET_FETCH, "UNSTABLE_OFFSET_COMMIT", RETRIES),
    (OFFSET_FETCH, "NOT_COORDINATOR", FINDS),
    (OFFSET_FETCH, "GROUP_AUTHORIZATION_FAILED", RAISES),
    (OFFSET_FETCH, "UNKNOWN_TOPIC_OR_PARTITION", RAISES),
    (OFFSET_FETCH, "UNKNOWN_SERVER_ERROR", RAISES),
    (CREATE_TOPICS, "NOT_CONTROLLER", REFRESHES),
    (CREATE_TOPICS, "REQUEST_TIMED_OUT", RAISES),
    (CREATE_TOPICS, "TOPIC_ALREADY_EXISTS", RAISES),
    (DELETE_GROUPS, "COORDINATOR_LOAD_IN_PROGRESS", RETRIES),
    (DELETE_GROUPS, "NOT_COORDINATOR", FINDS),
    (DELETE_GROUPS, "NON_EMPTY_GROUP", RAISES),
    (DELETE_GROUPS, "UNKNOWN_SERVER_ERROR", RAISES),
]


@asynccontextmanager
async def producer_at(broker: ScriptedBroker) -> AsyncIterator[Producer]:
    """Return a producer without linger."""
    options = {"linger_ms": 0, "retry_backoff_ms": 1, "max_block_ms": DEADLINE_MS}
    producer = await Producer(bootstrap_servers=broker.bootstrap_servers, **options).start()
    try:
        yield producer
    finally:
        await producer._stop()


async def send(broker: ScriptedBroker) -> None:
    """Write a record."""
    async with producer_at(broker) as producer:
        await producer.send_and_wait("t", b"1")


async def read(broker: ScriptedBroker) -> None:
    """Read a record without a group."""
    async with member_at(broker, group_id=None) as consumer:
        await consumer.getone(timeout_ms=DEADLINE_MS)


async def read_in_group(broker: ScriptedBroker) -> None:
    """Read a record as a group member, and stay until the response to the second heartbeat."""
    async with member_at(broker) as consumer:
        await consumer.getone(timeout_ms=DEADLINE_MS)
        while len(broker.requests_of(HEARTBEAT)) < 2:
            await consumer.getmany(timeout_ms=5)


async def request_end(broker: ScriptedBroker) -> None:
    """Request the end offset of a partition."""
    async with nonmember_at(broker) as consumer:
        await consumer.end_offsets([T0])


async def commit(broker: ScriptedBroker) -> None:
    """Commit an offset for a group without members."""
    async with nonmember_at(broker) as consumer:
        await consumer.commit({T0: 5})


async def request_committed(broker: ScriptedBroker) -> None:
    """Request a committed offset."""
    async with nonmember_at(broker) as consumer:
        await consumer.committed(T0)


def nonmember_at(broker: ScriptedBroker) -> Consumer:
    """Return a consumer with the group's id that does not join the group."""
    return Consumer(bootstrap_servers=broker.bootstrap_servers, group_id="g", retry_backoff_ms=1)


async def create_topic(broker: ScriptedBroker) -> None:
    """Create a topic."""
    async with AdminClient(bootstrap_servers=broker.bootstrap_servers, retry_backoff_ms=1) as admin:
        await admin.create_topics([NewTopic("new")])


async def delete_group(broker: ScriptedBroker) -> None:
    """Delete a group."""
    async with AdminClient(bootstrap_servers=broker.bootstrap_servers, retry_backoff_ms=1) as admin:
        await admin.delete_groups(["g"])


CALLS: dict[int, Callable[[ScriptedBroker], Awaitable[None]]] = {
    PRODUCE: send,
    INIT_PRODUCER_ID: send,
    METADATA: send,
    FETCH: read,
    LIST_OFFSETS: request_end,
    FIND_COORDINATOR: commit,
    JOIN_GROUP: read_in_group,
    SYNC_GROUP: read_in_group,
    HEARTBEAT: read_in_group,
    LEAVE_GROUP: read_in_group,
    OFFSET_COMMIT: commit,
    OFFSET_FETCH: request_committed,
    CREATE_TOPICS: create_topic,
    DELETE_GROUPS: delete_group,
}


def set_error(message: Any, code: ErrorCode) -> bool:
    """Set the code in the innermost structures that have one; return whether there are any."""
    inner = [
        each
        for field in dataclasses.fields(message)
        if isinstance(values := getattr(message, field.name), list)
        for each in values
        if dataclasses.is_dataclass(each)
    ]
    was_set = [set_error(each, code) for each in inner]
    if any(was_set) or not hasattr(message, "error_code"):
        return any(was_set)
    message.error_code = int(code)
    return True


class FaultyBroker(ScriptedBroker):
    """A scripted broker with topic `t` and group `g` that returns one error for one API."""

    def __init__(self, key: int, code: ErrorCode) -> None:
        super().__init__({PRODUCE: produce_with()})
        Cluster(self)
        ScriptedGroup(self)
        self.handlers[CREATE_TOPICS] = topics_created
        self.handlers[DELETE_GROUPS] = lambda _: DeleteGroupsResponse(
            results=[DeleteGroupsResponseResult(group_id="g", error_code=0)]
        )
        self.seen_before: int | None = None
        """The number of requests before the error."""
        healthy = self.handlers[key]

        async def handle(request: Any) -> Any:
            response = healthy(request)
            if hasattr(response, "__await__"):
                response = await response
            is_about_topic = key != METADATA or request.topics
            if self.seen_before is None and is_about_topic:
                self.seen_before = len(self.requests)
                for topic in response.topics if key == METADATA else ():
                    topic.partitions = []  # an error of the topic
                set_error(response, code)
            return response

        self.handlers[key] = handle

    def followed(self, key: int) -> bool:
        """Whether a request of this API has come since the error was given."""
        return any(each[0] == key for each in self.requests[self.seen_before :])


def topics_created(request: CreateTopicsRequest) -> CreateTopicsResponse:
    """All of them."""
    topics = [CreateTopicsResponseTopic(name=each.name, error_code=0) for each in request.topics]
    return CreateTopicsResponse(topics=topics)


def reaction_of(broker: ScriptedBroker, key: int) -> str:
    """Return the client's reaction to the error, from the requests that followed."""
    assert isinstance(broker, FaultyBroker)
    if key != FIND_COORDINATOR and broker.followed(FIND_COORDINATOR):
        return FINDS
    if broker.followed(JOIN_GROUP):
        return REJOINS
    if key == FETCH and broker.followed(LIST_OFFSETS):
        return RESETS
    # A producer requests its id first, and then the metadata of its topic.
    if key not in (METADATA, INIT_PRODUCER_ID) and broker.followed(METADATA):
        return REFRESHES
    return RETRIES if broker.followed(key) else GOES_ON


@pytest.mark.parametrize(
    ("key", "name", "reaction"), TABLE, ids=[f"{api_name(key)}-{name}" for key, name, _ in TABLE]
)
async def test_each_error_has_its_reaction(key, name, reaction):
    code = ErrorCode[name]
    async with FaultyBroker(key, code) as broker:
        if reaction is RAISES:
            with pytest.raises(KafkaError) as caught:
                await CALLS[key](broker)
            assert caught.value.code is code
            return
        await CALLS[key](broker)
        if reaction is REFRESHES:
            await until(lambda: broker.followed(METADATA))
        assert reaction_of(broker, key) == reaction


def test_an_unknown_code_counts_as_unknown_server_error():
    assert reactions.FETCH[9999] is reactions.Reaction.RETRY
    assert reactions.PRODUCE[9999] is reactions.Reaction.RAISE
