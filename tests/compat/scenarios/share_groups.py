"""Scenarios for share groups (KIP-932)."""

from collections.abc import Iterable
from itertools import count

from minikafka import ErrorCode, TopicPartition, sync

from ...support.waiting import DEADLINE_MS, block_until
from .members import Deliveries, ShareConsumer
from .scene import Scene

STATE_TOPIC = "__share_group_state"
SHORTEST_LOCK_MS = 1000


def three_members_work_on_one_partition(scene: Scene) -> None:
    scene.create()
    scene.write(*([value] for value in range(9)))
    members = [scene.share_consumer(max_poll_records=1) for _ in range(3)]
    taken = [value for each in members for value in each.take()]
    for member, value in reversed(list(zip(members, taken, strict=True))):
        assert member.settle([value]) == []
        member.close()
    rest = [value for value, _ in _drain(scene, scene.bystander())]
    assert sorted(taken + rest) == list(range(9))


def a_new_group_starts_at_the_latest_offset(scene: Scene) -> None:
    scene.create(share_auto_offset_reset="latest")
    scene.write([0])
    assert min(_write_until_taken(scene, 1, scene.share_consumer())) >= 1


def polls_and_commits_accept_implicitly(scene: Scene) -> None:
    scene.create()
    scene.write(range(3))
    member = scene.share_consumer(share_acknowledgement_mode="implicit")
    assert member.take() == {0: 1, 1: 1, 2: 1}
    block_until(lambda: member.poll() == {} and _lag(scene) == 0)
    scene.write([3])
    assert member.take() == {3: 1}
    assert (member.commit(), _lag(scene)) == ([], 0)


def only_released_records_come_back(scene: Scene) -> None:
    scene.create()
    scene.write(range(6))
    member = scene.share_consumer()
    for value in member.take():
        member.acknowledge(value, ("accept", "release", "reject")[value % 3])
    assert member.commit() == []
    assert _drain(scene, member) == [(1, 2), (4, 2)]


def a_record_is_released_until_the_limit(scene: Scene) -> None:
    scene.create(share_delivery_count_limit=3)
    scene.write([0])
    assert _drain(scene, scene.share_consumer(), "release") == [(0, 1), (0, 2), (0, 3)]


def an_expired_lock_gives_the_record_to_another_member(scene: Scene) -> None:
    scene.create(share_record_lock_duration_ms=SHORTEST_LOCK_MS, share_delivery_count_limit=10)
    scene.write([0])
    slow = scene.share_consumer()
    delivery_count = slow.take()[0]
    assert scene.share_consumer().take()[0] > delivery_count
    assert slow.settle([0]) == [ErrorCode.INVALID_RECORD_STATE]


def a_renewed_lock_outlasts_a_later_one(scene: Scene) -> None:
    scene.create(share_record_lock_duration_ms=5 * SHORTEST_LOCK_MS)
    scene.create_topic(other := f"{scene.name}-other")
    scene.write([0])
    scene.write([1], topic=other)
    member, bystander = scene.share_consumer(), scene.bystander(other)
    assert member.take() == {0: 1}
    while bystander.poll().get(1, 0) < 2:
        assert member.settle([0], "renew") == []
    assert member.settle([0]) == []


def batch_optimized_acquires_whole_batches(scene: Scene) -> None:
    scene.create()
    scene.write(range(10))
    member = scene.share_consumer(max_poll_records=3, share_acquire_mode="batch_optimized")
    assert 0 in member.take()
    assert min(_write_until_taken(scene, 10, scene.bystander())) >= 10


def record_limit_divides_a_batch(scene: Scene) -> None:
    scene.create()
    scene.write(range(10))
    member = scene.share_consumer(max_poll_records=3, share_acquire_mode="record_limit")
    assert member.take() == {0: 1, 1: 1, 2: 1}
    assert scene.bystander().take()[9] == 1


def closing_acknowledges_and_releases_the_rest(scene: Scene) -> None:
    scene.create()
    scene.write(range(3))
    member = scene.share_consumer()
    member.take()
    member.acknowledge(1, "accept")
    member.close()
    assert _drain(scene, scene.share_consumer()) == [(0, 2), (2, 2)]


def read_committed_skips_aborted_records_and_waits_for_open_ones(scene: Scene) -> None:
    scene.create(share_isolation_level="read_committed")
    member = scene.share_consumer()
    with scene.producer(transactional_id=scene.name) as producer:
        for value, end in enumerate((producer.abort_transaction, producer.commit_transaction) * 2):
            producer.begin_transaction()
            producer.send_and_wait(scene.name, value)
            assert member.poll() == {}
            end()
            if value % 2:
                assert member.take() == {value: 1}
                assert member.settle([value]) == []


