"""Requests of brokers to the active controller, and the expiry of their sessions."""

from dataclasses import replace
from pathlib import Path

import pytest

from minikafka.broker.controller import brokers, controller
from minikafka.broker.controller.brokers import unregister_broker
from minikafka.broker.metadata.records import BrokerState
from minikafka.broker.raft import metadata_log
from minikafka.broker.raft.messages import NO_NODE
from minikafka.protocol.control import (
    AlterPartition,
    AutoCreateTopics,
    Done,
    Heartbeat,
    HeartbeatAnswer,
    IsrMember,
    PartitionIsr,
    Refused,
    Registered,
    ReservedProducerIds,
    ReserveProducerIds,
)

from ...support.waiting import until
from ..in_process import SteppedLoop, run_stepped
from .members import CONFIG, SESSION_S, Cluster

pytestmark = pytest.mark.usefixtures("patient_heartbeats")


@pytest.fixture
def short_closed_session(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let the controller fence a broker soon after its connection has closed."""
    monkeypatch.setattr(brokers, "CLOSED_SESSION_MS", 100)


async def test_a_broker_is_registered_in_an_epoch_that_is_an_offset(tmp_path: Path) -> None:
    cluster = await Cluster.begin(tmp_path)
    offset = cluster.controller.end_offset
    assert await cluster.register(2) == Registered(offset)
    assert cluster.image.brokers[2].epoch == offset
    assert cluster.state(2) is BrokerState.FENCED
    assert cluster.state(1) is BrokerState.UNFENCED  # The active controller's own.


async def test_the_first_heartbeat_that_has_caught_up_unfences(tmp_path: Path) -> None:
    cluster = await Cluster.begin(tmp_path)
    await cluster.register(2)
    epoch = cluster.image.brokers[2].epoch
    behind = Heartbeat(2, epoch, epoch - 1, wants_to_leave=False)
    assert await cluster.ask(behind) == HeartbeatAnswer(is_fenced=True, may_leave=False)
    assert await cluster.beat(2) == HeartbeatAnswer(is_fenced=False, may_leave=False)
    assert cluster.image.is_alive(2)


async def test_a_registration_is_repeated_after_a_lost_response(tmp_path: Path) -> None:
    cluster = await Cluster.begin(tmp_path)
    registration = cluster.registration(2)
    first = await cluster.ask(registration)
    await cluster.beat(2)
    offset = cluster.controller.end_offset
    assert await cluster.ask(registration) == first
    assert cluster.controller.end_offset == offset
    assert cluster.image.is_alive(2)


async def test_a_second_process_with_the_same_id_must_wait(tmp_path: Path) -> None:
    cluster = await Cluster.begin(tmp_path)
    await cluster.live(2)
    refused = await cluster.register(2)
    assert isinstance(refused, Refused)
    assert (refused.error, "broker id 2" in refused.message) == (
        "DUPLICATE_BROKER_REGISTRATION",
        True,
    )
    await cluster.beat(1)  # Without a heartbeat, its id is reserved for two seconds only.
    foreign = await cluster.register(1, "from elsewhere")
    assert foreign.error == "DUPLICATE_BROKER_REGISTRATION"


def test_a_silent_broker_is_fenced_and_leads_no_more(tmp_path: Path) -> None:
    async def test(loop: SteppedLoop) -> None:
        cluster = await Cluster.begin(tmp_path)
        await cluster.live(2)
        await cluster.create("orders", 2, 1)
        loop.advance(SESSION_S)
        await until(lambda: cluster.state(2) is BrokerState.FENCED)
        assert 2 not in cluster.partition("orders").isr
        assert cluster.partition("orders").leader != 2
        cluster.duties.end()

    run_stepped(test)


@pytest.mark.usefixtures("short_closed_session")
async def test_a_broker_whose_connection_closes_is_fenced_soon(tmp_path: Path) -> None:
    cluster = await Cluster.begin(tmp_path)
    await cluster.live(2)
    await cluster.create("orders", 2, 1)
    for call in cluster.controller.on_connection_closed:
        call("c")
    await until(lambda: cluster.state(2) is BrokerState.FENCED)
    assert cluster.partition("orders").leader == 1
    cluster.duties.end()


async def with_very_many_partitions(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> tuple[Cluster, list[str]]:
    """Start a cluster whose broker 2 has more partitions than one batch; return their topics."""
    cluster = await Cluster.begin(tmp_path)
    await cluster.live(2)
    names = [f"orders{number}" for number in range(5)]
    for name in names:
        await cluster.create(name, 2, 1)
    monkeypatch.setattr(metadata_log, "MAX_PROPOSAL_BYTES", 300)
    monkeypatch.setattr(controller, "MAX_CHANGES_PER_BATCH", 2)
    return cluster, names


async def test_a_broker_with_very_many_partitions_can_be_unregistered(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster, names = await with_very_many_partitions(tmp_path, monkeypatch)
    result = await cluster.controller.submit(
        lambda image: unregister_broker(image, cluster.config, 2)
    )
    assert not result.explanation
    assert [cluster.partition(name).isr for name in names] == [(1,)] * 5
    assert 2 not in cluster.image.brokers
    cluster.duties.end()


@pytest.mark.usefixtures("short_closed_session")
async def test_a_broker_with_very_many_partitions_is_fenced_and_returns(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster, names = await with_very_many_partitions(tmp_path, monkeypatch)
    for call in cluster.controller.on_connection_closed:
        call("c")
    await until(lambda: cluster.state(2) is BrokerState.FENCED)
    assert [cluster.partition(name).isr for name in names] == [(1,)] * 5
    registration = cluster.registration(2, is_lossless=False)
    assert isinstance(await cluster.ask(registration), Registered)
    cluster.duties.end()


async def test_a_broker_that_leaves_hands_over_and_may_go(tmp_path: Path) -> None:
    cluster = await Cluster.begin(tmp_path)
    await cluster.live(2)
    await cluster.create("orders", 2, 1)
    assert await cluster.beat(2, leave=True) == HeartbeatAnswer(is_fenced=False, may_leave=False)
    assert cluster.partition("orders").leader == 1
    assert await cluster.beat(2, leave=True) == HeartbeatAnswer(is_fenced=True, may_leave=True)
    cluster.duties.end()


async def test_an_isr_is_altered_by_its_leader(tmp_path: Path) -> None:
    cluster = await Cluster.begin(tmp_path)
    await cluster.live(2)
    await cluster.create("orders", 2, 1)
    topic, epoch = cluster.image.topics["orders"], cluster.image.brokers[2].epoch
    wanted = PartitionIsr(topic.topic_id, 0, 0, 0, (IsrMember(2, epoch),))
    answer = await cluster.ask(AlterPartition(2, epoch, (wanted,)))
    (altered,) = answer.partitions
    assert (altered.error, altered.isr, altered.partition_epoch) == ("NONE", (2,), 1)
    stale = await cluster.ask(AlterPartition(2, epoch - 1, (wanted,)))
    assert stale.error == "STALE_BROKER_EPOCH"
    cluster.duties.end()


async def test_producer_ids_are_for_brokers_that_are_registered(tmp_path: Path) -> None:
    cluster = await Cluster.begin(tmp_path)
    epoch = cluster.image.brokers[1].epoch
    block = await cluster.ask(ReserveProducerIds(1, epoch))
    assert block == ReservedProducerIds(cluster.image.next_producer_id - 1000, 1000)
    refused = await cluster.ask(ReserveProducerIds(1, epoch - 1))
    assert refused.error == "STALE_BROKER_EPOCH"
    cluster.duties.end()


async def test_internal_and_wished_for_topics_wait_for_brokers(tmp_path: Path) -> None:
    cluster = await Cluster.begin(tmp_path)
    names = "__consumer_offsets", "__transaction_state", "orders", "news"
    for name in names:
        assert (await cluster.ask(AutoCreateTopics((name,)))).error == "INVALID_REPLICATION_FACTOR"
    await cluster.live(2, 3)
    for _ in range(2):  # Whoever is late finds them there.
        response = await cluster.ask(AutoCreateTopics(names))
        assert response == Done(cluster.controller.committed_offset)
    assert set(cluster.image.topics) == {*names}
    cluster.duties.end()


@pytest.mark.usefixtures("short_closed_session")
async def test_the_preferred_leaders_are_elected_again(tmp_path: Path) -> None:
    config = replace(CONFIG, voters="", leader_imbalance_check_interval_seconds=1)
    cluster = await Cluster.begin(tmp_path, config)
    await cluster.live(2)
    await cluster.create("orders", 2, 1)
    epoch = cluster.image.brokers[2].epoch
    await cluster.register(2)  # refused: the old one is heard of
    for call in cluster.controller.on_connection_closed:
        call("c")
    await until(lambda: cluster.partition("orders").leader == 1)
    await cluster.beat(2)
    partition, topic = cluster.partition("orders"), cluster.image.topics["orders"]
    epochs = (partition.leader_epoch, partition.partition_epoch)
    own = cluster.image.brokers[1].epoch
    isr = (IsrMember(1, own), IsrMember(2, epoch))
    await cluster.ask(AlterPartition(1, own, (PartitionIsr(topic.topic_id, 0, *epochs, isr),)))
    await until(lambda: cluster.partition("orders").leader == 2)
    cluster.duties.end()


def test_a_new_controller_starts_a_session_for_every_broker(tmp_path: Path) -> None:
    async def test(loop: SteppedLoop) -> None:
        cluster = await Cluster.begin(tmp_path)
        await cluster.live(2)
        cluster.duties.end()
        assert (await cluster.beat(2)).error == "NOT_CONTROLLER"
        assert (await cluster.register(3)).error == "NOT_CONTROLLER"
        cluster.duties.begin()
        assert await cluster.beat(2) == HeartbeatAnswer(is_fenced=False, may_leave=False)
        loop.advance(SESSION_S)
        await until(lambda: cluster.state(2) is BrokerState.FENCED)
        cluster.duties.end()

    run_stepped(test)


async def test_a_broker_that_is_unregistered_is_not_known_any_more(tmp_path: Path) -> None:
    cluster = await Cluster.begin(tmp_path)
    await cluster.live(2)
    epoch = cluster.image.brokers[2].epoch
    await cluster.controller.submit(lambda image: unregister_broker(image, cluster.config, 2))
    refused = await cluster.ask(Heartbeat(2, epoch, 99, wants_to_leave=False))
    assert refused.error == "BROKER_ID_NOT_REGISTERED"
    cluster.duties.end()


@pytest.mark.parametrize("is_clustered", [True, False])
def test_only_a_standalone_node_needs_no_heartbeats(tmp_path: Path, *, is_clustered: bool) -> None:
    async def test(loop: SteppedLoop) -> None:
        config = CONFIG if is_clustered else replace(CONFIG, voters="")
        cluster = await Cluster.begin(tmp_path, config)
        await cluster.create("orders", 1)
        await cluster.live(2)
        loop.advance(SESSION_S)
        await until(lambda: cluster.state(2) is BrokerState.FENCED)
        assert cluster.image.is_alive(1) is not is_clustered
        assert cluster.partition("orders").leader == (NO_NODE if is_clustered else 1)
        cluster.duties.end()

    run_stepped(test)
