"""The clock, resets, snapshots and faults with consumer groups (KIP-848) and share groups."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import closing
from uuid import uuid4

import confluent_kafka
import pytest

from minikafka import ConfigResource, ErrorCode
from minikafka.protocol.api.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
)
from minikafka.sync import AdminClient, Consumer, ShareConsumer
from minikafka.testing import Broker, Cluster
from minikafka.testing.faults import Stage

from ..broker.in_process import RawClient
from ..compat.share_worker import KINDS, POLL_MS, start_member
from ..support.waiting import block_until

pytestmark = pytest.mark.slow

JOBS = "jobs"
"""The name of the topic and of the group."""
QUICK = [
    f"-cgroup.{kind}.{limit}heartbeat.interval.ms=50"
    for kind in ("consumer", "share")
    for limit in ("", "min.")
]
DEAD_LETTERS = "errors.deadletterqueue.topic.name"
with_each_client = pytest.mark.parametrize("client", KINDS)
on_one_and_three = pytest.mark.parametrize("kafka", ["broker", "cluster"], indirect=True)


@pytest.fixture(scope="module")
def broker() -> Iterator[Broker]:
    with Broker(*QUICK) as broker:
        yield broker


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(*QUICK) as cluster:
        yield cluster


@pytest.fixture
def kafka(request: pytest.FixtureRequest) -> Broker | Cluster:
    kafka = request.getfixturevalue(getattr(request, "param", "broker"))
    kafka.recover()
    kafka.reset()
    kafka.create_topic(JOBS, 1)
    return kafka


def admin_of(kafka: Broker | Cluster) -> AdminClient:
    return AdminClient(bootstrap_servers=kafka.bootstrap_servers)


def configure(kafka: Broker | Cluster, configs: Mapping[str, str] = {}) -> None:
    with admin_of(kafka) as admin:
        options = {"share.auto.offset.reset": "earliest", **configs}
        admin.alter_configs({ConfigResource.group(JOBS): options})
    kafka.create_topic(str(uuid4()), 1)  # Then all nodes know the configs too.


def member_ids(kafka: Broker | Cluster) -> set[str]:
    with admin_of(kafka) as admin:
        return {each.member_id for each in admin.describe_groups([JOBS])[JOBS].members}


class Taker:
    """A member of the share group."""

    def __init__(self, client: str, kafka: Broker | Cluster) -> None:
        self._member = start_member(client, kafka.bootstrap_servers, JOBS)
        self._held: list = []
        self.close = self._member.close

    def take(self) -> list[tuple[int, int]]:
        """Wait for records, and return their offsets and delivery counts."""
        block_until(lambda: self._held.extend(self._member.poll(POLL_MS)) or self._held)
        return [(each.offset, each.delivery_count) for each in self._held]

    def finish(self, accepts: bool = True) -> dict[int, int]:
        """Acknowledge the records, and return the error code of each partition."""
        while self._held:
            self._member.acknowledge(self._held.pop(0), "accept" if accepts else "release")
        return self._member.commit()


class Reader:
    """A member of the consumer group, which commits after each poll."""

    def __init__(self, client: str, kafka: Broker | Cluster) -> None:
        self.values: list[bytes] = []
        self._is_ours = client == "minikafka"
        settings = {"group.id": JOBS, "group.protocol": "consumer", "enable.auto.commit": "false"}
        settings |= {"auto.offset.reset": "earliest"}
        if self._is_ours:
            self.consumer = Consumer.from_config(kafka.client_config | settings).start()
        else:
            settings["fetch.wait.max.ms"] = "20"
            self.consumer = confluent_kafka.Consumer(kafka.client_config | settings)
        self.consumer.subscribe([JOBS])
        self.close = self.consumer.close

    def poll(self, *, commits: bool = True) -> None:
        if self._is_ours:
            values = [each.value for batch in self.consumer.getmany(10).values() for each in batch]
        else:
            values = [each.value() for each in self.consumer.consume(10, 0.01) if not each.error()]
        self.values += values
        if values and commits:
            self.consumer.commit(**{} if self._is_ours else {"asynchronous": False})

    def read(self, until: Callable[[], object], *, commits: bool = True) -> list[bytes]:
        block_until(lambda: self.poll(commits=commits) or until(), lambda: self.values)
        return self.values


@with_each_client
def test_an_advance_keeps_a_running_member_of_a_consumer_group(kafka, client):
    kafka.produce(JOBS, b"1")
    with closing(Reader(client, kafka)) as reader:
        reader.read(lambda: reader.values)
        before = member_ids(kafka)
        kafka.clock.advance(days=1)
        assert member_ids(kafka) == before != set()
        kafka.produce(JOBS, b"2")
        assert reader.read(lambda: b"2" in reader.values) == [b"1", b"2"]


async def test_an_advance_ends_the_timeouts_of_a_member_only_without_its_connection(kafka):
    async def heartbeat(member_id: str, **fields) -> ConsumerGroupHeartbeatResponse:
        request = ConsumerGroupHeartbeatRequest(group_id=JOBS, member_id=member_id, **fields)
        return await connections[member_id].call(request)

    with admin_of(kafka) as admin:
        admin.alter_group_offsets(JOBS, {(JOBS, 0): 0})  # The group outlasts its members.
    join = {"rebalance_timeout_ms": 60_000, "subscribed_topic_names": [JOBS]}
    connections = {name: await RawClient.connect(("127.0.0.1", kafka.port)) for name in "ab"}
    joined = [await heartbeat(name, member_epoch=0, topic_partitions=[], **join) for name in "ab"]
    kafka.faults.rebalance(JOBS)
    revoking = await heartbeat("a", member_epoch=joined[0].member_epoch)
    assert revoking.assignment.topic_partitions == []
    for name, remaining in (("b", {"a"}), ("a", set())):
        await connections[name].close()
        assert name in member_ids(kafka)
        kafka.clock.advance(minutes=2)
        assert member_ids(kafka) == remaining


@with_each_client
def test_an_advance_expires_a_lock_once_and_keeps_the_members(kafka, client):
    configure(kafka)
    kafka.produce(JOBS, b"slow")
    with closing(Taker(client, kafka)) as slow:
        assert slow.take() == [(0, 1)]
        with closing(Taker("confluent", kafka)) as waiting:
            block_until(lambda: not waiting._member.poll(POLL_MS) and len(member_ids(kafka)) == 2)
            kafka.clock.advance(hours=1)
            assert len(member_ids(kafka)) == 2
            assert slow.finish() == {0: ErrorCode.INVALID_RECORD_STATE}
            assert waiting.take() == [(0, 2)]
            kafka.clock.advance(seconds=1)
            assert waiting.finish() == {}


@pytest.mark.long_except("broker")
@on_one_and_three
def test_an_advance_waits_for_dead_letters_unless_they_cannot_be_written(kafka):
    configure(kafka)
    kafka.create_topic("dlq.jobs", configs={"errors.deadletterqueue.group.enable": "true"})
    with closing(Taker("minikafka", kafka)) as taker:
        for offset, topic in enumerate(["dlq.jobs", "dlq.missing"]):
            configure(kafka, {"share.delivery.count.limit": "2", DEAD_LETTERS: topic})
            kafka.produce(JOBS, b"slow")
            for count in (1, 2):
                assert taker.take() == [(offset, count)]
                kafka.clock.advance(minutes=1)
                assert count == 1 or len(kafka.records("dlq.jobs")) == 1
                assert taker.finish() == {0: ErrorCode.INVALID_RECORD_STATE} or count == 2


@pytest.mark.long_except("minikafka-cluster", "confluent-broker")
@on_one_and_three
@with_each_client
def test_a_connected_share_consumer_continues_after_a_restore_and_a_reset(kafka, client):
    configure(kafka)
    with closing(Taker(client, kafka)) as taker:
        kafka.produce(JOBS, b"finished")
        assert (taker.take(), taker.finish()) == ([(0, 1)], {})
        kafka.produce(JOBS, b"locked")
        assert taker.take() == [(1, 1)]
        saved = kafka.snapshot()
        assert taker.finish() == {}
        kafka.restore(saved)
        assert (taker.take(), taker.finish()) == ([(1, 1)], {})
    kafka.restore(saved)
    assert member_ids(kafka) == set()
    with closing(Taker(client, kafka)) as taker:
        assert taker.take() == [(1, 1)]
        kafka.reset()
        assert taker.finish() != {}
        with admin_of(kafka) as admin:
            assert ConfigResource.group(JOBS) not in admin.list_config_resources()
        configure(kafka)
        kafka.produce(JOBS, b"new")
        assert (taker.take(), taker.finish()) == ([(0, 1)], {})


@pytest.mark.long_except("minikafka-broker", "confluent-cluster")
@on_one_and_three
@with_each_client
def test_a_connected_consumer_continues_after_a_restore_and_a_reset(kafka, client):
    with closing(Reader(client, kafka)) as reader:
        kafka.produce(JOBS, b"1")
        reader.read(lambda: reader.values)
        kafka.produce(JOBS, b"2")
        saved = kafka.snapshot()
        reader.read(lambda: len(reader.values) == 2)
        kafka.restore(saved)
        assert reader.read(lambda: len(reader.values) > 2, commits=False) == [b"1", b"2", b"2"]
        kafka.reset()
        kafka.produce(JOBS, b"new")
        reader.read(lambda: b"new" in reader.values, commits=False)
    kafka.restore(saved)
    assert member_ids(kafka) == set()


@with_each_client
def test_all_members_of_a_consumer_group_get_duplicates(kafka, client):
    with admin_of(kafka) as admin:
        admin.create_partitions({JOBS: 2})
    fault = kafka.faults.redeliver()
    with closing(Reader(client, kafka)) as one, closing(Reader(client, kafka)) as other:
        both = one, other
        one.read(lambda: other.poll() or all(len(e.consumer.assignment()) == 1 for e in both))
        for partition in range(2):
            kafka.produce(JOBS, b"%d" % partition, partition=partition)
        other.read(lambda: other.values, commits=False)
        one.read(lambda: other.poll() or (fault.fired and len(other.values) == 2))
    assert sorted(one.values + other.values) == [b"0", b"0", b"1", b"1"]
    assert (fault.fired, fault.groups) == (1, {JOBS: Stage.REPEATED})


@with_each_client
def test_a_share_group_gets_duplicates_also_in_the_last_delivery(kafka, client):
    configure(kafka, {"share.delivery.count.limit": "2"})
    fault = kafka.faults.redeliver()
    kafka.produce(JOBS, b"job")
    with closing(Taker(client, kafka)) as taker:
        assert (taker.take(), taker.finish(accepts=False)) == ([(0, 1)], {})
        assert fault.groups == {JOBS: Stage.NO_PROGRESS}
        assert (taker.take(), taker.finish()) == ([(0, 2)], {})
        assert (fault.fired, fault.groups) == (0, {JOBS: Stage.DROPPED})
        assert (taker.take(), taker.finish()) == ([(0, 2)], {})
        kafka.produce(JOBS, b"only once")
        assert (taker.take(), taker.finish()) == ([(1, 1)], {})
    assert (fault.fired, fault.groups) == (1, {JOBS: Stage.REPEATED})


def test_implicit_acknowledgements_get_duplicates_again_after_a_restore(kafka):
    configure(kafka)
    kafka.produce(JOBS, b"job")
    saved, fault, values = kafka.snapshot(), kafka.faults.redeliver(JOBS), []
    with confluent_kafka.ShareConsumer(kafka.client_config | {"group.id": JOBS}) as theirs:
        theirs.subscribe([JOBS])
        block_until(lambda: values.extend(m.value() for m in theirs.poll(0.05)) or fault.fired)
    kafka.restore(saved)
    options = {"group_id": JOBS, "acknowledgement_mode": "implicit"}
    with ShareConsumer(JOBS, **options, **kafka.client_options) as ours:

        def is_repeated() -> bool:
            values.extend(each.value for batch in ours.getmany(20).values() for each in batch)
            return fault.fired == 2

        block_until(is_repeated)
    assert values == [b"job"] * 4


@with_each_client
def test_a_consumer_goes_through_faults_of_its_group(kafka, client):
    kafka.produce(JOBS, b"job")
    error = "ConsumerGroupHeartbeat", "COORDINATOR_LOAD_IN_PROGRESS"
    with closing(Reader(client, kafka)) as reader:
        reader.read(lambda: reader.values, commits=False)
        with kafka.faults.error(*error, count=1) as fault:
            reader.read(lambda: fault.fired)
        kafka.faults.lose_coordinator().end()
        block_until(lambda: member_ids(kafka))
        kafka.faults.rebalance(JOBS)
        assert reader.read(lambda: len(reader.values) > 1) == [b"job", b"job"]


@with_each_client
def test_errors_of_partitions_reach_a_share_consumer_and_keep_its_session(kafka, client):
    configure(kafka)
    kafka.produce(JOBS, b"job")
    fetch = kafka.faults.error("ShareFetch", "NOT_LEADER_OR_FOLLOWER", count=1)
    with closing(Taker(client, kafka)) as taker:
        assert (taker.take(), fetch.fired) == ([(0, 1)], 1)
        assert kafka.faults.rebalance().fired == 1
        with kafka.faults.error("ShareAcknowledge", "KAFKA_STORAGE_ERROR", count=1):
            assert taker.finish() == {0: ErrorCode.KAFKA_STORAGE_ERROR}
        kafka.produce(JOBS, b"next")
        with kafka.faults.lose_coordinator():
            assert (taker.take(), taker.finish()) == ([(1, 1)], {})
        with kafka.faults.error("ShareFetch", "SHARE_SESSION_NOT_FOUND", count=1) as fault:
            kafka.clock.advance(minutes=1)
            assert (taker.take(), taker.finish()) == ([(0, 2)], {})
            block_until(lambda: taker._member.poll(POLL_MS) or fault.fired)
