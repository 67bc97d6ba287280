"""No failure of a side task stops a worker or loses a job. tests/kafka runs this with Kafka."""

import asyncio
import contextlib
import os
import ssl
import time
import uuid
from collections.abc import Iterator
from functools import partial, partialmethod
from itertools import product
from typing import Any, NamedTuple

import pytest

from minikafka import (
    Acl,
    AclFilter,
    AdminClient,
    ConfigResource,
    Consumer,
    DeadLetterTopic,
    ErrorCode,
    NewTopic,
    Producer,
    Reject,
    ShareConsumer,
    Worker,
    sync,
)
from minikafka.cli.admin.acl_options import AclOptions
from minikafka.client.administration import side_topics
from minikafka.client.administration.side_topics import KEEP_ALL
from minikafka.client.copies import CopyProducer
from minikafka.client.delay.steps import PARTITION_COUNT, delay_topic_of
from minikafka.client.network.outcome import topic_outcome
from minikafka.client.options.security import connector_of
from minikafka.testing import Broker
from minikafka.transport.connector import Connector
from minikafka.worker import forwarder, supervisor
from minikafka.worker.partitions import transactions

from ..support import effort
from ..support.certificates import authority_pem, server_context
from ..support.waiting import until

pytestmark = pytest.mark.slow

LIMIT = {"max.message.bytes": "100000"}
CONFIGS = LIMIT | {"min.insync.replicas": "1", "flush.messages": "1000"}


class Cluster(NamedTuple):
    """The options of a client that may do everything, and those of a user without ACLs."""

    admin: dict[str, Any]
    user: str
    options: dict[str, Any]


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Broker("--secure") as broker:
        with sync.AdminClient(**broker.client_options) as admin:
            admin.set_user("app", "secret")
        login = {"sasl_plain_username": "app", "sasl_plain_password": "secret"}
        yield Cluster(broker.client_options, "app", broker.client_options | login)


