"""An admin client, and the partitions that its tests use."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from minikafka import AdminClient, ErrorCode, KafkaError, TopicPartition
from minikafka.broker.config.broker import STANDARD_AUTHORIZER
from minikafka.hosting.addresses import format_address

from ...broker.in_process import serving

FULL, EMPTY = TopicPartition("orders", 0), TopicPartition("orders", 1)


@asynccontextmanager
async def administering(data_dir: Path) -> AsyncIterator[AdminClient]:
    """Run a node with an authorizer, and an admin client for it."""
    options = {"authorizer_class_name": STANDARD_AUTHORIZER, "super_users": "User:ANONYMOUS"}
    async with (
        serving(data_dir, **options) as node,
        AdminClient(bootstrap_servers=format_address(*node.address)) as admin,
    ):
        yield admin


async def code_of(call) -> ErrorCode:
    with pytest.raises(KafkaError) as raised:
        await call
    return raised.value.code
