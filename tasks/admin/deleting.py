"""Deletes topics with their delayed records, and the records that a user has agreed to delete."""

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from ...client.admin import AdminClient
from ...client.administration.remedy import Remedy, naming
from ...client.delay.steps import delay_topic_of
from ...client.network.metadata import TopicInfo
from ...client.work.dead_letters.resend_log import LOG_SUFFIX
from ...hosting.shell_command import shell_command
from ...protocol.acl_command import grant
from ...protocol.dead_letters import TOPIC_PREFIX
from ...protocol.errors import KafkaError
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
    ends: dict[TopicPartition, int] = {}
    for topic, topic_id, offsets in deletions:
        await require_same_topic(admin, topic, topic_id)
        ends |= {TopicPartition(topic, index): each.stop for index, each in offsets.items()}
    await admin.delete_records(ends)


async def require_same_topic(admin: AdminClient, name: str, topic_id: str) -> None:
    """Raise ValueError unless a topic still has this id, in hexadecimal; or KafkaError."""
    [topic] = await admin.describe_topics([name])
    if topic.id.hex() != topic_id:
        raise ValueError(f"topic {name!r} was deleted and created again, so nothing was changed")


def why_records_must_stay(name: str) -> str | None:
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


async def delete_with_delayed(admin: AdminClient, names: Sequence[str]) -> list[str]:
    """Delete topics and their delay topics, and return the latter; raises KafkaError.

    A new topic of the same name would get the delayed records.
    A delay topic that the user may not describe stays, because the cluster hides it.
    """
    others = set(await admin.list_topics()).difference(names)
    delay_topics = {name: each for name in names if (each := delay_topic_of(name)) in others}
    if without_delayed := [name for name in names if name not in delay_topics]:
        await admin.delete_topics(without_delayed)
    # One at a time, because a request that is refused for one topic still deletes the others.
    for name, delay_topic in delay_topics.items():
        await admin.delete_topics([name])  # First, so that a refusal costs no delayed record.
        with naming(Remedy(admin.connector, grant(operation="delete", topic=[delay_topic]))):
            try:
                await admin.delete_topics([delay_topic])
            except KafkaError as error:
                rest = shell_command("minikafka topic delete", delay_topic)
                text = f"topic {name!r} is deleted, but its delayed records need `{rest}`: {error}"
                raise KafkaError.of(error.code, text) from error
    return list(delay_topics.values())