class Case:
    """A worker and a producer with the documented roles, and the topic of their side task."""

    def __init__(self, cluster: Cluster, admin: AdminClient, task: str, kind: str) -> None:
        self.cluster, self.admin, self.task, self.kind = cluster, admin, task, kind
        self.name = str(uuid.uuid4())
        self.dead = f"dlq.{self.name}"
        self.side_topic = delay_topic_of(self.name) if task == "delay" else self.dead
        self.stack = contextlib.AsyncExitStack()
        self.calls: list[bytes] = []
        self.expected: list[bytes] = []
        self.options = dict(cluster.options)

    async def prepare(self) -> None:
        names = (self.name,)
        roles = AclOptions(
            *((self.cluster.user,), (), names, names, names, False, True, (), False, ()),
            *(True, False, True, True, self.kind == "share", self.dead),
        )
        await self.admin.create_acls(roles.acls())
        await self.create(self.name, CONFIGS)  # A broker that knows it has the ACLs too.

    async def create(self, topic: str, configs: dict[str, str]) -> None:
        await self.admin.create_topics([NewTopic(topic, 1, 1, configs)])
        await self.until_exists(topic, True)

    async def until_exists(self, topic: str, exists: bool) -> None:
        while (topic in await self.admin.list_topics()) != exists:
            pass

    async def start(self, **options: Any) -> None:
        """Run the worker until the end of the test; `options` are for its consumer."""
        options = (options or self.options) | {"group_id": self.name}
        if self.kind == "share":
            consumer = ShareConsumer(self.name, **options)
        else:
            consumer = Consumer(
                self.name,
                **options,
                group_protocol="consumer" if self.kind == "consumer" else "classic",
                auto_offset_reset="earliest",
                isolation_level="read_committed",
            )
        self.worker = Worker(
            consumer,
            self.handle,
            dead_letter_topic=self.dead,
            exactly_once=self.kind == "exactly_once",
            commit_interval_ms=20,
        )
        producer = Producer(**self.options, compression_type="zstd", linger_ms=0)
        self.producer = await self.stack.enter_async_context(producer)
        await self.stack.enter_async_context(self.worker)
        self.run = asyncio.create_task(self.worker.run())
        self.stack.push_async_callback(asyncio.wait_for, self.run, None)
        self.stack.callback(self.worker.stop)

    def handle(self, record) -> None:
        self.calls.append(record.value)
        if record.headers and self.task == "letter":
            raise Reject from OSError("no")

    async def until(self, condition) -> None:
        await until(lambda: self.run.done() or condition())
        assert not self.run.done(), self.run.exception()

    async def submit(self, value: bytes = b"") -> None:
        """Give the side task a job, and see that the worker goes on with the next of that key."""
        self.expected.append(value := value or os.urandom(8))
        send = partial(self.producer.send_later, delay_s=0.3) if self.task == "delay" else None
        await (await (send or self.producer.send)(self.name, value, b"key", {"a": None}))
        await self.other_job()

    async def other_job(self) -> None:
        await self.producer.send_and_wait(self.name, other := os.urandom(8), b"key")
        await self.until(lambda: other in self.calls)

    async def is_held_up(self) -> None:
        await self.until(lambda: self.worker.statistics.side_failures > 1)
        await self.other_job()

    async def arrived(self) -> list[bytes]:
        """Wait for the submitted jobs; return what has reached the handler or the letters."""
        if self.task == "delay":
            await self.until(lambda: set(self.expected) <= set(self.calls))
            return [each for each in self.calls if each in self.expected]
        await self.until_exists(self.dead, True)
        dead = DeadLetterTopic(self.dead, **self.cluster.admin)
        while not (letters := [each async for each in dead.letters()]):
            await self.until(lambda: True)
        assert all("OSError: no" in each.error and each.worker for each in letters)
        return [each.value for each in letters]

    async def check_side_topic(self) -> None:
        resource = ConfigResource.topic(self.side_topic)
        found = (await self.admin.describe_configs([resource]))[resource]
        wanted = KEEP_ALL | {"flush.messages": "1000"}
        if self.task == "letter" and self.kind == "share":
            wanted["errors.deadletterqueue.group.enable"] = "true"
        assert {name: found[name].value for name in wanted} == wanted
        [topic] = await self.admin.describe_topics([self.side_topic])
        assert len(topic.partitions) == (PARTITION_COUNT if self.task == "delay" else 1)


async def a_permission_is_missing(case: Case, patch: pytest.MonkeyPatch) -> None:
    operation = "delete" if case.task == "delay" else "write"
    denial = Acl(
        f"User:{case.cluster.user}", operation, "topic", case.side_topic, "literal", "deny"
    )
    await case.admin.create_acls([denial])
    await case.create(f"{case.name}-known", {})
    await case.start()
    await case.submit()
    await case.is_held_up()
    await case.admin.delete_acls([AclFilter(*denial)])


async def the_side_topic_is_deleted(case: Case, patch: pytest.MonkeyPatch) -> None:
    await case.start()
    await case.submit()
    await case.arrived()
    await case.admin.delete_topics([case.side_topic])
    await case.until_exists(case.side_topic, False)
    case.expected.clear()
    await case.submit()
    await case.arrived()
    await case.check_side_topic()


async def the_clock_is_refused(case: Case, patch: pytest.MonkeyPatch) -> None:
    tomorrow = {"wall_clock": lambda: time.time() + 24 * 3600}
    patch.setattr(CopyProducer, "__init__", partialmethod(CopyProducer.__init__, **tomorrow))
    patch.setattr(transactions, "Producer", partial(Producer, **tomorrow))
    await case.start()
    await case.submit()


async def tuning_is_refused(case: Case, patch: pytest.MonkeyPatch) -> None:
    create_topics = side_topics.create_topics

    async def with_policy(network, topics, *arguments):
        [topic] = topics
        if "segment.bytes" in topic.configs or int(topic.configs["max.message.bytes"]) > 200_000:
            return [topic_outcome(topic.name, ErrorCode.POLICY_VIOLATION, None)]
        return await create_topics(network, topics, *arguments)

    patch.setattr(side_topics, "create_topics", with_policy)
    await case.start()
    await case.submit()
    await case.arrived()
    await case.check_side_topic()


