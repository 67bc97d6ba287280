"""Makes sure that a read up to the end has the same topics from its start to its end.

The consumer's metadata may be minutes old, and a consumer at the end of its partitions sends no
fetch that would show it. So a read asks the cluster at its start, and again at its end. Brokers
learn of a change at different times, so only an answer that lasts UNKNOWN_TOPIC_GRACE_MS is an
error.
"""

from collections.abc import Collection

from ...protocol.api.metadata import MetadataResponseTopic
from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.topic_partition import TopicPartition
from ..network.metadata import Metadata
from ..network.network import UNKNOWN_TOPIC_GRACE_MS, Network
from ..network.requests import query_topics
from .session import ConsumerSession


class ReadTopics:
    """The topics of one read, as the cluster had them when the read first saw them."""

    def __init__(self, running: ConsumerSession) -> None:
        """Another subscription needs another object."""
        self.selection = running.selection
        self._found: dict[str, MetadataResponseTopic] = {}
        self._seen: set[str] = set()
        self._needs_refresh = self.selection is not None and self.selection.pattern is not None
        self._is_confirmed = False

    def partition_count(self, topic: str) -> int:
        """Return how many partitions a topic had; 0 if the cluster has refused to say."""
        return len(self._found[topic].partitions) if topic in self._found else 0

    async def update(self, running: ConsumerSession) -> bool:
        """Ask for new topics, and for those that seem to have changed; return False for none.

        Raises UnknownTopicOrPartition, or UnknownTopicId for a topic that was created again.
        """
        metadata = running.network.metadata
        if self._needs_refresh:
            await running.network.refresh(running.settings.timeout_ms)
            self._needs_refresh = False
        if self.selection is None:
            names = {each.topic for each in running.subscription.partitions}
            self._found = {name: each for name, each in self._found.items() if name in names}
            self._seen &= names
        else:
            names = set(self.selection.select(metadata.topics))
        changed = {name for name, each in self._found.items() if not _is_known(metadata, each)}
        if asked := (names - self._seen) | changed:
            await self._ask(running, asked)
        return bool(asked)

    async def confirm(self, running: ConsumerSession) -> None:
        """Ask for all topics once, at the end of the read; raises as `update` does."""
        if self._found and not self._is_confirmed:
            await self._ask(running, list(self._found))
            self._is_confirmed = True

    async def _ask(self, running: ConsumerSession, names: Collection[str]) -> None:
        network, timeout_ms = running.network, running.settings.timeout_ms
        grace_end_ms = network.now_ms() + min(UNKNOWN_TOPIC_GRACE_MS, timeout_ms)
        while True:
            topics = await query_topics(network, sorted(names), timeout_ms)
            is_late = network.now_ms() >= grace_end_ms
            if error := next(filter(None, map(self._error_of, topics)), None):
                if is_late:
                    raise error
                await network.pause(grace_end_ms)
            elif not await _refresh_if_behind(network, topics, timeout_ms) or is_late:
                break
        self._seen.update(names)
        self._found = {e.name or "": e for e in topics if not e.error_code} | self._found

    def _error_of(self, topic: MetadataResponseTopic) -> KafkaError | None:
        """The consumer itself raises other errors, such as a missing permission."""
        before = self._found.get(topic.name or "")
        if topic.error_code == int(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION):
            problem = "was deleted during the read, which is therefore incomplete"
            if before is None:
                problem = "does not exist: check its name, or create it before you read it"
            return KafkaError.of(topic.error_code, f"topic {topic.name!r} {problem}")
        if before is None or topic.error_code or topic.topic_id == before.topic_id:
            return None
        return KafkaError.of(
            ErrorCode.UNKNOWN_TOPIC_ID,
            f"topic {topic.name!r} was deleted and created again during the read, which is "
            "therefore incomplete: another read gets the records of the new topic",
        )


async def present_partitions(running: ConsumerSession) -> list[TopicPartition]:
    """Return the assigned partitions, without those that the subscribed topics no longer have."""
    network, timeout_ms = running.network, running.settings.timeout_ms
    if names := sorted({each.topic for each in running.subscription.partitions}):
        await _refresh_if_behind(
            network, await query_topics(network, names, timeout_ms), timeout_ms
        )
    assigned = running.subscription.partitions
    return [e for e in assigned if running.selection is None or network.metadata.partition(*e)]


async def _refresh_if_behind(
    network: Network, topics: list[MetadataResponseTopic], timeout_ms: int
) -> bool:
    """Refresh the metadata if it lacks these topics or their partitions; return whether it did."""
    is_behind = not all(each.error_code or _is_known(network.metadata, each) for each in topics)
    if is_behind:
        await network.refresh(timeout_ms)
    return is_behind


def _is_known(metadata: Metadata, topic: MetadataResponseTopic) -> bool:
    known = metadata.topics.get(topic.name or "")
    if known is None or known.id != topic.topic_id:
        return False
    return len(known.partitions) >= len(topic.partitions)
