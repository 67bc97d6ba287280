"""Creates a worker's dead-letter topic before the first dead letter, unless it exists.

A topic that a broker creates on first use would delete dead letters after 7 days. It could also
refuse that of a large record, because a dead letter has more headers and may be compressed less.
"""

import asyncio
import logging
from typing import Final

from ....protocol.errors import ErrorCode, KafkaError
from ...admin import AdminClient, ConfigResource, NewTopic
from ...feed import Feed

log = logging.getLogger(__name__)


DEFAULT_RECORD_BYTES: Final = 1_050_000
"""The default of max.message.bytes, rounded up."""
MAX_RECORD_BYTES: Final = 2**31 - 1
"""The protocol's limit. The worker's own producers use it, so that only topics limit records."""


class DeadLetterSetup:
    """Provides the topic for the dead letters of one consumer's records."""

    def __init__(self, name: str, feed: Feed) -> None:
        """`name` is a topic in the cluster of the consumer."""
        self.name = name
        self._feed = feed
        self._lock = asyncio.Lock()
        self._is_prepared = False

    def reset(self) -> None:
        """Look for the topic again, perhaps in another event loop."""
        self._lock = asyncio.Lock()
        self._is_prepared = False

    async def prepare(self) -> None:
        """Create the topic if it is missing; raises only a KafkaError that is retriable.

        If the cluster refuses, it may still create the topic on first use.
        """
        async with self._lock:
            if self._is_prepared:
                return
            try:
                await self._create()
            except KafkaError as error:
                if error.retriable:
                    raise
                if error.code is not ErrorCode.TOPIC_ALREADY_EXISTS:
                    log.warning("cannot create the dead-letter topic %s: %s", self.name, error)
            self._is_prepared = True

    async def _create(self) -> None:
        sources = self._feed.topics()
        async with AdminClient(
            bootstrap_servers=self._feed.known_servers(), connector=self._feed.consumer.connector
        ) as admin:
            existing = await admin.list_topics()
            if self.name in existing:
                return
            largest = await _largest_record_bytes(admin, sources.intersection(existing))
            configs = {
                "cleanup.policy": "delete",
                "retention.ms": "-1",
                "retention.bytes": "-1",
                "max.message.bytes": str(min(2 * largest, MAX_RECORD_BYTES)),
            }
            await admin.create_topics([NewTopic(self.name, configs=configs)])


async def _largest_record_bytes(admin: AdminClient, topics: set[str]) -> int:
    """Return the highest max.message.bytes of these topics, and at least the default."""
    try:
        configs = await admin.describe_configs([ConfigResource.topic(each) for each in topics])
    except KafkaError as error:
        if error.retriable:
            raise
        return DEFAULT_RECORD_BYTES  # It needs a permission that a consumer may lack.
    limits = [int(each["max.message.bytes"].value or 0) for each in configs.values()]
    return max([DEFAULT_RECORD_BYTES, *limits])
