"""OffsetFetch: the committed offsets of one group, or from version 8 on of several.

Unknown groups, and partitions without a committed offset, are not errors: their offset is -1. A
consumer that asks for stable offsets gets UNSTABLE_OFFSET_COMMIT for partitions whose offset an
open transaction may still change, and asks again (KIP-447). A member of a consumer group
names itself, and must have its current epoch (KIP-848).

The offsets of a former coordinator would make a consumer repeat or skip records. So if a request
names partitions, as consumers do, or asks for stable offsets, the coordinator first confirms that
it has no successor. Tools that list all offsets of a group do not wait for that.

Two clients misread Kafka's response of a node that does not coordinate the group, or is loading it:

- aiokafka reads only the errors of partitions. Without one, it concludes that nothing is committed,
  and skips its backlog. So the versions with one group repeat the error in each partition, or in a
  placeholder if the request names none.
- After NOT_COORDINATOR, librdkafka's consumer never asks again, and so reads nothing. Its admin
  client crashes (librdkafka issue 5040). `_refuse_librdkafka` has the response that suits both.
"""

import asyncio
from collections.abc import Collection, Coroutine, Iterator, Mapping, Sequence
from functools import partial
from typing import Any, NamedTuple

from ...protocol.api.offset_fetch import (
    NO_OFFSET,
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchResponse,
    OffsetFetchResponseGroup,
    OffsetFetchResponsePartition,
    OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic,
    OffsetFetchResponseTopics,
)
from ...protocol.errors import ErrorCode
from ...protocol.primitives import NO_EPOCH, ZERO_UUID
from ..config.options import shown
from ..group.kind import Identity
from ..group.offsets import CommittedOffset, Offsets
from ..log.topic_partition import TopicPartition
from ..metadata.image import Image, TopicImage
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..requests.permissions import DESCRIBE, TOPIC, Access
from ..runtime.outcome import outcome
from ..runtime.step_type import Steps
from ..runtime.steps import finish
from .shared.topics import find_topic

FIRST_VERSION_WITH_GROUPS = 8
FIRST_VERSION_WITH_TOP_ERROR = 2
FIRST_VERSION_BY_ID = 10
NOTHING = CommittedOffset(NO_OFFSET, NO_EPOCH, "", 0)
PLACEHOLDER = "", (-1,)
"""A topic and its partitions that cannot exist, to carry the error of a group."""
ASK_AGAIN = CommittedOffset(-1000, NO_EPOCH, "", 0)
"""What librdkafka gets beside UNSTABLE_OFFSET_COMMIT: its RD_KAFKA_OFFSET_STORED. If its assignment
has changed since the request, it starts at the offset of the response despite the error. From this
one it asks again, whereas -1 would reset its position (`rd_kafka_assignment_apply_offsets`)."""
CLOSE_DELAY_S = 0.2
"""Time for the responses to leave before librdkafka's connection is closed."""


class RequestedTopic(NamedTuple):
    """A topic in an OffsetFetch request, and the result of its lookup."""

    name: str
    topic_id: bytes
    error_code: ErrorCode
    partitions: Sequence[int]


class GroupOffsets(NamedTuple):
    """The offsets of a group, and the partitions whose offsets are withheld as unstable."""

    offsets: Offsets
    access: Access
    unstable: Collection[TopicPartition] = ()
    withheld: CommittedOffset = NOTHING
    """Stands for an offset that the client should ask for again."""
    refusal: ErrorCode = ErrorCode.NONE
    """The error for all partitions, beside that of the group."""

    def by_topic(self) -> list[tuple[str, Sequence[int]]]:
        """Return the partitions with offsets, of the topics that the client may describe."""
        topics = self.offsets.by_topic().items()
        return [each for each in topics if self.access.allows(DESCRIBE, TOPIC, each[0])]

    def read(self, topic: str, index: int) -> tuple[CommittedOffset, ErrorCode]:
        """Return the committed offset of a partition, or a substitute and why it is withheld."""
        if self.refusal:
            return self.withheld, self.refusal
        if error := self.access.refuse(DESCRIBE, TOPIC, topic):
            return NOTHING, error
        if (topic, index) in self.unstable:
            return self.withheld, ErrorCode.UNSTABLE_OFFSET_COMMIT
        return self.offsets.find(topic, index) or NOTHING, ErrorCode.NONE


def handle(
    exchange: Exchange, request: OffsetFetchRequest, context: Context
) -> Steps[OffsetFetchResponse] | Coroutine[Any, Any, OffsetFetchResponse]:
    """Return the committed offsets of each group, from memory: it has only replicated offsets."""
    names_partitions = any(each.topics for each in request.groups) or request.topics
    if request.require_stable or names_partitions:
        return _confirm_and_fetch(exchange, request, context)
    return _fetch(exchange, request, context, {})


async def _confirm_and_fetch(
    exchange: Exchange, request: OffsetFetchRequest, context: Context
) -> OffsetFetchResponse:
    errors: dict[str, ErrorCode] = {}
    for group_id in [each.group_id for each in request.groups] or [request.group_id]:
        confirm = partial(context.groups.confirm, group_id, result=ErrorCode.NONE)
        errors[group_id] = await outcome(confirm)
    return await finish(_fetch(exchange, request, context, errors))


