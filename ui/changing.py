"""The changes that the web UI makes to a cluster.

Each takes the JSON object of a request, and returns one for the response. Each opens connections of
its own, because changes are rare. Raises ValueError for a missing or wrong field, and the cluster's
errors.

A destructive change has two requests. With `dry_run`, the first returns a plan for the page to
show. The second carries that plan, and changes nothing that it does not name.
"""

from base64 import b64decode
from collections.abc import Mapping, Sequence
from typing import Any, Final, cast

from ..client.admin import AdminClient, ConfigChange, ConfigResource, NewTopic
from ..client.administration.positions import (
    Position,
    Positions,
    find_group,
    in_whole_topics,
    is_share_group,
    read_offsets,
    read_positions,
    write_offsets,
)
from ..client.administration.resets import apply_reset, plan_reset
from ..client.administration.start_position import AtOffset, AtTime, Beginning, End, StartPosition
from ..client.errors import CannotConnect, KafkaTimeout
from ..client.network.requests import EARLIEST, LATEST
from ..client.producer import Acks, Producer
from ..client.record import OffsetAndMetadata
from ..protocol.api.describe_configs import ConfigResourceType
from ..protocol.api.incremental_alter_configs import AlterConfigOperation
from ..protocol.records import RecordHeader
from ..protocol.topic_names import refuse_internal_name
from ..protocol.topic_partition import TopicPartition
from ..tasks.admin.admin import QueueAdmin
from ..tasks.admin.deleting import (
    Deletion,
    delete_exactly,
    deletions_of,
    require_deletable,
    require_group_deletable,
    require_group_resettable,
    require_safe_configs,
    require_same_topic,
    topic_to_empty,
)
from ..worker.dead_letters.letter import DeadLetter
from .reading import CLIENT_ID, ClusterReader, Fields

REQUEST_TIMEOUT_MS: Final = 10_000
DELIVERY_TIMEOUT_MS: Final = 30_000
"""Longer than a follower that does not respond stays in sync: a record waits for it."""
BROKER_DEFAULT: Final = -1
MAX_INT16: Final = 2**15 - 1
MAX_INT32: Final = 2**31 - 1
MAX_INT64: Final = 2**63 - 1
FIXED_STARTS: Final = {"beginning": Beginning(), "end": End()}
STARTS_WITH_VALUE: Final = {"offset": AtOffset, "timestamp": AtTime}


class _Producer(Producer):
    def leader_epoch(self, topic: str, partition: int) -> int:
        """Return the epoch of the leader that gets its records; responses do not contain it."""
        return self._require_running().network.metadata.leader_epoch(topic, partition)


