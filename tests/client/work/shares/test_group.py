"""The configs that a worker gives its share group, and when it refuses to start."""

import uuid
from unittest import mock

import pytest

from minikafka import ConfigChange, ConfigResource, ErrorCode, KafkaError, ShareConsumer
from minikafka.client.work.shares import group

DENIED, OTHER = ErrorCode.GROUP_AUTHORIZATION_FAILED, ErrorCode.POLICY_VIOLATION
COMPLETE = {
    group.RESET: "latest",
    group.ISOLATION: "read_committed",
    group.TOPIC: "dlq.chosen",
    group.COPY: "false",
}


@pytest.fixture
def prepare(shared_broker, admin):
    """Return a function that prepares a new group with some configs."""

    async def prepare(configs: dict[str, str]) -> group.GroupLimits:
        name, servers = uuid.uuid4().hex, shared_broker.bootstrap_servers
        changes = [ConfigChange(*each) for each in configs.items()]
        await admin.incremental_alter_configs({ConfigResource.group(name): changes})
        consumer = ShareConsumer(bootstrap_servers=servers, group_id=name)
        feed = mock.Mock(consumer=consumer, known_servers=lambda: servers, topics=list)
        return await group.prepare_group(feed, name, "dead", "read_committed")

    return prepare


async def test_a_group_that_has_all_configs_needs_no_permission_to_change_them(prepare):
    with mock.patch.object(group, "set_config", side_effect=KafkaError.of(DENIED)):
        limits = await prepare(COMPLETE | {group.LIMIT: "7", group.WINDOW: "300"})
    assert limits == (7, 300, "dlq.chosen")


@pytest.mark.parametrize(
    ("missing", "code"), [*((e, DENIED) for e in COMPLETE), (group.COPY, OTHER)]
)
async def test_a_config_that_cannot_be_set_ends_the_start_with_its_cause(prepare, missing, code):
    refusal = mock.patch.object(group, "set_config", side_effect=KafkaError.of(code))
    with refusal, pytest.raises(KafkaError) as raised:
        await prepare({name: value for name, value in COMPLETE.items() if name != missing})
    assert raised.value.code is code
    assert (missing in str(raised.value)) is (code is DENIED)


@pytest.mark.parametrize("code", [DENIED, OTHER])
async def test_configs_that_cannot_be_read_end_the_start(prepare, code):
    refusal = mock.patch.object(group._Setup, "describe_configs", side_effect=KafkaError.of(code))
    with refusal, pytest.raises(KafkaError) as raised:
        await prepare(COMPLETE)
    assert raised.value.code is code


@pytest.mark.parametrize(
    ("name", "value"), [(group.RENEWAL, "false"), (group.ISOLATION, "read_uncommitted")]
)
async def test_a_conflicting_config_is_named(prepare, name, value):
    with pytest.raises(KafkaError, match=name):
        await prepare({name: value})
