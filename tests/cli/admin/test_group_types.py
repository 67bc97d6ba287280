"""`minikafka group` and the admin client with consumer groups and share groups of librdkafka."""

import json
from collections.abc import Iterator
from contextlib import closing

import confluent_kafka as confluent
import pytest

from minikafka import KafkaError, NewTopic
from minikafka.protocol.errors import ErrorCode
from minikafka.sync import AdminClient, Cluster, Producer

from ...support.waiting import block_until

RECORDS = 10
POLL_S = 0.1


@pytest.fixture
def servers(shared_broker) -> str:
    return shared_broker.bootstrap_servers


@pytest.fixture
def admin(servers: str) -> Iterator[AdminClient]:
    with AdminClient(bootstrap_servers=servers) as admin:
        yield admin


@pytest.fixture
def name(request: pytest.FixtureRequest, servers: str, admin: AdminClient) -> str:
    """The name of the test's group, and of its topic with records in one partition."""
    name = request.function.__name__
    admin.create_topics([NewTopic(name, 1)])
    with Producer(bootstrap_servers=servers) as producer:
        for _ in range(RECORDS):
            producer.send(name, b"v")
    return name


@pytest.fixture
def group(minikafka, servers: str):
    """Return a function that runs `minikafka group`, and returns its rows."""

    def run(*arguments: str, status: int = 0) -> list[dict]:
        outcome = minikafka("group", *arguments, "-o", "json", "-b", servers)
        assert outcome.status == status, outcome.err
        return [json.loads(line) for line in outcome.out.splitlines()]

    return run


def is_assigned(admin: AdminClient, name: str) -> bool:
    return any(each.assignment for each in admin.describe_groups([name])[name].members)


class TestGroupTypes:
    """These tests also run on Apache Kafka, in tests/kafka."""

    def test_a_consumer_group_is_described_reset_and_deleted(self, servers, name, group, admin):
        options = {"group.protocol": "consumer", "auto.offset.reset": "earliest"}
        options |= {"bootstrap.servers": servers, "group.id": name, "group.instance.id": "till"}
        with closing(confluent.Consumer(options | {"enable.auto.commit": False})) as consumer:
            consumer.subscribe([name])
            block_until(lambda: consumer.poll(POLL_S) is not None)
            consumer.commit(asynchronous=False)
            assert name in [row["group"] for row in group("list", "--type", "consumer")]
            assert name not in [row["group"] for row in group("list", "--type", "classic")]
            (member,) = group("describe", name, "--members")
            assert member["assignment"] == member["target_assignment"] == [f"{name}-0"]
            assert member["member_epoch"] == member["group_epoch"] == member["assignment_epoch"] > 0
            assert (member["type"], member["assignor"]) == ("consumer", "uniform")
            (row,) = group("describe", name)
            assert (row["lag"], row["member_id"]) == (RECORDS - 1, member["member_id"])
            group("reset-offsets", name, "--all-topics", "--to", "end", status=1)
        admin.remove_group_members(name, instance_ids=["till"])
        group("reset-offsets", name, "--all-topics", "--to", "end", "--share", status=1)
        (row,) = group("reset-offsets", name, "--all-topics", "--to", "end")
        assert (row["before"], row["after"]) == (1, RECORDS)
        group("delete", name)
        group("describe", name, status=1)

    def test_a_share_group_is_created_described_reset_and_deleted(
        self, servers, name, group, admin
    ):
        group("reset-offsets", name, "--share", "--topic", name, "--to", "3")
        (row,) = group("describe", name)
        assert (row["type"], row["committed_offset"], row["lag"]) == ("share", 3, RECORDS - 3)
        options = {"bootstrap.servers": servers, "group.id": name}
        with closing(confluent.ShareConsumer(options)) as consumer:
            consumer.subscribe([name])
            block_until(lambda: consumer.poll(POLL_S) or is_assigned(admin, name))
            with Cluster(bootstrap_servers=servers) as cluster:
                described = cluster.groups()[name]
            (member,) = described.members
            assert (described.type, described.protocol) == ("share", "simple")
            assert (member.topics, member.assignment) == ((name,), ((name, 0),))
            with pytest.raises(KafkaError) as raised:
                admin.delete_share_group_offsets(name, [name])
            assert raised.value.code is ErrorCode.NON_EMPTY_GROUP
        block_until(lambda: not admin.describe_groups([name])[name].members)
        group("reset-offsets", name, "--all-topics", "--to", "1")
        assert admin.list_share_group_offsets(name) == {(name, 0): (1, RECORDS - 1)}
        admin.delete_share_group_offsets(name, [name])
        assert admin.list_share_group_offsets(name) == {}
        group("delete", name)
        group("describe", name, status=1)
