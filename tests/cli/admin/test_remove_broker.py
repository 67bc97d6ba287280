"""`minikafka remove-broker` unregisters a broker only after the earlier steps."""

import re
import shlex
from types import SimpleNamespace

import pytest

from minikafka import NewTopic, TopicPartition
from minikafka.cli.admin.remove_broker import refusal
from minikafka.cli.command import Bootstrap
from minikafka.cli.failure import FAILED, WRONG_USAGE
from minikafka.client.admin import PartitionReassignment
from minikafka.sync import AdminClient
from minikafka.testing.broker import Broker
from minikafka.testing.cluster import Cluster
from minikafka.testing.ports import ReservedPorts

from ...support.waiting import block_until

ORDERS = TopicPartition("orders", 0)


def reason(*replicas, running=(1, 2, 4), moving=None, leader=1):
    """Return why broker 4 is refused, if `orders` has a partition for each list of replicas."""
    partitions = [
        SimpleNamespace(index=i, replicas=each, leader=leader) for i, each in enumerate(replicas)
    ]
    topics = [SimpleNamespace(name="orders", partitions=partitions)]
    return refusal(4, [1], running, topics, moving or {}, Bootstrap("kafka:9092"))


def command_in(message):
    return shlex.split(re.search("`minikafka (.+)`", message)[1])


@pytest.mark.parametrize("running", [(1, 2, 4), (1, 2)])
def test_replicas_have_to_move_first_to_the_other_running_brokers_of_this_cluster(running):
    message = reason([1, 2], [1, 4], running=running)
    assert "orders-1" in message
    assert command_in(message) == shlex.split("topic reassign --all --brokers 1,2 -b kafka:9092")


def test_a_command_that_would_also_empty_another_broker_says_so():
    assert reason([4], [3], [5], [1], running=(1, 2)).endswith(": 3, 5")
    assert reason([4], [1], running=(1, 2)).endswith("`")


@pytest.mark.parametrize(("replicas", "running"), [([1, 2, 4], (1, 2, 4)), ([4], (4,))])
def test_no_move_is_suggested_without_enough_other_brokers(replicas, running):
    message = reason(replicas, running=running)
    assert f"needs {len(replicas)} " in message
    assert "`" not in message


def test_the_partition_with_the_most_replicas_decides_how_many_brokers_a_move_needs():
    message = reason([4], [1, 2, 4], [1])
    assert "needs 3 " in message
    assert "`" not in message


def test_broker_0_is_a_leader_like_any_other():
    assert "reassign" in command_in(reason([0, 4], running=(0, 1, 4), leader=0))


@pytest.mark.parametrize("is_moving", [False, True])
def test_a_partition_without_a_leader_cannot_move(is_moving):
    move = PartitionReassignment(replicas=(2, 4), adding_replicas=(2,), removing_replicas=(4,))
    moving = {ORDERS: move} if is_moving else None
    assert "leader" in reason([2, 4], running=(1, 2), moving=moving, leader=-1)
    assert reason([3], running=(1, 2), leader=-1) is None


def test_replicas_are_counted():
    assert "2 partitions" in reason([4], [1], [2, 4])


def test_a_replica_that_moves_away_needs_only_patience():
    move = PartitionReassignment(replicas=(2, 4), adding_replicas=(2,), removing_replicas=(4,))
    message = reason([2, 4], running=(1, 2), moving={ORDERS: move})
    assert "orders-0" in message
    assert "`" not in message


def test_a_replica_that_is_being_added_counts_before_the_metadata_shows_it():
    move = PartitionReassignment(replicas=(4, 1), adding_replicas=(4,), removing_replicas=(1,))
    assert "reassign" in command_in(reason([1], running=(1, 2), moving={ORDERS: move}))


def test_a_move_between_other_brokers_is_no_obstacle():
    move = PartitionReassignment(replicas=(2, 1), adding_replicas=(2,), removing_replicas=(1,))
    assert reason([2, 1], running=(1, 2), moving={ORDERS: move}) is None