class ClusterChanger:
    """Changes one cluster."""

    def __init__(self, cluster: ClusterReader) -> None:
        self._cluster = cluster

    async def create_topic(self, body: Fields) -> Fields:
        """Create a topic: name, and optionally partitions, replication_factor and configs."""
        name = _required(body, "name", str)
        if reason := refuse_internal_name(name):
            raise ValueError(reason)
        configs: Fields = _optional(body, "configs", dict) or {}
        topic = NewTopic(
            name,
            _count(body, "partitions", MAX_INT32),
            _count(body, "replication_factor", MAX_INT16),
            _texts(configs),
        )
        async with await self.new_admin() as admin:
            await admin.create_topics([topic])
        return {"name": name}

    async def delete_topic(self, name: str, body: Fields) -> Fields:
        """Delete a topic with its delayed records, if it has the optional `topic_id`.

        With `dry_run`, only check that.
        """
        async with await self.new_admin() as admin:
            await require_deletable(admin, [name])
            if topic_id := _optional(body, "topic_id", str):
                await require_same_topic(admin, name, topic_id)
            if not _optional(body, "dry_run", bool):
                await admin.delete_topics([name])
        return {"name": name}

    async def delete_records(self, name: str, body: Fields) -> Fields:
        """With `dry_run`, return the `deletions` that empty a topic; otherwise carry these out."""
        async with await self.new_admin() as admin:
            topic = await topic_to_empty(admin, name)
            if not _optional(body, "dry_run", bool):
                await delete_exactly(admin, deletions_in(body, [name]))
                return {"name": name}
            names = [TopicPartition(name, each.index) for each in topic.partitions]
            starts = await admin.list_offsets(dict.fromkeys(names, EARLIEST))
            ends = await admin.list_offsets(dict.fromkeys(names, LATEST))
        offsets = {each: range(starts[each].offset, ends[each].offset) for each in names}
        return {"deletions": deletion_rows(deletions_of([topic], offsets))}

    async def produce(self, topic: str, body: Fields) -> Fields:
        """Write a record: value, key, headers and partition, all optional.

        Contents are {"text": …}, {"base64": …} or null, and headers are [[name, content], …]. With
        `acks` 1, only the leader must have the record; by default, all in-sync replicas.
        """
        try:
            return await self._produce(topic, body)
        except (CannotConnect, KafkaTimeout) as error:
            # The causes are many, so the page translates only this first part.
            raise type(error)(f"the cluster has not acknowledged the record: {error}") from error

    async def _produce(self, topic: str, body: Fields) -> Fields:
        value, key = _content(body.get("value")), _content(body.get("key"))
        pairs: list[Any] = _optional(body, "headers", list) or []
        headers = [_header(each) for each in pairs]
        partition = _optional(body, "partition", int)
        async with _Producer(
            bootstrap_servers=await self._cluster.find_server(),
            connector=self._cluster.connector,
            client_id=CLIENT_ID,
            acks=cast(Acks, body.get("acks", "all")),  # The producer checks it.
            linger_ms=0,
            request_timeout_ms=REQUEST_TIMEOUT_MS,
            delivery_timeout_ms=DELIVERY_TIMEOUT_MS,
            max_block_ms=REQUEST_TIMEOUT_MS,
        ) as producer:
            await self._cluster.find_partition(topic, partition or 0)  # Else it may be created.
            written = await producer.send_and_wait(topic, value, key, headers, partition)
            epoch = producer.leader_epoch(topic, written.partition)
        return {"partition": written.partition, "offset": written.offset, "leader_epoch": epoch}

    async def resend_dead_letters(self, topic: str, body: Fields) -> Fields:
        """Resend dead letters: all, or those with a `partition`, an `offset` or an `error`.

        With `dry_run`, only count them. The result also counts the letters that were skipped, by
        reason. Its `topic_id` and its `ends`, as [[partition, offset], …], leave later letters out
        of another request.
        """
        async with QueueAdmin(
            bootstrap_servers=await self._cluster.find_server(),
            connector=self._cluster.connector,
            client_id=CLIENT_ID,
            request_timeout_ms=REQUEST_TIMEOUT_MS,
        ) as admin:
            [found] = await admin.describe_topics([topic])
            if topic_id := _optional(body, "topic_id", str):
                await require_same_topic(admin, topic, topic_id)
            letters = await admin.letters_of(topic)
        selection = {
            "partition": _optional(body, "partition", int),
            "offset": _optional(body, "offset", int),
            "error": _optional(body, "error", str),
        }
        pending = [
            (each.partition, each.offset, each.original_topic, _lacks_original(each))
            async for each in letters.select(**selection)
            if not each.is_resent
        ]
        ends = {partition: offset + 1 for partition, offset, _, _ in pending}
        if "ends" in body:
            ends = dict(_numbers(body, "ends", 2))
        is_dry_run = bool(_optional(body, "dry_run", bool))
        result = await letters.resend(**selection, ends=ends, dry_run=is_dry_run)
        pending = [each for each in pending if each[1] < ends.get(each[0], 0)]
        return result._asdict() | {
            # A resend only logs these letters.
            "without_original": sum(lacks for *_, lacks in pending),
            "topics": sorted({name for *_, name, lacks in pending if not lacks}),
            "ends": [*ends.items()],
            "topic_id": found.id.hex(),
        }

    async def reset_offsets(self, group: str, body: Fields) -> Fields:
        """Reset the committed offsets or the start offsets of a group without members.

        `to` is "beginning", "end", "offset" or "timestamp"; the last two need a number as `value`.
        `topic` and `partition` restrict the change. With `dry_run`, only return the new offsets.
        A request with just these `partitions` sets them.
        """
        start = None if "partitions" in body else _start_position(body)
        topic, partition = _optional(body, "topic", str), _optional(body, "partition", int)
        async with await self.new_admin() as admin:
            await require_group_resettable(admin, group)
            is_share = is_share_group(await find_group(admin, group))
            positions = await read_positions(admin, group, is_share)
            if start is None:
                await write_offsets(
                    admin, group, is_share, _planned_offsets(group, body, positions)
                )
                return {"partitions": body["partitions"]}
            if topic is None:
                names = await in_whole_topics(admin, positions)
            else:
                (found,) = await admin.describe_topics([topic])
                names = [TopicPartition(topic, each.index) for each in found.partitions]
            if partition is not None:
                names = [each for each in names if each.partition == partition]
            if not names:
                raise ValueError(
                    f"found no offsets of group {group!r} to reset: to set new ones, run "
                    "`minikafka group reset-offsets` with --topic"
                )
            plan = await plan_reset(admin, names, positions, start)
            if not _optional(body, "dry_run", bool):
                await apply_reset(admin, group, is_share, plan)
        rows = [
            {
                "topic": name.topic,
                "partition": name.partition,
                "before": each.before,
                "after": each.after,
            }
            for name, each in plan.items()
        ]
        return {"partitions": rows}

    async def delete_group(self, group: str, body: Fields) -> Fields:
        """Delete a group without members, if it has exactly the optional `partitions`.

        They have the form of a reset's, without `after`.
        """
        async with await self.new_admin() as admin:
            await require_group_deletable(admin, group)
            if "partitions" in body:
                is_share = is_share_group(await find_group(admin, group))
                present = await read_offsets(admin, group, is_share)
                shown = {_name_in(row): row.get("before") for row in _objects(body, "partitions")}
                if shown != {name: each.offset for name, each in present.items()}:
                    raise _has_moved(group, "it was not deleted")
            await admin.delete_groups([group])
        return {"group_id": group}

    async def change_configs(self, resource: ConfigResource, body: Fields) -> Fields:
        """Set the configs in the body; null restores the default."""
        changes = [
            ConfigChange(name, value)
            if value is not None
            else ConfigChange(name, operation=AlterConfigOperation.DELETE)
            for name, value in _texts(body).items()
        ]
        async with await self.new_admin() as admin:
            if resource.type == ConfigResourceType.TOPIC:
                await require_safe_configs(admin, resource.name, body)
            await admin.incremental_alter_configs({resource: changes})
        return {"changed": [each.name for each in changes]}

    async def new_admin(self) -> AdminClient:
        """Return a client for one change, which the caller starts and closes."""
        return AdminClient(
            bootstrap_servers=await self._cluster.find_server(),
            connector=self._cluster.connector,
            client_id=CLIENT_ID,
            request_timeout_ms=REQUEST_TIMEOUT_MS,
        )


