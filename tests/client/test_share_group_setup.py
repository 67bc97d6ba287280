"""A share consumer or a worker sets up a new share group, so that it skips and drops no record.

tests/kafka runs some of these tests with Apache Kafka too.
"""

from collections.abc import Iterator
from unittest import mock

import pytest

from minikafka import (
    Acl,
    ConfigResource,
    Consumer,
    ErrorCode,
    KafkaError,
    KafkaTimeout,
    ShareConsumer,
    TopicPartition,
    Worker,
    sync,
)
from minikafka.broker.config.broker import STANDARD_AUTHORIZER
from minikafka.client.administration.configs import own_values
from minikafka.client.share import group_setup
from minikafka.client.share.group_setup import COPY, ISOLATION, RESET, TOPIC
from minikafka.errors import UnknownTopicOrPartition
from minikafka.testing.broker import Broker

from ..support.waiting import DEADLINE_MS, block_until, until
from .orders import Orders
from .orders import orders as orders
from .orders import servers as servers

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def own_broker() -> Iterator[Broker]:
    """A broker on which a resource without ACLs is open to all."""
    authorizer = f"authorizer.class.name={STANDARD_AUTHORIZER}"
    with Broker("-c", authorizer, "-c", "allow.everyone.if.no.acl.found=true") as broker:
        yield broker


def configs(orders: Orders) -> dict[str, str]:
    group = ConfigResource.group(orders.name)
    return own_values(orders.admin.describe_configs([group])[group])


def all_configs(orders: Orders) -> dict[str, str]:
    letters = f"dlq.{orders.name}"
    return {RESET: "earliest", ISOLATION: "read_committed", TOPIC: letters, COPY: "true"}


def write_aborted(orders: Orders) -> None:
    with sync.Producer(bootstrap_servers=orders.servers, transactional_id=orders.name) as producer:
        producer.begin_transaction()
        producer.send_and_wait(orders.name, b"aborted", partition=0)
        producer.abort_transaction()


def without_set_up(orders: Orders) -> ShareConsumer:
    """Return a member that leaves its group as it is, as those of other libraries do."""
    return ShareConsumer(orders.name, **orders.options, configure_group=False)


async def test_a_new_group_gets_the_waiting_records_and_no_aborted_ones(orders, caplog):
    write_aborted(orders)
    orders.write(10, partitions=1)
    values = []
    async with ShareConsumer(orders.name, **orders.options) as consumer:
        while len(values) < 10:
            values.append((record := await consumer.getone()).value)
            consumer.acknowledge(record)
    assert values == [b"%d" % number for number in range(10)]
    assert configs(orders) == all_configs(orders)
    assert "may drop records" not in caplog.text


async def test_a_record_that_fails_five_starts_becomes_a_dead_letter(orders):
    orders.write(1)
    for count in range(1, 6):
        async with ShareConsumer(orders.name, **orders.options) as consumer:
            assert (await consumer.getone()).delivery_count == count
    async with Consumer(f"dlq.{orders.name}", bootstrap_servers=orders.servers) as letters:
        assert (await letters.getone(DEADLINE_MS)).value == b"0"


@pytest.mark.parametrize(
    "chosen", [{RESET: "latest"}, {ISOLATION: "read_uncommitted"}, {COPY: "false"}], ids=str
)
async def test_configs_that_are_set_stay(orders, chosen):
    orders.admin.alter_configs({ConfigResource.group(orders.name): chosen})
    await until(lambda: configs(orders) == chosen)
    async with ShareConsumer(orders.name, **orders.options):
        assert configs(orders) == all_configs(orders) | chosen


def reset_offsets(orders: Orders) -> None:
    starts = {TopicPartition(orders.name, index): 0 for index in range(2)}

    def is_reset() -> bool:
        try:
            orders.admin.alter_share_group_offsets(orders.name, starts)
        except UnknownTopicOrPartition:  # Kafka's coordinators learn of a new topic a little later.
            return False
        return True

    block_until(is_reset)


@pytest.mark.parametrize("is_reset", [False, True])
async def test_a_group_that_has_begun_stays_as_it_is(orders, is_reset):
    orders.write(1)
    reset_offsets(orders)
    async with without_set_up(orders) as early:
        await early.getone()
    if is_reset:
        reset_offsets(orders)
    async with ShareConsumer(orders.name, **orders.options):
        assert configs(orders) == {}
    assert f"dlq.{orders.name}" not in orders.admin.list_topics()
    async with Worker(ShareConsumer(orders.name, **orders.options), print):
        assert configs(orders).keys() == {RESET, TOPIC, COPY}


