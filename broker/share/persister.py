"""Reaches the share coordinator of a share partition: by a call on this node, else by a request.

The methods are those of `ShareCoordinator`. They create `__share_group_state` if necessary, and
retry while the coordinator moves, loads or does not respond. If an attempt fails after TIMEOUT_MS,
they return COORDINATOR_NOT_AVAILABLE; then, as after a cancellation, a change may still take
effect. An attempt on this node ends at the latest when the coordinator stops leading.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, cast

from ...protocol.api import delete_share_group_state as delete_api
from ...protocol.api import initialize_share_group_state as initialize_api
from ...protocol.api import read_share_group_state as read_api
from ...protocol.api import read_share_group_state_summary as summary_api
from ...protocol.api import response_class
from ...protocol.api import write_share_group_state as write_api
from ...protocol.errors import ErrorCode
from ...protocol.primitives import NO_EPOCH
from ...protocol.schema import schema_of
from ..coordinator.node_parts import NodeParts
from ..coordinator.registry import SHARE_STATE_TOPIC
from ..peers.leaders import coordinator_of
from ..replica.partition import NO_LEADER
from .coordinator import ShareCoordinator
from .records import batches_as, batches_of
from .state import SharePartitionKey, ShareState, ShareSummary, StateBatch

TIMEOUT_MS = 30_000
FIRST_BACKOFF_MS = 5
MAX_BACKOFF_MS = 250
_RETRIABLE = (
    ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
    ErrorCode.NOT_COORDINATOR,
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,  # The coordinator does not know a new topic yet.
)


class Persister:
    """Reads and changes the states of share partitions, wherever their coordinators are."""

    def __init__(self, parts: NodeParts) -> None:
        self._parts = parts
        self._creating_topic = asyncio.Lock()

    async def initialize(
        self, key: SharePartitionKey, state_epoch: int, start_offset: int
    ) -> ErrorCode:
        """Start a state epoch; FENCED_STATE_EPOCH if a later one has started."""
        return await self._call(
            key,
            lambda local: local.initialize(key, state_epoch, start_offset),
            lambda: _initialize_request(key, state_epoch, start_offset),
            lambda _: ErrorCode.NONE,
        )

    async def reset(self, key: SharePartitionKey, start_offset: int) -> ErrorCode:
        """Start the next state epoch, in which all records from `start_offset` on are available."""
        summary = await self.summarize(key)
        if isinstance(summary, ErrorCode):
            return summary
        return await self.initialize(key, summary.state_epoch + 1, start_offset)

    async def read(self, key: SharePartitionKey, leader_epoch: int) -> ShareState | ErrorCode:
        """Return the state to the partition's leader, and fence its predecessors."""
        return await self._call(
            key,
            lambda local: local.read(key, leader_epoch),
            lambda: _read_request(key, leader_epoch),
            lambda found: ShareState(
                found.state_epoch, leader_epoch, found.start_offset, batches_of(found.state_batches)
            ),
        )

    async def write(
        self,
        key: SharePartitionKey,
        state_epoch: int,
        leader_epoch: int,
        start_offset: int,
        batches: Sequence[StateBatch],
    ) -> ErrorCode:
        """Store changes; return NONE when they are replicated. `ShareState` has the rules."""
        return await self._call(
            key,
            lambda local: local.write(key, state_epoch, leader_epoch, start_offset, batches),
            lambda: _write_request(key, state_epoch, leader_epoch, start_offset, batches),
            lambda _: ErrorCode.NONE,
        )

    async def delete(self, key: SharePartitionKey) -> ErrorCode:
        """Delete a state, if there is one."""
        return await self._call(
            key,
            lambda local: local.delete(key),
            lambda: _delete_request(key),
            lambda _: ErrorCode.NONE,
        )

    async def summarize(self, key: SharePartitionKey) -> ShareSummary | ErrorCode:
        """Return the epochs and the progress of a share partition."""
        return await self._call(
            key,
            lambda local: local.summarize(key),
            lambda: _summary_request(key),
            lambda found: ShareSummary(*(getattr(found, name) for name in ShareSummary._fields)),
        )

    async def _call[T](
        self,
        key: SharePartitionKey,
        call: Callable[[ShareCoordinator], Awaitable[T | ErrorCode]],
        request: Callable[[], object],
        read_result: Callable[[Any], T],
    ) -> T | ErrorCode:
        """Repeat an operation until it has a result; `read_result` gets a response's partition."""
        parts, backoff_ms = self._parts, FIRST_BACKOFF_MS
        deadline_s = parts.loop.time() + TIMEOUT_MS / 1000
        while parts.image.has_partition(key.topic_id, key.partition):
            if SHARE_STATE_TOPIC not in parts.image.topics:
                await self._create_topic()
            node_id = self._coordinator_id(key)
            if node_id == parts.config.node_id:
                local = cast(ShareCoordinator, parts.local_coordinator(SHARE_STATE_TOPIC))
                result = await call(local)
            else:
                found = await self._send(node_id, key, request())
                result = found if isinstance(found, ErrorCode) else read_result(found)
            if result not in _RETRIABLE:
                return result
            if parts.loop.time() >= deadline_s:
                return ErrorCode.COORDINATOR_NOT_AVAILABLE
            await asyncio.sleep(backoff_ms / 1000)
            backoff_ms = min(2 * backoff_ms, MAX_BACKOFF_MS)
        return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION

    async def _create_topic(self) -> None:
        """Create the topic, or wait for the attempt of another operation."""
        is_first = not self._creating_topic.locked()
        async with self._creating_topic:
            if is_first:
                await self._parts.create_topic(SHARE_STATE_TOPIC, {})

    def _coordinator_id(self, key: SharePartitionKey) -> int:
        return coordinator_of(self._parts.image, SHARE_STATE_TOPIC, key.coordinator_key)

    async def _send(self, node_id: int, key: SharePartitionKey, request: object) -> Any:
        """Return the only partition of the response, or an error."""
        if node_id == NO_LEADER:
            return ErrorCode.COORDINATOR_NOT_AVAILABLE
        response_type = cast(type[Any], response_class(schema_of(type(request)).key))
        response = await self._parts.brokers.ask(
            node_id, request, response_type, lambda: self._coordinator_id(key) == node_id
        )
        if response is None:
            return ErrorCode.COORDINATOR_NOT_AVAILABLE
        found = response.results[0].partitions[0]
        return ErrorCode(found.error_code) if found.error_code else found