def a_record_of_a_compressed_batch_comes_back_alone(scene: Scene) -> None:
    scene.create()
    member = scene.share_consumer()
    for index, codec in enumerate(("gzip", "snappy", "lz4", "zstd")):
        values = range(100 * index, 100 * index + 100)
        with scene.producer(compression_type=codec) as producer:
            producer.send_many(scene.name, values)
        assert list(member.take().items()) == _first(values)
        member.acknowledge(values[50], "release")
        assert member.settle(set(values) - {values[50]}) == []
        assert member.take() == {values[50]: 2}
        assert member.settle([values[50]]) == []


def the_broker_writes_dead_letters(scene: Scene) -> None:
    topic = f"dlq.{scene.name}"
    scene.create_topic(topic, errors_deadletterqueue_group_enable="true")
    scene.create(
        share_delivery_count_limit=2,
        errors_deadletterqueue_topic_name=topic,
        errors_deadletterqueue_copy_record_enable="true",
    )
    scene.write(range(3))
    member = scene.share_consumer()
    for value in member.take():
        member.acknowledge(value, ("accept", "reject", "release")[value])
    assert member.commit() == []
    assert _drain(scene, member, "release") == [(2, 2)]
    options = {"bootstrap_servers": scene.servers, "auto_offset_reset": "earliest"}
    with sync.Consumer(topic, **options) as reader:
        letters = {each.value: dict(each.headers) for each in map(reader.getone, [DEADLINE_MS] * 2)}
    for number in (b"1", b"2"):
        assert letters[number].pop("__dlq.errors.message")
        assert letters[number] == {
            "__dlq.errors.topic": scene.name.encode(),
            "__dlq.errors.partition": b"0",
            "__dlq.errors.offset": number,
            "__dlq.errors.group": scene.name.encode(),
            "__dlq.errors.delivery.count": number,
        }


def a_slow_record_fills_the_window(scene: Scene) -> None:
    scene.create(share_partition_max_record_locks=100)
    scene.write([0])
    slow = scene.bystander()
    assert slow.take() == {0: 1}
    scene.write(range(1, 50), range(50, 100), range(100, 110))
    fast = scene.share_consumer()
    assert _drain(scene, fast, lag=11) == _first(range(1, 100))
    assert slow.settle([0], "release") == []
    assert fast.take() == {0: 2}
    assert fast.settle([0]) == []
    assert _drain(scene, fast) == _first(range(100, 110))


def acknowledgements_survive_a_kill_of_the_leader(scene: Scene) -> None:
    scene.create()
    _acknowledge_between_kills(scene, [])


def acknowledgements_survive_a_kill_of_the_coordinators(scene: Scene) -> None:
    scene.create_topic(other := f"{scene.name}-other")
    scene.admin.alter_share_group_offsets(other, {TopicPartition(other, 0): 0})  # for STATE_TOPIC
    coordinator = scene.leader(STATE_TOPIC)
    brokers = [each.id for each in scene.admin.describe_cluster().brokers]
    scene.create(replicas=sorted(brokers, key=lambda each: each == coordinator))
    _acknowledge_between_kills(scene, [STATE_TOPIC, "__consumer_offsets"])


def _acknowledge_between_kills(scene: Scene, internal_topics: list[str]) -> None:
    """Kill the leaders of these topics, then that of the partition, which must read its state."""

    def note(taken: Iterable[int]) -> None:
        assert confirmed.isdisjoint(taken)
        missing.difference_update(taken)

    def accept_until_confirmed() -> None:
        while True:
            missing.update(batch := [next(values), next(values)])
            scene.write(batch)
            note(taken := worker.take())
            if not worker.settle(taken):
                return confirmed.update(taken)

    scene.write([0])
    assert scene.bystander().take() == {0: 1}  # The start offset stays at this record.
    worker, values, missing, confirmed = scene.share_consumer(), count(1), {0}, set[int]()
    accept_until_confirmed()
    for topic in internal_topics:
        with scene.killed(scene.leader(topic)):
            accept_until_confirmed()
    with scene.killed(scene.leader(scene.name)):
        note(dict(_drain(scene, worker)))
    assert missing == set()


def _write_until_taken(scene: Scene, first_value: int, member: ShareConsumer) -> Deliveries:
    values, taken = count(first_value), Deliveries()
    block_until(lambda: scene.write([next(values)]) or taken.update(member.poll()) or taken)
    return taken


def _drain(
    scene: Scene, member: ShareConsumer, kind: str = "accept", lag: int = 0
) -> list[tuple[int, int]]:
    """Acknowledge records until the group has this lag; return their values and delivery counts."""
    deliveries: list[tuple[int, int]] = []

    def is_done() -> bool:
        while taken := member.poll():
            deliveries.extend(taken.items())
            member.settle(taken, kind)
        return _lag(scene) == lag

    block_until(is_done, lambda: deliveries)
    return deliveries


def _lag(scene: Scene) -> int | None:
    lags = [each.lag for each in scene.admin.list_share_group_offsets(scene.name).values()]
    return max((each for each in lags if each is not None), default=None)


def _first(values: range) -> list[tuple[int, int]]:
    """Return the first deliveries of these records."""
    return [(value, 1) for value in values]