async def check_set_up(orders: Orders, has_worker: bool) -> None:
    """Check that the next member gets the safe configs, and the first committed record."""
    seen = []
    consumer = ShareConsumer(orders.name, **orders.options)
    if has_worker:
        async with Worker(consumer, seen.append) as worker:
            await worker.run(until=lambda _: seen)
    else:
        async with consumer:
            seen.append(await consumer.getone())
    assert [each.value for each in seen] == [b"0"]
    assert configs(orders) == all_configs(orders)


@pytest.mark.parametrize("has_worker", [False, True])
async def test_a_group_that_has_only_joined_is_new(orders, has_worker):
    write_aborted(orders)
    orders.write(1)
    async with without_set_up(orders) as early:
        await until(early.assignment)
    await check_set_up(orders, has_worker)


@pytest.mark.parametrize("has_worker", [False, True])
async def test_a_group_that_was_only_reset_is_new(orders, has_worker):
    write_aborted(orders)
    orders.write(1)
    for _ in range(2):
        reset_offsets(orders)
    await check_set_up(orders, has_worker)


async def test_a_cluster_without_dead_letters_gets_the_other_configs(orders, monkeypatch, caplog):
    monkeypatch.setattr(group_setup, "DEAD_LETTER_VERSION", 3)  # as on an older Kafka
    async with ShareConsumer(orders.name, **orders.options):
        assert configs(orders).keys() == {RESET, ISOLATION}
    (warning,) = caplog.messages
    assert "the brokers write no dead letters" in warning


async def test_a_timeout_ends_the_start_and_the_next_one_sets_the_configs(orders):
    consumer = ShareConsumer(orders.name, **orders.options)
    failure = mock.patch.object(group_setup, "ensure_topic", side_effect=KafkaTimeout("late"))
    with failure, pytest.raises(KafkaTimeout):
        await consumer.start()
    async with consumer:
        assert configs(orders) == all_configs(orders)


@pytest.fixture
def guarded(own_broker: Broker) -> Iterator[Orders]:
    """A topic and its group, on the broker that follows ACLs."""
    with sync.AdminClient(**own_broker.client_options) as admin:
        yield Orders(own_broker.bootstrap_servers, admin)


def allow_only(orders: Orders, *operations: str) -> None:
    orders.admin.create_acls([Acl("User:*", each, "group", orders.name) for each in operations])


async def test_a_new_group_that_may_not_be_configured_is_refused(guarded):
    allow_only(guarded, "read")
    with pytest.raises(KafkaError, match="configure_group=False") as raised:
        await ShareConsumer(guarded.name, **guarded.options).start()
    assert raised.value.code is ErrorCode.GROUP_AUTHORIZATION_FAILED
    assert all(
        f"{name}={value}" in str(raised.value) for name, value in all_configs(guarded).items()
    )
    assert f"--consumer --share --topic {guarded.name} --group {guarded.name}" in str(raised.value)
    assert guarded.name not in {each.group_id for each in guarded.admin.list_groups()}


async def test_a_new_group_whose_dead_letter_topic_is_denied_is_refused(guarded):
    guarded.admin.create_acls([Acl("User:*", "describe", "topic", f"dlq.{guarded.name}")])
    with pytest.raises(KafkaError, match="configure_group=False") as raised:
        await ShareConsumer(guarded.name, **guarded.options).start()
    assert raised.value.code is ErrorCode.TOPIC_AUTHORIZATION_FAILED


async def test_a_config_that_a_policy_forbids_ends_the_start(orders):
    refusal = KafkaError.of(ErrorCode.POLICY_VIOLATION)
    with (
        mock.patch.object(group_setup, "set_config", side_effect=refusal),
        pytest.raises(KafkaError, match="configure_group=False"),
    ):
        await ShareConsumer(orders.name, **orders.options).start()


async def test_a_group_that_an_operator_has_configured_needs_no_permission_to_alter(guarded):
    guarded.admin.alter_configs({ConfigResource.group(guarded.name): all_configs(guarded)})
    allow_only(guarded, "read", "describe-configs")
    guarded.write(1)
    async with ShareConsumer(guarded.name, **guarded.options) as consumer:
        assert (await consumer.getone()).value == b"0"


async def test_a_group_that_has_begun_needs_only_the_permission_to_read(guarded):
    guarded.admin.alter_configs({ConfigResource.group(guarded.name): {RESET: "earliest"}})
    allow_only(guarded, "read")
    guarded.write(1)
    for options in {"configure_group": False}, {}:
        async with ShareConsumer(guarded.name, **guarded.options, **options) as consumer:
            assert (await consumer.getone()).value == b"0"


async def test_a_program_can_take_its_group_as_it_is(orders):
    config = {"bootstrap.servers": orders.servers, "group.id": orders.name}
    consumer = ShareConsumer.from_config(config | {"configure.group": "false"}, orders.name)
    async with consumer:
        assert configs(orders) == {}
    assert f"dlq.{orders.name}" not in orders.admin.list_topics()
    with pytest.raises(ValueError, match="configure_group"):
        Worker(consumer, print)
