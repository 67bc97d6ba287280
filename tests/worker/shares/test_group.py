"""The configs that a worker gives its share group, and when it refuses to start."""

import uuid
from unittest import mock

import pytest

from minikafka import ConfigChange, ConfigResource, ErrorCode, KafkaError, ShareConsumer
from minikafka.client.share import group_setup
from minikafka.client.share.group_setup import COPY, ISOLATION, RESET, TOPIC, GroupSetup
from minikafka.worker.shares import group

DENIED, OTHER = ErrorCode.GROUP_AUTHORIZATION_FAILED, ErrorCode.POLICY_VIOLATION
COMPLETE = {
    RESET: "latest",
    ISOLATION: "read_committed",
    TOPIC: "dlq.chosen",
    COPY: "false",
}


@pytest.fixture
def prepare(shared_broker, admin):
    """Return a function that prepares a new group with some configs."""

    async def prepare(configs: dict[str, str], level="read_committed") -> group.GroupLimits:
        name, servers = uuid.uuid4().hex, shared_broker.bootstrap_servers
        changes = [ConfigChange(*each) for each in configs.items()]
        await admin.incremental_alter_configs({ConfigResource.group(name): changes})
        consumer = ShareConsumer(bootstrap_servers=servers, group_id=name)
        consumer._feed.hand_over()
        async with consumer:
            return await group.prepare_group(consumer._feed, name, "dead", level)

    return prepare


async def test_a_group_that_has_all_configs_needs_no_permission_to_change_them(prepare):
    with mock.patch.object(group_setup, "set_config", side_effect=KafkaError.of(DENIED)):
        limits = await prepare(COMPLETE | {group.LIMIT: "7", group.WINDOW: "300"})
    assert limits == (7, 300, "dlq.chosen")


@pytest.mark.parametrize(("missing", "code"), [*((e, DENIED) for e in COMPLETE), (COPY, OTHER)])
async def test_a_config_that_cannot_be_set_ends_the_start_with_its_cause(prepare, missing, code):
    refusal = mock.patch.object(group_setup, "set_config", side_effect=KafkaError.of(code))
    with refusal, pytest.raises(KafkaError) as raised:
        await prepare({name: value for name, value in COMPLETE.items() if name != missing})
    assert raised.value.code is code
    assert (missing in str(raised.value)) is (code is DENIED)


@pytest.mark.parametrize("code", [DENIED, OTHER])
async def test_configs_that_cannot_be_read_end_the_start(prepare, code):
    refusal = mock.patch.object(GroupSetup, "_describe", side_effect=KafkaError.of(code))
    with refusal, pytest.raises(KafkaError) as raised:
        await prepare(COMPLETE)
    assert raised.value.code is code


@pytest.mark.parametrize(
    ("name", "value"), [(group.RENEWAL, "false"), (ISOLATION, "read_uncommitted")]
)
async def test_a_conflicting_config_is_named(prepare, name, value):
    with pytest.raises(KafkaError, match=name):
        await prepare({name: value})


async def test_a_new_group_that_would_get_aborted_records_is_refused(prepare):
    refusal = mock.patch.object(group_setup, "set_config", side_effect=KafkaError.of(DENIED))
    with refusal, pytest.raises(KafkaError, match=f"{ISOLATION}=read_committed"):
        await prepare({name: value for name, value in COMPLETE.items() if name != ISOLATION}, None)
