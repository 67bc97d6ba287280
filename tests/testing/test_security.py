"""Brokers and clusters of the test kit with the option --secure."""

import shutil
from collections.abc import Iterator

import pytest
from freezegun import freeze_time

from minikafka.client.errors import AuthenticationFailed, KafkaError
from minikafka.protocol.acls import Acl
from minikafka.sync import AdminClient
from minikafka.testing import Broker, BrokerFailed, Cluster

from ..support.waiting import block_until

pytestmark = pytest.mark.slow

ACL = Acl("User:alice", "read", "topic", "orders")


@pytest.fixture(scope="module", params=[Broker, Cluster])
def secured(request: pytest.FixtureRequest) -> Iterator[Broker | Cluster]:
    kafka = request.param("--secure")
    with freeze_time("2012-01-14"):  # Certificates are valid by the time of the brokers.
        kafka.launch()
    with kafka:
        yield kafka


@pytest.fixture
def kafka(secured: Broker | Cluster) -> Broker | Cluster:
    secured.recover()
    secured.reset()
    return secured


def users_and_acls(kafka: Broker | Cluster) -> tuple[list[str], list[Acl]]:
    with AdminClient(**kafka.client_options) as admin:
        return sorted(admin.describe_users()), admin.describe_acls()


@pytest.mark.long_except("Broker")
def test_a_client_needs_the_settings(kafka: Broker | Cluster):
    kafka.produce("orders", b"apples")
    with AdminClient.from_config(kafka.client_config) as admin:
        block_until(lambda: admin.list_topics() == ["orders"])
    with pytest.raises(AuthenticationFailed):
        AdminClient(**kafka.client_options | {"sasl_plain_password": "wrong"}).start()
    with pytest.raises(KafkaError):
        AdminClient(bootstrap_servers=kafka.bootstrap_servers).start()


def test_a_reset_leaves_the_first_user_and_a_snapshot_has_the_others(kafka: Broker | Cluster):
    kafka.produce("orders", b"apples")
    with AdminClient(**kafka.client_options) as admin:
        admin.set_user("alice", "secret")
        admin.create_acls([ACL])
        block_until(lambda: users_and_acls(kafka) == (["admin", "alice"], [ACL]))
        saved = kafka.snapshot()
        admin.set_user("admin", "changed", mechanisms=["SCRAM-SHA-256"])
    kafka.reset()
    assert users_and_acls(kafka) == (["admin"], [])
    kafka.restore(saved)
    assert users_and_acls(kafka) == (["admin", "alice"], [ACL])
    assert [record.value for record in kafka.records("orders")] == [b"apples"]


def test_a_client_of_a_restored_user_continues(kafka: Broker | Cluster):
    def all_nodes_accept_her() -> bool:
        try:
            for each in kafka.bootstrap_servers.split(","):
                with AdminClient(**kafka.client_options | login | {"bootstrap_servers": each}):
                    pass
        except AuthenticationFailed:
            return False
        return True

    login = {"sasl_plain_username": "alice", "sasl_plain_password": "secret"}
    with AdminClient(**kafka.client_options) as admin:
        admin.set_user("alice", "secret")
    block_until(all_nodes_accept_her)
    saved = kafka.snapshot()
    with AdminClient(**kafka.client_options | login) as alice:
        assert alice.list_topics() == []
        kafka.restore(saved)
        assert alice.list_topics() == []


@pytest.mark.parametrize("secured", [Cluster], indirect=True)
def test_a_new_node_and_a_new_disk_get_their_files(kafka: Cluster):
    added = kafka.join()
    added.kill()
    shutil.rmtree(added.data_dir / "security")
    added.start().produce("orders", b"apples")
    assert not (added.data_dir / "security/ca.key").exists()
    added.kill()
    secret = added.data_dir / "security/cluster.secret"
    secret.write_text("of another cluster")
    with pytest.raises(BrokerFailed, match="another cluster"):
        added.start()
    secret.unlink()
