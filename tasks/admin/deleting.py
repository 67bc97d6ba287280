"""Deletes the records that a user has agreed to delete, and refuses those that must stay."""

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from ...client.admin import AdminClient, ConfigResource
from ...client.administration.permissions import if_allowed
from ...client.network.metadata import TopicInfo
from ...client.work.dead_letters.resend_log import LOG_SUFFIX
from ...protocol.dead_letters import TOPIC_PREFIX
from ...protocol.topic_names import SCHEMAS_TOPIC
from ...protocol.topic_partition import TopicPartition
from ..formats.names import belongs_to_queue, is_delay_name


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
    """Raise ValueError if a topic that stays needs one of these; or KafkaError."""
    staying = set(await admin.list_topics()).difference(names)
    for name in names:
        if (letters := name.removesuffix(LOG_SUFFIX)) in staying:
            raise ValueError(f"{_why_records_must_stay(name)}; delete the topic {letters!r} first")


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
