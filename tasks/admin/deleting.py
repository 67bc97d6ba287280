"""Deletes the records that a user has agreed to delete, and refuses those that must stay.

Changes of a topic's configs or of a group are refused too, if they would lose or repeat jobs.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from ...client.admin import AdminClient, ConfigResource
from ...client.administration.permissions import if_allowed, is_denial
from ...client.network.metadata import TopicInfo
from ...protocol.claims import is_task_name
from ...protocol.dead_letters import TOPIC_PREFIX
from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.topic_names import SCHEMAS_TOPIC
from ...protocol.topic_partition import TopicPartition
from ...worker import LOG_SUFFIX
from ..formats.names import belongs_to_queue, is_delay_name, owner_of
from ..formats.retention import deletes_more, needed_configs


class Deletion(NamedTuple):
    """The records of a topic that a question names. Later records have higher offsets, and stay."""

    topic: str
    topic_id: str
    """In hexadecimal. A topic that is created again has the same offsets, but another id."""
    offsets: dict[int, range]
    """By partition; none is empty."""

    @property
    def records(self) -> int:
        """The number of offsets, which is too high with compaction or transactions."""
        return sum(map(len, self.offsets.values()))


def deletions_of(
    topics: Iterable[TopicInfo], offsets: Mapping[TopicPartition, range | None]
) -> list[Deletion]:
    """Return a deletion for each of these topics that has some of the offsets."""
    found: list[Deletion] = []
    for topic in topics:
        own = {n.partition: each for n, each in offsets.items() if each and n.topic == topic.name}
        if own:
            found.append(Deletion(topic.name, topic.id.hex(), own))
    return found


async def delete_exactly(admin: AdminClient, deletions: Sequence[Deletion]) -> None:
    """Delete these records; raises KafkaError, and ValueError if a topic has been replaced."""
    for topic, topic_id, _ in deletions:
        await require_same_topic(admin, topic, topic_id)
    await admin.delete_records(ends_of(deletions))


def ends_of(deletions: Iterable[Deletion]) -> dict[TopicPartition, int]:
    """Return the first offset that stays, for each partition that loses records."""
    return {
        TopicPartition(topic, index): each.stop
        for topic, _, offsets in deletions
        for index, each in offsets.items()
    }


async def require_same_topic(admin: AdminClient, name: str, topic_id: str) -> None:
    """Raise ValueError unless a topic still has this id, in hexadecimal; or KafkaError."""
    [topic] = await admin.describe_topics([name])
    if topic.id.hex() != topic_id:
        raise ValueError(f"topic {name!r} was deleted and created again, so nothing was changed")


async def topic_to_empty(admin: AdminClient, name: str) -> TopicInfo:
    """Return a topic whose records a user may delete; raises ValueError or KafkaError."""
    if reason := _why_records_must_stay(name):
        raise ValueError(reason)
    [topic] = await admin.describe_topics([name])
    if topic.is_internal:
        raise ValueError(f"{name!r} is an internal topic: the cluster needs its records")
    resource = ConfigResource.topic(name)
    found = await if_allowed(admin.describe_configs([resource]))  # Else the broker refuses later.
    if found and (policy := found[resource].get("cleanup.policy")) and policy.value == "compact":
        raise ValueError(
            f"topic {name!r} is only compacted: to delete its records, add delete to its "
            "cleanup.policy"
        )
    return topic


async def require_deletable(admin: AdminClient, names: Sequence[str]) -> None:
    """Raise ValueError if a queue, the registry or a topic that stays needs one of these.

    Also raises KafkaError.
    """
    staying = set(await admin.list_topics()).difference(names)
    for name in names:
        if name == SCHEMAS_TOPIC:
            raise ValueError(_why_records_must_stay(name))
        if (queue := owner_of(name)) is not None:
            raise ValueError(
                f"workers keep their jobs or their state in {name!r}; to delete the whole queue, "
                f"use `minikafka queue delete {queue}`"
            )
        if (letters := name.removesuffix(LOG_SUFFIX)) in staying:
            raise ValueError(f"{_why_records_must_stay(name)}; delete the topic {letters!r} first")


async def require_safe_configs(
    admin: AdminClient, name: str, changes: Mapping[str, str | None]
) -> None:
    """Raise ValueError if new configs of a topic can delete records that must stay; or KafkaError.

    None restores the cluster's default. A limit that the topic already has may be raised.
    """
    resource = ConfigResource.topic(name)
    for config, needed in needed_configs(name).items():
        if config not in changes or not deletes_more(config, changes[config], needed):
            continue
        present = (await admin.describe_configs([resource]))[resource][config].value
        if deletes_more(config, changes[config], present or needed):
            raise ValueError(
                f"topic {name!r} needs {config}={needed} to keep its records: "
                f"{_why_records_must_stay(name)}"
            )


async def require_group_deletable(admin: AdminClient, group: str) -> None:
    """Raise ValueError if workers would repeat jobs without this group; or KafkaError."""
    if (queue := await _queue_of_group(admin, group)) is not None:
        raise ValueError(
            f"without the group {group!r}, finished jobs could run again; to delete the whole "
            f"queue, use `minikafka queue delete {queue}`"
        )
    if is_delay_name(group) and await _may_exist(admin, group):
        raise ValueError(
            f"without the group {group!r}, delayed records could be delivered again; delete the "
            "topic of that name first"
        )


async def require_group_resettable(admin: AdminClient, group: str) -> None:
    """Raise ValueError if this is a group of a task queue; or KafkaError."""
    if (queue := await _queue_of_group(admin, group)) is not None:
        raise ValueError(
            f"a reset of the group {group!r} could repeat finished jobs or skip waiting ones; to "
            f"drop jobs, use `minikafka queue purge {queue}` or `minikafka queue cancel`, and to "
            "run a failed job again, `minikafka queue retry`"
        )


async def _queue_of_group(admin: AdminClient, group: str) -> str | None:
    """Return the task queue that still needs a group; its groups are named after their topics."""
    queue = owner_of(group) if is_task_name(group) or is_delay_name(group) else None
    return queue if queue and await _may_exist(admin, group) else None


async def _may_exist(admin: AdminClient, topic: str) -> bool:
    try:
        await admin.describe_topics([topic])
    except KafkaError as error:
        if error.code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            return False
        if not is_denial(error):
            raise
    return True


def _why_records_must_stay(name: str) -> str | None:
    """Return why a topic must not be emptied, if the schema registry or workers rely on it."""
    if name == SCHEMAS_TOPIC:
        return f"the Schema Registry needs {name!r}; delete schemas through its REST API"
    if name.endswith(LOG_SUFFIX):
        return f"without the records of {name!r}, dead letters could be resent twice"
    if not (belongs_to_queue(name) or is_delay_name(name)):
        return None
    is_dead = name.startswith(TOPIC_PREFIX)
    kind = "delayed" if is_delay_name(name) else "dead" if is_dead else "waiting"
    return (
        f"workers keep their jobs or their state in {name!r}; to delete a queue's {kind} "
        f"jobs, use `minikafka queue purge QUEUE --{kind}`"
    )