def _lacks_original(letter: DeadLetter) -> bool:
    """Return whether a letter has no copy of its record, and reading that record has failed."""
    return (letter.key, letter.value, letter.original_timestamp) == (None, None, -1)


def _start_position(body: Fields) -> StartPosition:
    to = _required(body, "to", str)
    if to in FIXED_STARTS:
        return FIXED_STARTS[to]
    if to not in STARTS_WITH_VALUE:
        raise ValueError(f"'to' must be beginning, end, offset or timestamp, not {to!r}")
    value = _required(body, "value", int)
    if value < 0:
        raise ValueError(f"'value' must not be negative, but it is {value}")
    return STARTS_WITH_VALUE[to](value)


def deletion_rows(deletions: Sequence[Deletion]) -> list[Fields]:
    """Return deletions as JSON, with `offsets` as [[partition, first, end], …]."""
    return [
        each._asdict()
        | {
            "offsets": [[index, r.start, r.stop] for index, r in each.offsets.items()],
            "records": each.records,
        }
        for each in deletions
    ]


def deletions_in(body: Fields, topics: Sequence[str]) -> list[Deletion]:
    """Read the result of `deletion_rows`; raises ValueError, also for other topics than these."""
    found: list[Deletion] = []
    for row in _objects(body, "deletions"):
        topic = _required(row, "topic", str)
        if topic not in topics:
            raise ValueError(f"the topic must be one of {', '.join(topics)}, not {topic!r}")
        offsets = {i: range(first, end) for i, first, end in _numbers(row, "offsets", 3)}
        found.append(Deletion(topic, _required(row, "topic_id", str), offsets))
    return found


