"""Beside a secured cluster, the registry has TLS, and the cluster's users and ACLs."""

from base64 import b64encode
from contextlib import closing
from functools import partial
from unittest.mock import Mock

import pytest
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient

from minikafka import Acl, sync
from minikafka.hosting.side_server import CannotServe
from minikafka.registry import access, routes, server, settings, topic
from minikafka.registry.settings import Listener, Settings
from minikafka.testing import Broker, Registry
from minikafka.testing.registry import settings_for
from minikafka.transport.connector import Connector

from ..support.registries import Api, call

pytestmark = pytest.mark.slow

PASSWORD = "open: sesame, 참깨"
NEW = {"schema": '"string"'}


@pytest.fixture(scope="module")
def secured():
    with Broker("--secure") as broker, sync.AdminClient(**broker.client_options) as admin:
        for user in ("reader", "writer", "stranger"):
            admin.set_user(user, PASSWORD)
        admin.create_acls([acl("reader", "read"), acl("writer", "read"), acl("writer", "write")])
        yield broker


def acl(user: str, operation: str) -> Acl:
    return Acl(f"User:{user}", operation, "topic", "_schemas")


def test_a_user_may_do_what_it_may_do_with_the_topic(secured):
    with Registry(secured) as registry, SchemaRegistryClient(registry.client_config) as client:
        assert registry.url.startswith("https://")
        send = partial(call, registry.url, authority=registry.client_config["ssl.ca.location"])
        assert send("POST /subjects/a/versions", NEW, f"writer:{PASSWORD}").code == 200
        assert client.get_schema(1) == Schema('"string"')
        for user, codes in {
            "": (401, 401),
            "reader:wrong": (401, 401),
            f"stranger:{PASSWORD}": (40301, 40301),
            f"reader:{PASSWORD}": (200, 40301),
        }.items():
            lines = "POST /subjects/a", "POST /subjects/b/versions"
            assert tuple(send(line, NEW, user).code for line in lines) == codes
        assert client.get_subjects() == ["a"]
        assert send("GET /").code == 200
        assert send("POST /subjects/a", "x" * server.LIMITS.body_bytes).code == 413


async def test_a_registry_that_cannot_check_the_cleanup_policy_writes_nothing(secured):
    with sync.AdminClient(**secured.client_options) as admin:
        admin.set_user("blind", PASSWORD)
        admin.create_acls([acl("blind", each) for each in ("read", "write", "create")])
    own = settings_for(secured)
    login = {"sasl.username": "blind", "sasl.password": PASSWORD}
    properties = {k: v for k, v in own.client_properties.items() if k != "sasl.jaas.config"}
    api = Api(server.RegistryServer(own._replace(client_properties=properties | login)))
    header = f"Authorization: Basic {b64encode(f'blind:{PASSWORD}'.encode()).decode()}"
    response = await api("POST /subjects/unchecked/versions", {"schema": '"bytes"'}, (header,))
    subjects = await api.server.store.read()
    await api.server.stop()
    assert (response.code, subjects.versions("unchecked")) == (50001, [])
    assert "DESCRIBE_CONFIGS" in str(response)


async def test_a_permission_is_cached_briefly(secured, monkeypatch):
    api = Api(server.RegistryServer(settings_for(secured)))
    header = ("Authorization: Basic Z3Vlc3Q6Z3Vlc3QncyBwYXNzd29yZA==",)  # guest's password
    with sync.AdminClient(**secured.client_options) as admin:
        admin.set_user("guest", "guest's password")
        monkeypatch.setattr(access, "CACHE_S", 0)
        assert (await api("GET /subjects", None, header)).code == 40301
        admin.create_acls([acl("guest", "read")])
        monkeypatch.setattr(access, "CACHE_S", 1000)
        assert (await api("GET /subjects", None, header)).code == 200
        admin.set_user("guest", "another password")
        assert (await api("GET /subjects", None, header)).code == 200
    await api.server.stop()


async def test_only_recent_readers_get_known_ids_while_the_cluster_is_down(secured, monkeypatch):
    async def code(user: str, password: str = PASSWORD, line: str = "GET /schemas/ids/1") -> int:
        header = f"Authorization: Basic {b64encode(f'{user}:{password}'.encode()).decode()}"
        return (await api(line, NEW, (header,))).code

    api = Api(server.RegistryServer(settings_for(secured)))
    monkeypatch.setattr(access, "CACHE_S", 0)
    with sync.AdminClient(**secured.client_options) as admin:
        admin.set_user("former", PASSWORD)
        admin.create_acls([acl("former", "read")])
        assert await code("writer", line="POST /subjects/a/versions") == 200
        assert [await code(each) for each in ("reader", "former", "stranger")] == [200, 200, 40301]
        admin.set_user("former", "another password")
        assert await code("former") == 401
    secured.kill()
    try:
        monkeypatch.setattr(routes, "PATIENCE_S", 0.05)
        monkeypatch.setattr(topic, "REQUEST_TIMEOUT_MS", 50)
        assert await code("reader") == 200
        assert {await code("reader", "wrong"), await code("former"), await code("stranger")} == {
            50001
        }
        monkeypatch.setattr(access, "RECENT_S", 0)
        assert await code("reader") == 50001
    finally:
        await api.server.stop()
        secured.start()


@pytest.mark.parametrize(
    ("is_local", "protocol", "has_certificate", "is_allowed"),
    [
        (True, "PLAINTEXT", False, True),
        (True, "SASL_PLAINTEXT", False, True),
        (True, "SASL_SSL", False, False),
        (True, "SSL", True, False),
        (False, "PLAINTEXT", True, False),
        (False, "SASL_PLAINTEXT", False, False),
        (False, "SASL_SSL", True, True),
    ],
)
def test_a_registry_is_no_more_open_than_its_cluster(
    secured, monkeypatch, is_local, protocol, has_certificate, is_allowed
):
    monkeypatch.setattr(settings, "is_loopback", lambda host: is_local)
    own = settings_for(secured)
    properties = own.client_properties | {"security.protocol": protocol}
    given = Settings(own.bootstrap_servers, properties, own.identity if has_certificate else None)
    for is_insecure in (False, True):
        listener = Listener("127.0.0.1:0", "--listen", is_insecure=is_insecure)
        with closing(listener):
            if is_allowed or is_insecure:
                assert listener.url(given).startswith("https" if has_certificate else "http:")
            else:
                with pytest.raises(CannotServe):
                    listener.url(given)


async def test_the_login_of_a_user_has_the_addresses_that_the_registry_remembers():
    own, connect = Connector(), Mock(side_effect=InterruptedError)
    header = f"Basic {b64encode(b'reader:secret').decode()}"
    with pytest.raises(InterruptedError):
        await access.Access(own, "PLAIN", connect).check(header, is_write=False)
    assert connect.call_args.args[0].resolver is own.resolver
