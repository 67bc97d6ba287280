"""A client without an address finds its cluster in the environment, when it starts."""

import pytest

import minikafka
from minikafka import sync
from minikafka.client.options.address import find_address
from minikafka.tasks import Queue
from minikafka.testing import Broker
from minikafka.testing.environment import variables_for
from minikafka.transport.connector import PLAINTEXT

CLIENTS = {
    "Producer": {},
    "Consumer": {},
    "ShareConsumer": {"group_id": "g"},
    "AdminClient": {},
    "Cluster": {},
}


@pytest.mark.parametrize("name", CLIENTS)
def test_the_variable_is_read_at_each_start(name, shared_broker, closed_address, monkeypatch):
    monkeypatch.setenv("MINIKAFKA_BOOTSTRAP", closed_address)
    client = getattr(sync, name)(**CLIENTS[name])
    monkeypatch.setenv("MINIKAFKA_BOOTSTRAP", shared_broker.bootstrap_servers)
    with client:
        monkeypatch.setenv("MINIKAFKA_BOOTSTRAP", closed_address)
        assert client._asyncio_client.bootstrap_servers == [shared_broker.bootstrap_servers]
    with pytest.raises(minikafka.CannotConnect, match=closed_address):
        client.start()


def test_dead_letters_are_found_with_the_variable(shared_broker, monkeypatch):
    shared_broker.create_topic("letters")
    letters = sync.DeadLetterTopic("letters")
    monkeypatch.setenv("MINIKAFKA_BOOTSTRAP", shared_broker.bootstrap_servers)
    assert list(letters.letters()) == []


async def test_a_worker_writes_where_its_consumer_reads(shared_broker, closed_address, monkeypatch):
    shared_broker.create_topic("input")
    monkeypatch.setenv("MINIKAFKA_BOOTSTRAP", closed_address)
    consumer = minikafka.Consumer("input", group_id="once", isolation_level="read_committed")
    worker = minikafka.Worker(consumer, lambda record: None, exactly_once=True)
    monkeypatch.setenv("MINIKAFKA_BOOTSTRAP", shared_broker.bootstrap_servers)
    async with worker:
        pass


def test_an_address_wins_and_takes_nothing_from_the_variables(monkeypatch):
    monkeypatch.setenv("MINIKAFKA_BOOTSTRAP", "other:1")
    monkeypatch.setenv("MINIKAFKA_CLIENT_CONFIG", "missing.properties")
    producer = minikafka.Producer(bootstrap_servers="own:1")
    assert (producer.bootstrap_servers, producer.connector.login) == (["own:1"], None)


def test_the_default_is_that_of_other_clients():
    assert minikafka.Producer().bootstrap_servers == ["localhost:9092"]


@pytest.mark.parametrize("servers", [[], (), ""])
@pytest.mark.parametrize("name", [*CLIENTS, "DeadLetterTopic", "Queue"])
def test_an_empty_address_is_refused(name, servers):
    create = Queue if name == "Queue" else getattr(sync, name)
    arguments = () if name in CLIENTS else ("name",)
    with pytest.raises(ValueError, match="bootstrap"):
        create(*arguments, bootstrap_servers=servers, **CLIENTS.get(name, {}))


@pytest.mark.parametrize(
    ("in_file", "own", "user"),
    [
        ("a:1,b:1", None, "billing"),
        ("a:1,b:1", "c:1,B.:1", "billing"),
        ("localhost:1", ["127.0.0.1:1"], "billing"),
        ("", "c:1", "billing"),
        ("a:1,b:1", ["a:2", "c:1"], None),
    ],
)
def test_the_password_goes_only_to_the_cluster_of_the_file(
    in_file, own, user, tmp_path, monkeypatch
):
    (tmp_path / "file").write_text(
        f"bootstrap.servers={in_file}\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"
        "sasl.username=billing\nsasl.password=secret\n"
    )
    monkeypatch.setenv("MINIKAFKA_CLIENT_CONFIG", str(tmp_path / "file"))
    servers, connector = find_address(own, None)
    assert (servers, connector.login and connector.login.user) == (own or in_file, user)
    assert find_address(own, PLAINTEXT)[1] is PLAINTEXT


@pytest.mark.slow
def test_a_client_logs_in_with_the_file_and_a_refused_queue_says_why_it_does_not(monkeypatch):
    with Broker("--secure") as broker:
        with variables_for(broker.client_config, ()), sync.Producer() as producer:
            assert producer.send_and_wait("orders", b"pears").offset == 0
        mail = Queue("mail", bootstrap_servers=broker.bootstrap_servers)
        with (
            variables_for(broker.client_config | {"bootstrap.servers": "other:1"}, ()),
            pytest.raises(minikafka.CannotConnect, match=r"config was not used.* for other:1"),
        ):
            mail.task(name="welcome")(lambda: None).enqueue()
