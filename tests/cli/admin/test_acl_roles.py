"""The roles of `minikafka acl add` are enough for the new kinds of group, on a secured node."""

import asyncio
import re
from collections.abc import Iterator
from contextlib import closing

import confluent_kafka
import pytest

from minikafka import ConfigResource, ShareConsumer, Worker, sync
from minikafka.testing import Broker

from ...waiting import DEADLINE_MS, DEADLINE_S, block_until
from ..conftest import Command

APP = {"sasl.username": "app", "sasl.password": "secret"}


@pytest.fixture(scope="module")
def secured() -> Iterator[Broker]:
    with Broker("--secure") as broker:
        yield broker


@pytest.fixture
def grant(secured: Broker, minikafka: Command, monkeypatch: pytest.MonkeyPatch):
    """Return a function that gives a role to the user "app", and returns its settings."""
    secured.reset()
    secured.produce("mails", b"bad")
    with sync.AdminClient(**secured.client_options) as admin:
        admin.set_user("app", "secret")
    monkeypatch.setenv("MINIKAFKA_BOOTSTRAP", secured.bootstrap_servers)
    settings = secured.data_dir / "security" / "client.properties"
    monkeypatch.setenv("MINIKAFKA_CLIENT_CONFIG", str(settings))

    def run(*role: str) -> dict[str, str]:
        outcome = minikafka("acl", "add", "--user=app", *role, "--topic=mails", "--group=mailer")
        assert outcome.status == 0, outcome.err
        return secured.client_config | APP | {"group.id": "mailer"}

    return run


def test_the_consumer_role_covers_the_consumer_protocol(grant):
    settings = grant("--consumer") | {"group.protocol": "consumer", "auto.offset.reset": "earliest"}
    with sync.Consumer.from_config(settings | {"enable.auto.commit": "false"}) as ours:
        ours.subscribe(["mails"])
        assert ours.getone(DEADLINE_MS).value == b"bad"
    with closing(confluent_kafka.Consumer(settings)) as theirs:
        theirs.subscribe(["^mai.*"])
        assert theirs.poll(DEADLINE_S).value() == b"bad"
        assert [(each.offset, each.error) for each in theirs.commit(asynchronous=False)] == [
            (1, None)
        ]


def test_the_consumer_role_covers_a_share_group(secured, grant):
    with sync.AdminClient(**secured.client_options) as admin:
        earliest = {"share.auto.offset.reset": "earliest"}
        admin.alter_configs({ConfigResource.group("mailer"): earliest})
    with confluent_kafka.ShareConsumer(grant("--consumer")) as consumer:
        consumer.subscribe(["mails"])
        block_until(lambda: [each.value() for each in consumer.poll(0.1)] == [b"bad"])
        assert list(consumer.commit_sync().values()) == [None]


def test_the_worker_role_lets_a_share_worker_set_up_its_group_and_dead_letters(secured, grant):
    def fail(record) -> None:
        raise ValueError(record.value)

    async def work(settings: dict[str, str]) -> None:
        consumer = ShareConsumer.from_config(settings)
        consumer.subscribe(["mails"])
        async with asyncio.timeout(DEADLINE_S), Worker(consumer, fail, max_attempts=1) as worker:
            await worker.run(until=lambda now: now.failed)

    log_before = secured.log
    asyncio.run(work(grant("--worker", "--share")))
    assert [each.value for each in secured.records("dlq.mailer")] == [b"bad"]
    with sync.AdminClient(**secured.client_options) as admin:
        group = ConfigResource.group("mailer")
        configs = admin.describe_configs([group])[group]
    assert configs["errors.deadletterqueue.topic.name"].value == "dlq.mailer"
    denials = re.findall(r"to allow it: .* --operation (.*)", secured.log.removeprefix(log_before))
    assert set(denials) == {"describe-configs --cluster"}  # for a prefix other than "dlq."
