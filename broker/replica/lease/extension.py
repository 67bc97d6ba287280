"""Keeps a broker leading while no controller answers, by the `rules`.

A follower that learns of a new leader simply stops fetching. To the old leader, that looks like a
slow follower or a broken connection, so it would serve for another session timeout. During an
extension, it therefore keeps asking its in-sync followers for their metadata, and stops as soon as
one of them knows a successor. A broker with a valid lease sends no such requests.
"""

import asyncio
import logging
from collections.abc import Callable, Collection, Iterator, Mapping
from functools import partial

from ....protocol.api.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse
from ....transport.connector import Connector
from ...config.addresses import peer_listener
from ...config.broker import BrokerConfig
from ...metadata.image import BrokerImage
from ...peers.addresses import peer_address
from ...peers.brokers import COORDINATION, Brokers
from ..manager import ReplicaManager
from ..partition import Partition
from . import rules

ASK_INTERVAL_S = 0.2
MAX_ASKED_TOPICS = 100

log = logging.getLogger("minikafka.node")


class LeaseExtension:
    """Tells the `Lease` how long the followers extend it, and when to end early.

    `brokers` is the table in the metadata image, and `voters` returns the ids of the voters.
    """

    def __init__(
        self,
        config: BrokerConfig,
        brokers: Mapping[int, BrokerImage],
        voters: Callable[[], Collection[int]],
        replicas: ReplicaManager,
        loop: asyncio.AbstractEventLoop,
        connector: Connector,
    ) -> None:
        self._config = config
        self._voters = voters
        self._replicas = replicas
        self._brokers = Brokers(
            config.node_id,
            lambda each: peer_address(each, brokers, config.routes, peer_listener(config)),
            loop,
            connector,
            COORDINATION._replace(
                client_id="broker-{node_id}-lease",
                on_failure=partial(log.debug, "cannot ask broker %d for its metadata: %s"),
            ),
            brokers,
        )
        self._asked: set[int] = set()
        """The followers whose responses are outstanding."""

    def end_ms(self) -> float:
        """Return the monotonic time until which the fetches so far let this broker lead."""
        sessions = self._replicas.follower_sessions.by_follower
        return rules.extended_until_ms(
            self._config.node_id,
            {follower for follower, _ in self._in_sync_followers()},
            self._voters(),
            {follower: each.requested_ms for follower, each in sessions.items()},
            self._config.broker_session_timeout_ms,
        )

    async def watch_for_successor(self) -> None:
        """Ask the followers whenever the lease is extended; runs until it is cancelled."""
        try:
            while True:
                await self._replicas.lease.extended.wait()
                for follower in {each for each, _ in self._in_sync_followers()} - self._asked:
                    self._ask(follower)
                await asyncio.sleep(ASK_INTERVAL_S)
        finally:
            await self._brokers.stop()

    def _in_sync_followers(self) -> Iterator[tuple[int, Partition]]:
        for partition in self._replicas.partitions.values():
            for follower in partition.in_sync_followers:
                yield follower, partition

    def _ask(self, follower: int) -> None:
        """Request the list of brokers, and the topics that the follower has stopped fetching."""
        session = self._replicas.follower_sessions.by_follower.get(follower)
        fetched = {each.partition for each in session.partitions.values()} if session else ()
        missing = [
            partition
            for each, partition in self._in_sync_followers()
            if each == follower and partition not in fetched
        ]
        names = sorted({each.topic for each in missing})[:MAX_ASKED_TOPICS]
        request = MetadataRequest(
            topics=[MetadataRequestTopic(name=name) for name in names],
            allow_auto_topic_creation=False,
        )
        self._asked.add(follower)
        answered = partial(self._answered, follower, missing)
        self._brokers.send(follower, request, MetadataResponse, answered, lambda: True)

    def _answered(
        self, follower: int, missing: list[Partition], response: MetadataResponse | None
    ) -> None:
        self._asked.remove(follower)
        led = (each for each in missing if each.is_leader)
        epochs = {(each.topic_id, each.index): each.leader_epoch for each in led}
        if response is None:
            return
        if rules.view_of(response, self._config.node_id, epochs) is not rules.View.AGREES:
            self._replicas.lease.end_extension()
