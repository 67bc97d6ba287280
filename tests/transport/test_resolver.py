"""Look-ups of names while name servers fail, and who may answer at a remembered address."""

import asyncio
import copy
import socket
import subprocess
import sys
from unittest.mock import Mock, patch

import pytest

from minikafka import AdminClient, CannotConnect
from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.security.node_connector import node_connectors
from minikafka.hosting.system.names import addresses_in
from minikafka.transport import resolver as module
from minikafka.transport.resolver import FRESH_S, KEEP_UNKNOWN_S, LATE_S, Resolver

from ..sim.loop import run_simulated
from ..sim.names import ONE_DEAD_S
from .names import resolve_to
from .secure_front import SecureFront

OLD, NEW = ["127.0.0.1"], ["127.0.0.2"]


def simulated(test):
    """Run a test in simulated time, with a resolver that has an old answer for "kafka"."""

    async def main():
        loop, resolver = asyncio.get_running_loop(), Resolver()
        loop.names.addresses["kafka"] = OLD
        resolver.prepare(["kafka", "127.0.0.3"])
        await asyncio.sleep(2 * FRESH_S)
        resolver.prepare(["kafka"])
        assert loop.names.look_ups == 1
        await test(resolver, loop.names, loop.time)

    return lambda: run_simulated(main())


@simulated
async def test_a_prompt_answer_replaces_the_old_one(resolver, names, now_s):
    names.addresses["kafka"], names.delay_s = NEW, 0.9 * LATE_S
    assert (await resolver.remembered("kafka"), await resolver.fresh("kafka")) == ([], NEW)
    assert names.look_ups == 2


@simulated
async def test_callers_share_a_late_look_up_and_wait_for_it_once(resolver, names, now_s):
    names.addresses["kafka"], names.delay_s, began_s = NEW, ONE_DEAD_S, now_s()
    assert [await resolver.remembered("kafka") for _ in range(3)] == [OLD] * 3
    assert now_s() - began_s == pytest.approx(LATE_S, abs=0.01)
    assert (await resolver.fresh("kafka"), names.look_ups) == (NEW, 2)


@simulated
async def test_a_caller_that_gave_up_gets_the_answer_at_its_next_try(resolver, names, now_s):
    names.delay_s = ONE_DEAD_S
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(resolver.fresh("kafka"), ONE_DEAD_S - 0.1)
    await asyncio.sleep(0.2)
    assert await asyncio.wait_for(resolver.fresh("kafka"), 0.1) == OLD


@simulated
async def test_an_address_is_kept_while_no_server_answers(resolver, names, now_s):
    names.are_dead = True
    for _ in range(3):
        assert await resolver.remembered("kafka") == OLD
        await asyncio.sleep(KEEP_UNKNOWN_S)


@simulated
async def test_a_removed_name_is_kept_for_an_hour_with_one_warning(resolver, names, now_s):
    for names.delay_s in 0.001, ONE_DEAD_S:
        names.addresses = {}
        with patch.object(module, "log") as log:
            for _ in range(3):
                assert await resolver.remembered("kafka") == OLD
                await asyncio.sleep(0.34 * KEEP_UNKNOWN_S)
            assert await resolver.remembered("kafka") == []
        assert [each.args[1:] for each in log.warning.mock_calls] == [("kafka", *OLD)]
        with pytest.raises(socket.gaierror) as raised:
            await resolver.fresh("kafka")
        assert raised.value.errno == socket.EAI_NONAME
        names.addresses["kafka"] = OLD  # An answer resets the hour and the warning.
        assert await resolver.fresh("kafka") == OLD
        await asyncio.sleep(2 * FRESH_S)


@simulated
async def test_a_host_has_moved_if_an_answer_has_none_of_its_addresses(resolver, names, now_s):
    for answer, has_moved in ({"kafka": OLD + NEW}, False), ({}, False), ({"kafka": NEW}, True):
        names.addresses, moved = answer, asyncio.Event()
        resolver.if_moved("kafka", [*OLD, "::1"], moved.set)
        await asyncio.sleep(2 * FRESH_S)
        assert moved.is_set() == has_moved


@simulated
async def test_a_known_move_needs_no_name_server(resolver, names, now_s):
    names.are_dead, moved = True, asyncio.Event()
    resolver.if_moved("kafka", ["127.0.0.3"], moved.set)
    assert moved.is_set()


@simulated
async def test_the_number_of_names_is_bounded(resolver, names, now_s):
    resolver.prepare(f"host-{each}" for each in range(module.MAX_NAMES))
    assert len(resolver._names) <= module.MAX_NAMES
    assert not copy.deepcopy(resolver)._names


def test_another_loop_does_not_wait_for_the_look_up_of_one_that_has_ended():
    resolver = Resolver()

    async def abandon():
        resolver.prepare(["kafka"])

    async def resolve():
        asyncio.get_running_loop().names.addresses["kafka"] = OLD
        return await resolver.fresh("kafka")

    run_simulated(abandon())
    assert run_simulated(resolve()) == OLD