def _fetch(
    exchange: Exchange,
    request: OffsetFetchRequest,
    context: Context,
    errors: Mapping[str, ErrorCode],
) -> Steps[OffsetFetchResponse]:
    """Read the offsets of the groups, except for those that have an error in `errors`."""
    if exchange.version >= FIRST_VERSION_WITH_GROUPS:
        response = OffsetFetchResponse()
        for wanted in request.groups:
            group = _fetch_group(wanted, request.require_stable, exchange, context, errors)
            response.groups.append(group)
            yield 1 + sum(len(topic.partitions) for topic in group.topics)
        return response
    error, found = _find(
        request.group_id, Identity(""), request.require_stable, exchange, context, errors
    )
    topics = request.topics
    if topics is None:
        asked = [PLACEHOLDER] if error else found.by_topic()
    else:
        asked = [(topic.name, topic.partition_indexes) for topic in topics]
    return OffsetFetchResponse(
        error_code=error if exchange.version >= FIRST_VERSION_WITH_TOP_ERROR else ErrorCode.NONE,
        topics=[
            OffsetFetchResponseTopic(
                name=name,
                partitions=[
                    _old_partition(index, *found.read(name, index)) for index in partitions
                ],
            )
            for name, partitions in asked
        ],
    )


def _find(
    group_id: str,
    sender: Identity,
    require_stable: bool,
    exchange: Exchange,
    context: Context,
    errors: Mapping[str, ErrorCode],
) -> tuple[ErrorCode, GroupOffsets]:
    access, is_librdkafka = exchange.session.access, exchange.session.is_librdkafka
    found = errors.get(group_id) or context.groups.find(group_id)
    if isinstance(found, ErrorCode):
        if is_librdkafka:
            return _refuse_librdkafka(group_id, found, exchange)
        refusal = found if exchange.version < FIRST_VERSION_WITH_GROUPS else ErrorCode.NONE
        return found, GroupOffsets(Offsets(), access, refusal=refusal)
    if found is not None and (error := found.group.check_fetch(sender)):
        return error, GroupOffsets(Offsets(), access)
    offsets = Offsets() if found is None else found.offsets
    unstable = offsets.pending() if require_stable else ()
    withheld = ASK_AGAIN if is_librdkafka else NOTHING
    return ErrorCode.NONE, GroupOffsets(offsets, access, unstable, withheld)


def _refuse_librdkafka(
    group_id: str, error: ErrorCode, exchange: Exchange
) -> tuple[ErrorCode, GroupOffsets]:
    """Make its consumer ask again, and give its admin client an error that it survives.

    The consumer looks for the coordinator when its connection closes. But it needs the response
    first: if its assignment has changed, it repeats only requests with unstable offsets.
    """
    if error is ErrorCode.NOT_COORDINATOR:
        reason = f"this broker does not coordinate the group {shown(group_id)}"
        asyncio.get_running_loop().call_later(CLOSE_DELAY_S, exchange.close, reason)
    access, refusal = exchange.session.access, ErrorCode.UNSTABLE_OFFSET_COMMIT
    found = GroupOffsets(Offsets(), access, withheld=ASK_AGAIN, refusal=refusal)
    return ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, found


def _old_partition(
    index: int, committed: CommittedOffset, error: ErrorCode
) -> OffsetFetchResponsePartition:
    return OffsetFetchResponsePartition(
        partition_index=index,
        committed_offset=committed.offset,
        committed_leader_epoch=committed.leader_epoch,
        metadata=committed.metadata,
        error_code=error,
    )


def _fetch_group(
    group: OffsetFetchRequestGroup,
    require_stable: bool,
    exchange: Exchange,
    context: Context,
    errors: Mapping[str, ErrorCode],
) -> OffsetFetchResponseGroup:
    sender = Identity(group.member_id or "", None, group.member_epoch)
    error, found = _find(group.group_id, sender, require_stable, exchange, context, errors)
    if error and not found.refusal:
        return OffsetFetchResponseGroup(group_id=group.group_id, topics=[], error_code=error)
    return OffsetFetchResponseGroup(
        group_id=group.group_id,
        error_code=error,
        topics=[
            OffsetFetchResponseTopics(
                name=wanted.name,
                topic_id=wanted.topic_id,
                partitions=[_partition(index, wanted, found) for index in wanted.partitions],
            )
            for wanted in _wanted(group, exchange.version, found, context.controller.image)
        ],
    )


def _wanted(
    group: OffsetFetchRequestGroup, version: int, offsets: GroupOffsets, image: Image
) -> Iterator[RequestedTopic]:
    """Yield the topics that a group's request names; if it names none, all with offsets.

    In versions with topic ids, the latter omit deleted topics, which have no id.
    """
    by_id = version >= FIRST_VERSION_BY_ID
    if group.topics is None:
        for name, partitions in offsets.by_topic():
            topic = image.topics.get(name)
            if topic is not None or not by_id:
                topic_id = ZERO_UUID if topic is None else topic.topic_id
                yield RequestedTopic(name, topic_id, ErrorCode.NONE, partitions)
        return
    for asked in group.topics:
        if not by_id:
            yield RequestedTopic(asked.name, ZERO_UUID, ErrorCode.NONE, asked.partition_indexes)
            continue
        found = find_topic(image, asked.name, asked.topic_id)
        name = found.name if isinstance(found, TopicImage) else ""
        error = ErrorCode.NONE if isinstance(found, TopicImage) else found
        yield RequestedTopic(name, asked.topic_id, error, asked.partition_indexes)


def _partition(
    index: int, wanted: RequestedTopic, found: GroupOffsets
) -> OffsetFetchResponsePartitions:
    committed, error = NOTHING, wanted.error_code
    if not error:
        committed, error = found.read(wanted.name, index)
    return OffsetFetchResponsePartitions(
        partition_index=index,
        committed_offset=committed.offset,
        committed_leader_epoch=committed.leader_epoch,
        metadata=committed.metadata,
        error_code=error,
    )
