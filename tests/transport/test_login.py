"""Tests of tokens, of salted passwords, and of re-authentication."""

import asyncio
import threading
from types import SimpleNamespace

import pytest

from minikafka import AdminClient, AuthenticationFailed, KafkaTimeout, NoToken
from minikafka.protocol.api.metadata import MetadataRequest, MetadataResponse
from minikafka.protocol.api.produce import ProduceRequest
from minikafka.transport.connector import Connector
from minikafka.transport.errors import NetworkException
from minikafka.transport.login import Login

from .requests import LONG_MS, metadata_of, request_for
from .scripted_broker import METADATA, PRODUCE, ScriptedBroker
from .secure_front import PASSWORD, TOKEN, USER, SecureFront


@pytest.fixture
async def broker():
    async with ScriptedBroker({METADATA: metadata_of}) as scripted:
        yield scripted


@pytest.fixture
async def front(broker):
    async with SecureFront(broker.bootstrap_servers, "SASL_PLAINTEXT") as started:
        started.lifetime_ms = LONG_MS
        yield started


async def connect(front, login):
    return await Connector(login=login).connect("127.0.0.1", front.port, timeout_ms=LONG_MS)


async def async_token():
    return TOKEN


@pytest.mark.parametrize(
    ("provider", "extensions"),
    [
        (async_token, b""),
        (lambda: async_token(), b""),
        (lambda: (TOKEN, 1e10), b""),
        (lambda: (TOKEN, 1e10, "billing", {"pool": "a"}), b"pool=a\x01"),
        (SimpleNamespace(token=async_token), b""),
        (SimpleNamespace(token=lambda: TOKEN, extensions=lambda: {"pool": "a"}), b"pool=a\x01"),
    ],
)
async def test_a_token_comes_from_the_callback_of_any_library(front, provider, extensions):
    (await connect(front, Login("OAUTHBEARER", token_provider=provider))).close()
    assert front.logins == [b"n,,\x01auth=Bearer the.token\x01" + extensions + b"\x01"]


async def test_a_salted_password_outlasts_a_login_that_times_out(front):
    async def too_slowly(work):
        work()
        raise TimeoutError

    login = Login("SCRAM-SHA-256", USER, PASSWORD, in_thread=too_slowly)
    with pytest.raises(KafkaTimeout, match="end of the authentication"):
        await connect(front, login)
    (await connect(front, login)).close()


async def test_a_slow_callback_does_not_block_the_loop(front):
    loop, has_run = asyncio.get_running_loop(), threading.Event()

    def token():
        loop.call_soon_threadsafe(has_run.set)
        return TOKEN if has_run.wait(LONG_MS / 1000) else "late"

    await (
        await AdminClient(**front.options("OAUTHBEARER", sasl_oauth_token_provider=token)).start()
    ).close()


@pytest.mark.parametrize(
    ("provider", "error"),
    [
        (lambda: {}["secret"], NoToken),
        (lambda: b"secret", AuthenticationFailed),
        (lambda: "secret\n", AuthenticationFailed),
    ],
)
async def test_a_callback_that_fails_shows_no_secret(front, provider, error):
    with pytest.raises(error) as caught:
        await AdminClient(
            **front.options("OAUTHBEARER", sasl_oauth_token_provider=provider)
        ).start()
    assert "secret" not in str(caught.value)


async def test_a_password_is_salted_in_a_thread_and_once_for_each_salt(front):
    calls = []

    async def in_thread(function):
        calls.append(function)
        return function()

    login = Login("SCRAM-SHA-256", USER, PASSWORD, in_thread=in_thread)
    for front.salt in (b"a", b"a", b"b", b"a"):
        (await connect(front, login)).close()
    assert len(calls) == 2
    assert len(set(front.logins)) == 4  # Each has a new nonce.


async def test_requests_keep_their_order_during_a_re_authentication(front, broker):
    connection = await connect(front, Login("SCRAM-SHA-256", USER, PASSWORD))
    answers = []
    for name in "abcdef":
        if name == "c":
            connection._renew_at_s = 0
        answers.append(connection.submit(request_for(name), MetadataResponse, LONG_MS))
        await asyncio.sleep(0)
    assert [each.brokers[0].host for each in await asyncio.gather(*answers)] == list("abcdef")
    assert [each.topics[0].name for each in broker.requests_of(METADATA)] == list("abcdef")
    assert len(front.logins) == 2
    assert connection.is_writable
    connection.close()


async def test_closing_sends_the_records_that_wait_for_a_re_authentication(front, broker):
    arrived = asyncio.Event()
    broker.handlers[PRODUCE] = lambda _: arrived.set() or b""
    connection = await connect(front, Login("PLAIN", USER, PASSWORD))
    connection._renew_at_s = 0
    connection.post(ProduceRequest(acks=0, timeout_ms=1, topic_data=[]), LONG_MS)
    assert not connection.is_writable
    connection.close()
    await connection.wait_closed(LONG_MS)
    await asyncio.wait_for(arrived.wait(), LONG_MS / 1000)


async def test_a_failed_re_authentication_fails_the_requests_that_wait(front, broker):
    connection = await connect(front, Login("PLAIN", USER, PASSWORD))
    front.password, connection._renew_at_s = "another", 0
    with pytest.raises(NetworkException):
        await connection.request(MetadataRequest(topics=[]), MetadataResponse, LONG_MS)
    assert connection.is_closed
    assert broker.requests_of(METADATA) == []
