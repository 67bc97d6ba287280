"""Lets a consumer start before its topics exist, and warns once of each that it waits for."""

import logging
from collections.abc import Collection, Iterable
from typing import Final

from .network import UNKNOWN_TOPIC_GRACE_MS, Network

log = logging.getLogger(__name__)

LONE_BROKER_GRACE_MS: Final = 300
"""A start waits less for a missing topic if no other broker can have learned of it first."""
WARN_AFTER_MS: Final = 1000
"""A program often creates a topic just after it has started the consumer."""


class MissingTopics:
    """The topics of one consumer that the cluster does not have."""

    def __init__(self, network: Network) -> None:
        """Use a started network."""
        self._network = network
        self._warn_at_ms: dict[str, int | None] = {}
        """For each missing topic, when its warning is due; None after that."""

    async def look_up(self, names: Collection[str], timeout_ms: int) -> None:
        """Wait for the metadata of these topics, unless they are missing; raises other errors."""
        network, metadata = self._network, self._network.metadata
        is_quick = len(metadata.brokers) == 1 and not network.settings.allow_auto_create_topics
        grace_ms = LONE_BROKER_GRACE_MS if is_quick else UNKNOWN_TOPIC_GRACE_MS
        grace_end_ms = network.now_ms() + min(grace_ms, timeout_ms)
        network.track(names)
        for name in names:
            await network.topic_or_none(name, timeout_ms, grace_end_ms)
        self.note(names)

    def note(self, names: Iterable[str]) -> None:
        """Warn of those of the consumer's topics that stay missing; call it for new metadata."""
        network, before = self._network, self._warn_at_ms
        now_ms, missing = network.now_ms(), filter(network.metadata.is_missing, names)
        self._warn_at_ms = {name: before.get(name, now_ms + WARN_AFTER_MS) for name in missing}
        for name, at_ms in self._warn_at_ms.items():
            if at_ms is not None and now_ms >= at_ms:
                self._warn_at_ms[name] = None
                log.warning("topic %r does not exist: the consumer waits for it", name)