@pytest.mark.parametrize("text", ["four", "2147483648"])
def test_an_id_is_a_number_that_fits_in_a_request(minikafka, closed_address, text):
    assert minikafka("remove-broker", text, "-b", closed_address).status == WRONG_USAGE


def broker_ids(admin, **options):
    return sorted(each.id for each in admin.describe_cluster(**options).brokers)


def follow_refusals(minikafka, admin, servers, stop_second):
    """Remove broker 2 from a cluster whose voter is broker 1, by doing what each refusal says."""

    def remove(broker_id):
        return minikafka("remove-broker", str(broker_id), "-b", servers)

    def refused(broker_id):
        outcome = remove(broker_id)
        assert (outcome.status, outcome.out) == (FAILED, "")
        assert broker_ids(admin, include_fenced_brokers=True) == [1, 2]
        return outcome.err

    assert "voter" in refused(1)
    assert "9" in refused(9)
    assert minikafka(*command_in(refused(2))).status == 0
    assert "stop" in refused(2)

    stop_second()
    block_until(lambda: broker_ids(admin) == [1])
    outcome = remove(2)
    assert (outcome.status, outcome.out) == (0, "removed broker 2\n")


@pytest.mark.slow
def test_each_refusal_leads_to_the_next_step_and_no_record_is_lost(minikafka):
    ports = ReservedPorts(1)
    control = f"127.0.0.1:{ports.numbers[0]}"
    with (
        Broker("--voters", f"1@{control}", controller_port=ports.numbers[0]) as first,
        Broker("--join", control, node_id=2) as second,
        AdminClient(bootstrap_servers=first.bootstrap_servers) as admin,
    ):
        block_until(lambda: broker_ids(admin) == [1, 2])
        admin.create_topics([NewTopic("orders", replica_assignments={0: [2]})])
        first.produce("orders", b"apples")
        follow_refusals(minikafka, admin, first.bootstrap_servers, second.stop)
        assert broker_ids(admin, include_fenced_brokers=True) == [1]
        assert [each.value for each in first.records("orders")] == [b"apples"]
        assert [each.name for each in admin.describe_topics()] == ["orders"]


@pytest.mark.slow
def test_no_voter_is_removed_even_if_it_has_stopped(minikafka):
    with Cluster(node_id=0) as cluster:
        with AdminClient(bootstrap_servers=cluster.bootstrap_servers) as admin:
            leader_id = admin.describe_quorum().leader_id
        follower = next(each for each in cluster.voters if each.node_id != leader_id)
        follower.stop()
        address = cluster.brokers[leader_id].bootstrap_servers
        for broker_id in "012":
            outcome = minikafka("remove-broker", broker_id, "-b", address)
            assert outcome.status == FAILED
            assert "voter" in outcome.err


@pytest.mark.slow
def test_a_replica_of_an_internal_topic_counts(minikafka):
    with (
        Cluster(nodes=2, voters=1) as cluster,
        AdminClient(bootstrap_servers=cluster.bootstrap_servers) as admin,
    ):
        admin.list_group_offsets("billing")  # This creates the topic of the offsets.
        block_until(lambda: len(admin.describe_topics()) == 1)
        outcome = minikafka("remove-broker", "2", "-b", cluster.brokers[1].bootstrap_servers)
        assert outcome.status == FAILED
        assert "__consumer_offsets" in outcome.err


@pytest.mark.slow
def test_a_move_that_has_started_is_not_suggested_again(minikafka):
    with (
        Cluster(voters=1) as cluster,
        AdminClient(bootstrap_servers=cluster.brokers[1].bootstrap_servers) as admin,
    ):
        admin.create_topics([NewTopic("orders", replica_assignments={0: [2]})])
        cluster.brokers[3].stop()  # A move to this broker cannot end.
        admin.alter_partition_reassignments({ORDERS: [3]})
        outcome = minikafka("remove-broker", "2", "-b", cluster.brokers[1].bootstrap_servers)
        assert outcome.status == FAILED
        assert "orders-0" in outcome.err
        assert "--brokers" not in outcome.err
