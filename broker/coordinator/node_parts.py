"""The parts of a node that a coordinator gets when it is created."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import field
from functools import partial
from random import Random
from typing import TYPE_CHECKING

from ...protocol.errors import ErrorCode
from ...protocol.lazy_dataclass import dataclass
from ...transport.connector import Connector
from ..config.addresses import peer_listener
from ..config.broker import BrokerConfig
from ..replica.lease.confirmation import Confirmations
from ..replica.manager import ReplicaManager
from ..runtime.process import ExpirationClock, WallClock
from ..runtime.steps import Background

if TYPE_CHECKING:
    from ..config.group import GroupConfig
    from ..metadata.image import Image
    from ..peers.brokers import Brokers


@dataclass(slots=True, kw_only=True)
class NodeParts:
    """What all coordinators of a node share."""

    config: BrokerConfig
    image: Image
    """The cluster's metadata, as far as this node has applied it."""
    catch_up: Callable[[], Awaitable[bool]]
    """Waits until `image` has all committed changes; see `controller/catching_up.py`."""
    group_config: Callable[[str], GroupConfig]
    """Returns the current options of a group by its id."""
    replicas: ReplicaManager
    confirmations: Confirmations
    clock: WallClock
    expiration_clock: ExpirationClock
    random: Random
    connector: Connector
    loop: asyncio.AbstractEventLoop
    group_loop: asyncio.AbstractEventLoop
    """Runs the timers of groups; the test kit can advance its time."""
    take_producer_id: Callable[[], Awaitable[int | ErrorCode]]
    """Returns an unused producer id, or an error."""
    create_topic: Callable[[str, Mapping[str, str]], Awaitable[None]]
    """Tries to create a topic with these configs; see `requests/topic_creation.py`."""
    local_coordinator: Callable[[str], object]
    """Returns this node's coordinator for an internal topic, and creates it if necessary."""
    metadata_version: int = 0
    """Rises with each change of `image`."""
    is_reset: bool = False
    """Whether the test kit has deleted all groups, whose members may still be running."""
    rebalances: Counter[str] = field(default_factory=Counter[str])
    """The number of generations or target assignments on this node, by the type of the group."""
    background: Background = field(default_factory=Background)
    """Runs the work that concerns all keys of a shard, such as loading and expiration."""
    _brokers: Brokers | None = field(default=None, init=False)

    @property
    def brokers(self) -> Brokers:
        """Sends requests to other brokers; the first use creates it."""
        if self._brokers is None:
            from ..peers.addresses import peer_address  # Imported on use, for a fast start.
            from ..peers.brokers import Brokers

            brokers, routes = self.image.brokers, self.config.routes
            listener = peer_listener(self.config)
            address_of = partial(peer_address, brokers=brokers, routes=routes, listener=listener)
            self._brokers = Brokers(
                self.config.node_id, address_of, self.loop, self.connector, registered=brokers
            )
        return self._brokers

    def metadata_changed(self) -> None:
        """Count the change, and end the requests to brokers that have lost their partitions."""
        self.metadata_version += 1
        self.leaders_changed()

    def leaders_changed(self) -> None:
        """End the requests to other brokers that are useless after a change of leaders."""
        if self._brokers is not None:
            self._brokers.leaders_changed()

    async def disconnect(self) -> None:
        """Drop the requests to other brokers, and close the connections."""
        if self._brokers is not None:
            await self._brokers.stop()