def _initialize_request(key: SharePartitionKey, state_epoch: int, start_offset: int) -> object:
    partition = initialize_api.InitializeShareGroupStateRequestPartition(
        partition=key.partition, state_epoch=state_epoch, start_offset=start_offset
    )
    topic = initialize_api.InitializeShareGroupStateRequestTopic(
        topic_id=key.topic_id, partitions=[partition]
    )
    return initialize_api.InitializeShareGroupStateRequest(group_id=key.group_id, topics=[topic])


def _read_request(key: SharePartitionKey, leader_epoch: int) -> object:
    partition = read_api.ReadShareGroupStateRequestPartition(
        partition=key.partition, leader_epoch=leader_epoch
    )
    topic = read_api.ReadShareGroupStateRequestTopic(topic_id=key.topic_id, partitions=[partition])
    return read_api.ReadShareGroupStateRequest(group_id=key.group_id, topics=[topic])


def _write_request(
    key: SharePartitionKey,
    state_epoch: int,
    leader_epoch: int,
    start_offset: int,
    batches: Sequence[StateBatch],
) -> object:
    partition = write_api.WriteShareGroupStateRequestPartition(
        partition=key.partition,
        state_epoch=state_epoch,
        leader_epoch=leader_epoch,
        start_offset=start_offset,
        state_batches=batches_as(write_api.WriteShareGroupStateRequestBatch, batches),
    )
    topic = write_api.WriteShareGroupStateRequestTopic(
        topic_id=key.topic_id, partitions=[partition]
    )
    return write_api.WriteShareGroupStateRequest(group_id=key.group_id, topics=[topic])


def _delete_request(key: SharePartitionKey) -> object:
    partition = delete_api.DeleteShareGroupStateRequestPartition(partition=key.partition)
    topic = delete_api.DeleteShareGroupStateRequestTopic(
        topic_id=key.topic_id, partitions=[partition]
    )
    return delete_api.DeleteShareGroupStateRequest(group_id=key.group_id, topics=[topic])


def _summary_request(key: SharePartitionKey) -> object:
    partition = summary_api.ReadShareGroupStateSummaryRequestPartition(
        partition=key.partition, leader_epoch=NO_EPOCH
    )
    topic = summary_api.ReadShareGroupStateSummaryRequestTopic(
        topic_id=key.topic_id, partitions=[partition]
    )
    return summary_api.ReadShareGroupStateSummaryRequest(group_id=key.group_id, topics=[topic])