def test_a_link_local_address_keeps_its_scope():
    found = [(0, 0, 0, "", ("fe80::1", 0, 0, 2)), (0, 0, 0, "", ("127.0.0.1", 0))]
    assert addresses_in(found) == ["fe80::1%2", "127.0.0.1"]


async def test_a_name_resolves_although_no_thread_can_start(monkeypatch):
    def refuse(*_):
        raise RuntimeError("can't create new thread at interpreter shutdown")

    async def getaddrinfo(*_, **__):
        return [(0, 0, 0, "", (*OLD, 0))]

    monkeypatch.setattr("_thread.start_new_thread", refuse)
    monkeypatch.setattr("minikafka.hosting.system.names.are_threads_green", lambda: False)
    monkeypatch.setattr(asyncio.get_running_loop(), "getaddrinfo", getaddrinfo)
    assert await Resolver().fresh("kafka") == OLD


HANGING_LOOK_UPS = """
import asyncio, socket, threading
from minikafka.transport.resolver import Resolver

def getaddrinfo(host, *_, **__):
    return [(0, 0, 0, "", ("127.0.0.1", 0))] if host == "kafka" else threading.Event().wait()

async def main():
    resolver = Resolver()
    resolver.prepare(f"host-{each}" for each in range(50))
    await asyncio.to_thread(print, *await resolver.fresh("kafka"))

socket.getaddrinfo = getaddrinfo
asyncio.run(main())
"""


@pytest.mark.slow
def test_hanging_look_ups_block_neither_other_names_nor_threads_nor_the_exit():
    command = [sys.executable, "-P", "-c", HANGING_LOOK_UPS]
    assert subprocess.check_output(command, timeout=60, text=True) == "127.0.0.1\n"


async def without_name_servers(monkeypatch, front, cluster_id, mechanism="PLAIN", **options):
    """Return a connector that only remembers the address of kafka.test."""
    connector = AdminClient(**front.options(mechanism, **options)).connector
    monkeypatch.setattr(module, "FRESH_S", 0)
    resolve_to(monkeypatch, *OLD)
    connector.resolver.note_brokers([("kafka.test", front.port)], cluster_id)
    await connector.resolver.fresh("kafka.test")
    resolve_to(monkeypatch)
    return connector


@pytest.mark.parametrize(
    ("protocol", "options", "known_id", "is_used"),
    [
        ("PLAINTEXT", {}, "same", True),
        ("PLAINTEXT", {}, "other", False),
        ("PLAINTEXT", {}, "", False),
        ("SASL_SSL", {}, "", True),
        ("SSL", {"ssl_check_hostname": False}, "other", False),
        ("SASL_PLAINTEXT", {"mechanism": "SCRAM-SHA-256"}, "same", True),
        ("SASL_PLAINTEXT", {"mechanism": "SCRAM-SHA-256"}, "", False),
        ("SASL_PLAINTEXT", {"mechanism": "PLAIN"}, "same", False),
        ("SASL_PLAINTEXT", {"mechanism": "OAUTHBEARER"}, "same", False),
    ],
)
@pytest.mark.parametrize("errno", [socket.EAI_AGAIN, socket.EAI_NONAME])
async def test_a_remembered_address_needs_a_proof_of_identity(
    shared_broker, monkeypatch, protocol, options, known_id, is_used, errno
):
    if known_id == "same":
        async with AdminClient(bootstrap_servers=shared_broker.bootstrap_servers) as admin:
            known_id = (await admin.describe_cluster()).cluster_id
    async with SecureFront(shared_broker.bootstrap_servers, protocol, name="kafka.test") as front:
        connector = await without_name_servers(monkeypatch, front, known_id, **options)
        resolve_to(monkeypatch, errno=errno)
        if not is_used:
            with pytest.raises(CannotConnect):
                await connector.connect("kafka.test", front.port)
            assert front.logins == []
            resolve_to(monkeypatch, *OLD)  # A fresh answer is trusted, whatever the cluster.
        (await connector.connect("kafka.test", front.port)).abort("the test has ended")


async def test_a_strangers_certificate_at_a_remembered_address_is_retriable(monkeypatch):
    async with SecureFront("127.0.0.1:1", name="other.test") as front:
        connector = await without_name_servers(monkeypatch, front, "id")
        with pytest.raises(CannotConnect) as raised:
            await connector.connect("kafka.test", front.port)
        assert (type(raised.value), front.logins) == (CannotConnect, [])


def test_each_client_has_its_own_resolver():
    assert AdminClient().connector.resolver is not AdminClient().connector.resolver


@simulated
async def test_the_secured_connectors_of_a_node_share_their_names(resolver, names, now_s):
    listeners = Mock(get=lambda _: Mock(keystore=None, mechanisms=()))
    for_brokers, for_voters = node_connectors(BrokerConfig(), listeners, "", Mock())
    await for_brokers.resolver.fresh("kafka")
    await asyncio.sleep(2 * FRESH_S)
    names.are_dead = True
    with pytest.raises(ConnectionRefusedError):  # Nothing listens at the remembered address.
        await for_voters.connect_control("kafka", 9093, 1000)
