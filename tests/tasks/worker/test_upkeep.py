"""What a worker sets up before its first job, when the cluster refuses or another is faster."""

from contextlib import nullcontext
from unittest import mock

import pytest

from minikafka import ConfigChange, ConfigResource, ErrorCode, KafkaError
from minikafka.client.share.group_setup import COPY, LIMIT, WINDOW
from minikafka.tasks.progress import GroupKind
from minikafka.tasks.worker import upkeep


@pytest.fixture
async def admin(queue):
    async with upkeep.Upkeep(queue, mock.Mock()) as started:
        yield started


async def test_chosen_limits_stay_but_dead_letters_always_get_a_copy(queue, admin):
    group = ConfigResource.group(queue.names.group)
    changes = [ConfigChange(LIMIT, "3"), ConfigChange(COPY, "false")]
    await admin.incremental_alter_configs({group: changes})
    await admin.prepare()
    found = (await admin.describe_configs([group]))[group]
    assert [found[name].value for name in (LIMIT, WINDOW, COPY)] == ["3", "4000", "true"]


async def test_a_round_of_deletions_creates_a_missing_topic(queue, admin):
    await admin._delete_finished()
    assert queue.names.topic in await admin.list_topics()


async def test_no_worker_starts_if_retention_might_delete_jobs(admin):
    with mock.patch.object(upkeep, "keep_all", return_value=False), pytest.raises(KafkaError):
        await admin.prepare()


@pytest.mark.parametrize("then", [None, GroupKind(True, 1), GroupKind(False, 1)], ids=str)
async def test_an_old_group_that_cannot_be_deleted_must_have_been_replaced(admin, then):
    admin.delete_groups = mock.AsyncMock(side_effect=KafkaError.of(ErrorCode.NON_EMPTY_GROUP))
    kinds = mock.patch.object(upkeep, "group_kind", side_effect=[GroupKind(False, 0), then])
    with kinds, pytest.raises(KafkaError) if then and not then.is_share else nullcontext():
        await admin.prepare()