async def the_record_just_fits(case: Case, patch: pytest.MonkeyPatch) -> None:
    await case.create(case.dead, LIMIT)
    await case.start()
    await case.submit(os.urandom(100_000 - 100))


async def only_its_codec_fits(case: Case, patch: pytest.MonkeyPatch) -> None:
    await case.create(case.dead, LIMIT)
    await case.start()
    await case.submit(os.urandom(40_000) * 8)  # It repeats beyond the window of gzip.
    await case.arrived()
    # A transaction has only one codec.
    is_pointer = (case.task, case.kind) == ("letter", "exactly_once")
    assert bool(case.worker.statistics.side_failures) == is_pointer


async def a_proxy_has_no_broker(case: Case, patch: pytest.MonkeyPatch) -> None:
    """New connections end at a proxy that hangs up after the handshake; open ones work."""
    proxy = await asyncio.start_server(lambda _, to: to.close(), "127.0.0.1", ssl=server_context())
    await case.stack.enter_async_context(proxy)
    address = proxy.sockets[0].getsockname()
    to_proxy = Connector(ssl.create_default_context(cadata=authority_pem()))

    class Route(Connector):
        pass

    async def connect(_, host, port, **options):
        return await to_proxy.connect(*address, **options)

    async def diagnose(_, host, port, *arguments):
        return await to_proxy.diagnose(*address, *arguments)

    security = dict(case.options)
    servers = security.pop("bootstrap_servers")
    direct = connector_of(security)
    await case.start(bootstrap_servers=servers, connector=Route(direct.tls, direct.login))
    await case.other_job()
    with patch.context() as outage:
        outage.setattr(Route, "connect", connect)
        outage.setattr(Route, "diagnose", diagnose)
        await case.submit()
        if (case.task, case.kind) != ("letter", "exactly_once"):  # Its producer is connected.
            await case.is_held_up()


FAILURES = {
    each.__name__: each
    for each in (
        a_permission_is_missing,
        the_side_topic_is_deleted,
        the_clock_is_refused,
        tuning_is_refused,
        the_record_just_fits,
        only_its_codec_fits,
        a_proxy_has_no_broker,
    )
}
CASES = list(
    product(FAILURES, ["delay", "letter"], ["classic", "consumer", "share", "exactly_once"])
)
SHORT = [
    ("a_permission_is_missing", "letter", "exactly_once"),
    ("the_side_topic_is_deleted", "delay", "consumer"),
    ("the_clock_is_refused", "delay", "classic"),
    ("tuning_is_refused", "delay", "classic"),
    ("the_record_just_fits", "letter", "consumer"),
    ("only_its_codec_fits", "letter", "classic"),
    ("a_proxy_has_no_broker", "letter", "share"),
]


@pytest.mark.long_except(
    "a_permission_is_missing-letter-exactly_once",
    "the_side_topic_is_deleted-delay-consumer",
    "only_its_codec_fits-letter-classic",
    "a_proxy_has_no_broker-letter-share",
)
@pytest.mark.parametrize("row", effort.variants(CASES, *SHORT), ids="-".join)
async def test_the_worker_goes_on_and_the_job_arrives_once(cluster, monkeypatch, row):
    failure, task, kind = row
    monkeypatch.setattr(supervisor, "MAX_BACKOFF_S", 0.05)
    monkeypatch.setattr(forwarder, "LOOK_EVERY_S", 0.05)
    async with AdminClient(**cluster.admin) as admin:
        case = Case(cluster, admin, task, kind)
        await case.prepare()
        async with case.stack:
            await FAILURES[failure](case, monkeypatch)
            assert await case.arrived() == case.expected
    assert len(case.calls) == len(set(case.calls))