def _planned_offsets(
    group: str, body: Fields, positions: Positions
) -> dict[TopicPartition, OffsetAndMetadata]:
    """Return the new offsets in the plan of a reset; raises ValueError if it is outdated."""
    offsets: dict[TopicPartition, OffsetAndMetadata] = {}
    for row in _objects(body, "partitions"):
        name = _name_in(row)
        if positions.get(name, Position()).offset != row.get("before"):
            raise _has_moved(group, "none was reset")
        offsets[name] = OffsetAndMetadata(_required(row, "after", int))
    return offsets


def _name_in(row: Fields) -> TopicPartition:
    return TopicPartition(_required(row, "topic", str), _required(row, "partition", int))


def _has_moved(group: str, result: str) -> ValueError:
    return ValueError(f"the offsets of group {group!r} have changed in the meantime, so {result}")


def _count(body: Fields, name: str, maximum: int) -> int:
    value = _optional(body, name, int)
    if value is not None and not 1 <= value <= maximum:
        raise ValueError(f"{name!r} must be from 1 to {maximum}, not {value}")
    return value or BROKER_DEFAULT


def _objects(body: Fields, name: str) -> list[Fields]:
    rows = _required(body, name, list)
    if not all(isinstance(each, dict) for each in rows):
        raise ValueError(f"{name!r} must be a list of objects")
    return rows


def _numbers(body: Fields, name: str, width: int) -> list[Any]:
    """Return a list of rows with partitions and offsets. A broker would take -1 for the end."""
    rows = _required(body, name, list)
    for row in rows:
        numbers = cast(list[Any], row) if isinstance(row, list) else []
        if len(numbers) != width or not all(
            type(e) is int and 0 <= e <= MAX_INT64 for e in numbers
        ):
            raise ValueError(f"each of {name!r} must be {width} numbers from 0, not {row!r:.100}")
    return rows


def _required(body: Fields, name: str, kind: type[Any]) -> Any:
    value = _optional(body, name, kind)
    if value is None:
        raise ValueError(f"{name!r} is missing")
    return value


def _optional(body: Fields, name: str, kind: type[Any]) -> Any:
    """Return a field; None if it is missing or null. Raises ValueError for another type."""
    value = body.get(name)
    if value is not None and type(value) is not kind:  # True is an int as well.
        raise ValueError(f"{name!r} must be of type {kind.__name__}, not {value!r}")
    return value


def _texts(configs: Mapping[str, Any]) -> dict[str, str | None]:
    """Return the configs unchanged; raises ValueError for a value that is not a text."""
    for name, value in configs.items():
        if not isinstance(value, str | None):
            raise ValueError(f"the value of {name} must be a string, not {value!r}")
    return dict(configs)


def _header(pair: Any) -> RecordHeader:
    match pair:
        case [str() as name, value]:
            return name, _content(value)
        case _:
            raise ValueError(f"a header must be [name, content], not {pair!r}")


def _content(value: Any) -> bytes | None:
    """Return the bytes of {"text": …} or {"base64": …}; raises ValueError."""
    match value:
        case None:
            return None
        case {"text": str() as text}:
            return text.encode()
        case {"base64": str() as text}:
            try:
                return b64decode(text, validate=True)
            except ValueError as error:
                raise ValueError(f"{text!r} is not valid base64") from error
        case _:
            raise ValueError(
                f'content must be {{"text": ...}}, {{"base64": ...}} or null, not {value!r}'
            )
