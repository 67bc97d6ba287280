"""A leader leaves idle partitions out of a follower's fetches, and still keeps the ISR right."""

from dataclasses import replace

import pytest

from minikafka.broker.metadata.records import BrokerState, PartitionCreated
from minikafka.broker.replica import appending
from minikafka.broker.replica.deleting import delete_records
from minikafka.broker.replica.store import PartitionIdentity
from minikafka.protocol.api.fetch import FetchRequestTopic, FetchResponse, ForgottenTopic
from minikafka.protocol.errors import ErrorCode

from ..in_process import batch_of
from .replica_world import BROKERS, MAX_LAG_MS, TOPIC_ID, WALL_MS, World


class Session:
    """The fetch session of broker 3 with the leader, broker 1."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.id = self.epoch = 0
        self.fetch(names=True)

    def fetch(self, *, names: bool = False, **fields: object) -> FetchResponse:
        """Send the next request, which `names` the partition or not, and apply the response."""
        question = self.world.ask(3)
        assert question is not None
        fields = {"session_id": self.id, "session_epoch": self.epoch, **fields}
        response = self.world.respond(question, **(fields if names else {"topics": [], **fields}))
        if not response.error_code:
            self.id, self.epoch = response.session_id, self.epoch + 1
        for topic in response.responses:
            self.world.hear(question, topic.partitions[0])
        return response

    @property
    def is_settled(self) -> bool:
        """Whether the leader does no work for the partition."""
        return not self.world.brokers[1].replicas.follower_sessions.by_follower[3].moved


@pytest.fixture
def world() -> World:
    world = World()
    world.produce(1, b"a")
    world.fetch(2, 3, rounds=3)
    return world


def write(world: World) -> None:
    """Append a record, tell the sessions, and let broker 2 confirm it."""
    world.produce(1, b"b")
    world.brokers[1].replicas._notify_followers(world.partition(1))
    world.fetch(2, rounds=2)


def isr_after_check(world: World) -> tuple[int, ...]:
    """Return the ISR that the leader wants after it has looked for slow followers."""
    world.brokers[1].replicas.shrink_isrs()
    return (world.partition(1).isr_proposal or world.partition(1)).isr


def test_a_partition_settles_when_the_follower_knows_the_last_high_watermark(world: World) -> None:
    session = Session(world)
    assert session.is_settled
    assert session.fetch().responses == []
    world.produce(1, b"b")
    world.brokers[1].replicas._notify_followers(world.partition(1))
    session.fetch()
    session.fetch(names=True)
    assert (world.values(3)[1], world.partition(3).high_watermark) == (b"b", 1)
    assert session.fetch().responses == []
    world.fetch(2, rounds=2)
    assert not session.is_settled
    session.fetch()
    assert world.partition(3).high_watermark == 2
    assert session.is_settled


@pytest.mark.parametrize("is_replaced", [False, True])
def test_a_fetching_follower_stays_in_sync_when_an_idle_partition_gets_a_record(
    world: World, is_replaced: bool
) -> None:
    session = Session(world)
    world.clock.now_ms += 2 * MAX_LAG_MS
    session.fetch()
    if is_replaced:
        session.fetch(session_epoch=0)
    write(world)
    assert isr_after_check(world) == (1, 2, 3)
    world.clock.now_ms += MAX_LAG_MS + 1
    assert isr_after_check(world) == (1, 2)


def test_a_silent_follower_leaves_the_isr_when_an_idle_partition_gets_a_record(
    world: World,
) -> None:
    Session(world)
    world.clock.now_ms += 2 * MAX_LAG_MS
    write(world)
    assert isr_after_check(world) == (1, 2)


def test_a_forgotten_partition_is_not_confirmed_by_later_fetches(world: World) -> None:
    session = Session(world)
    session.fetch(forgotten_topics_data=[ForgottenTopic(topic_id=TOPIC_ID, partitions=[0])])
    assert not world.partition(1).end_watchers
    world.clock.now_ms += 2 * MAX_LAG_MS
    session.fetch()
    write(world)
    assert isr_after_check(world) == (1, 2)
    assert session.fetch().responses == []


def test_a_follower_joins_the_isr_of_an_idle_partition_once_it_is_unfenced(world: World) -> None:
    world.stand(3, BrokerState.FENCED)
    world.settled()
    session = Session(world)
    session.fetch()
    assert world.partition(1).isr_proposal is None
    world.stand(3, BrokerState.UNFENCED)
    world.settled()
    session.fetch()
    assert isr_after_check(world) == (1, 2, 3)


def test_a_follower_learns_the_new_start_of_an_idle_partition(world: World) -> None:
    session = Session(world)
    delete_records(world.partition(1), 1)
    world.brokers[1].replicas.start_moved(world.partition(1))
    session.fetch()
    assert world.partition(3).log.log_start_offset == 1
    assert session.is_settled


def test_only_the_next_request_of_the_same_registration_continues_a_session(world: World) -> None:
    session = Session(world)
    assert session.fetch(session_epoch=7).error_code == ErrorCode.INVALID_FETCH_SESSION_EPOCH
    assert session.fetch(session_id=7).error_code == ErrorCode.FETCH_SESSION_ID_NOT_FOUND
    world.crash(3)
    world.restart(3, wiped=True)
    world.settled()
    assert session.fetch().error_code == ErrorCode.FETCH_SESSION_ID_NOT_FOUND


def test_an_earlier_registration_cannot_replace_the_session(world: World) -> None:
    late = world.ask(3)
    assert late is not None
    world.crash(3)
    world.restart(3)
    world.settled()
    session = Session(world)
    assert world.respond(late, session_epoch=0).session_id == 0
    assert session.fetch().error_code == ErrorCode.NONE


def lead_second_partition(world: World, *values: bytes) -> None:
    """Let broker 1 lead partition 1 too, with these records."""
    broker = world.brokers[1]
    broker.image.apply(
        PartitionCreated(
            topic_id=TOPIC_ID,
            index=1,
            replicas=BROKERS,
            isr=BROKERS,
            leader=1,
            leader_epoch=0,
            partition_epoch=0,
        )
    )
    partition = broker.store.open(PartitionIdentity("orders", TOPIC_ID, 1), broker.config)
    broker.replicas.add(partition)
    image = broker.image.topics["orders"].partitions[1]
    partition.lead(image, broker.image.brokers, world.clock.now_ms)
    for value in values:
        appending.append(partition, memoryview(batch_of(value)), WALL_MS, 1)
    partition.write()


@pytest.mark.parametrize(
    ("values", "max_bytes", "has_records"),
    [
        pytest.param([b"b"], 1000, {0: True, 1: True}, id="its records fit"),
        pytest.param([b"b"], 1, {0: True}, id="its records do not fit"),
        pytest.param([], 1, {0: True, 1: False}, id="it has no records"),
    ],
)
def test_a_later_partition_is_left_out_of_a_response_only_if_its_records_do_not_fit(
    values: list[bytes], max_bytes: int, has_records: dict[int, bool]
) -> None:
    world = World()
    world.produce(1, b"a")
    lead_second_partition(world, *values)
    question = world.ask(3)
    assert question is not None
    both = [question.partition, replace(question.partition, partition=1)]
    topics = [FetchRequestTopic(topic_id=TOPIC_ID, partitions=both)]
    (topic,) = world.respond(question, topics=topics, max_bytes=max_bytes).responses
    assert {each.partition_index: bool(each.records) for each in topic.partitions} == has_records
    assert not any(each.error_code for each in topic.partitions)
