"""Lets a leader make sure that it has no successor, before a response that a client cannot undo.

A lease does not rule out a successor. If the controller's node is cut off from its peers, they
replace it after two seconds, but its lease lets it lead its partitions for six. That is harmless
for writes, which wait for the followers. But from its outdated state, such a leader would also say
that an offset does not exist, that a group has committed nothing, or that a transaction is not
open. Clients then reset, rewind or abort. This applies to a coordinator too, which is the leader of
a partition of an internal topic.

So before such a response, the leader requests the metadata of other replicas, and
`rules.awaited_replicas` decides. If there is a successor, the client gets a retriable error, and
looks for the leader again. The table in `requests/routes.py` says which APIs do this.

This costs a round trip, and a failed follower delays it as long as a write. So records, successful
heartbeats, the end offsets for read_uncommitted and the queries of admin tools are not confirmed:
at worst they are a few seconds old.

A busy broker handles one Metadata request of a connection in each of its turns. So each replica has
only one request in flight, and the confirmations that begin meanwhile share the next one.
"""

import asyncio
from collections.abc import Callable, Collection
from functools import partial
from typing import TYPE_CHECKING

from ....protocol.api.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse
from ...metadata.image import Image
from ..partition import Partition
from .rules import Leadership, View, awaited_replicas, view_of

if TYPE_CHECKING:
    from ...peers.brokers import Brokers

RETRY_S = 0.2
MAX_WAIT_S = 25
"""Ends the wait for a follower that stays in the ISR, but that the leader cannot reach. Most
clients wait 30 s for a response."""
MAX_SHARING = 100
"""The most confirmations for one request; each of them reads the whole response."""


class _Wait:
    """One confirmation in progress."""

    def __init__(self, partitions: Collection[Partition], done: Callable[[bool], None]) -> None:
        self.partitions = tuple(partitions)
        self.epochs = {(each.topic_id, each.index): each.leader_epoch for each in partitions}
        self.done = done
        self.views: dict[int, View] = {}
        self.asked: set[int] = set()
        """The replicas that are not to be asked now: a request or a pause is in progress."""

    def leaderships(self) -> list[Leadership]:
        """Return the present state of the partitions, for the rule."""
        return [
            Leadership(
                each.is_leader and each.leader_epoch == self.epochs[each.topic_id, each.index],
                each.in_sync_followers,
                each.replicas,
                each.elections.elr,
            )
            for each in self.partitions
        ]


class Confirmations:
    """The confirmations of one node; `brokers` is called only if there is a replica to ask."""

    def __init__(
        self,
        node_id: int,
        image: Image,
        brokers: Callable[[], Brokers],
        loop: asyncio.AbstractEventLoop,
    ) -> None:
        self._node_id = node_id
        self._image = image
        self._brokers = brokers
        self._loop = loop
        self._waits: dict[_Wait, asyncio.TimerHandle] = {}
        """The confirmations in progress, each with the timer that ends it."""
        self._unasked: dict[int, list[_Wait]] = {}
        """For each replica with a request in flight, the confirmations that wait for the next."""
        self._is_review_due = False

    def confirm(self, partitions: Collection[Partition], done: Callable[[bool], None]) -> None:
        """Call `done` with whether this node certainly leads these partitions; maybe at once."""
        if not any(each.may_have_successor for each in partitions):
            done(all(each.is_leader for each in partitions))
            return
        wait = _Wait(partitions, done)
        self._waits[wait] = self._loop.call_later(MAX_WAIT_S, self._end, wait, False)
        self._review(wait)

    def roles_changed(self) -> None:
        """Apply the rule again, once for all changes of leaders and ISRs in this event."""
        if self._waits and not self._is_review_due:
            self._is_review_due = True
            self._loop.call_soon(self._review_all)

    def stop(self) -> None:
        """Fail the confirmations in progress."""
        for wait in list(self._waits):
            self._end(wait, leads=False)

    def _review_all(self) -> None:
        self._is_review_due = False
        for wait in list(self._waits):
            self._review(wait)

    def _review(self, wait: _Wait) -> None:
        """End a confirmation if it is decided, and otherwise ask the replicas that it waits for."""
        if wait not in self._waits:
            return
        is_alive = self._image.is_alive
        awaited = awaited_replicas(self._node_id, wait.leaderships(), is_alive, wait.views)
        if not awaited:
            self._end(wait, leads=awaited is not None)
            return
        for replica in sorted(awaited - wait.asked):
            wait.asked.add(replica)
            if replica in self._unasked:
                self._unasked[replica].append(wait)
            else:
                self._ask(replica, [wait])

    def _ask(self, replica: int, waits: list[_Wait]) -> None:
        """Send one request for these confirmations. One that began later must not rely on it."""
        waits, self._unasked[replica] = waits[:MAX_SHARING], waits[MAX_SHARING:]
        names = sorted({each.topic for wait in waits for each in wait.partitions})
        topics = [MetadataRequestTopic(name=name) for name in names]
        request = MetadataRequest(topics=topics, allow_auto_topic_creation=False)
        done = partial(self._request_ended, replica, waits)
        is_useful = partial(self._image.is_alive, replica)
        self._brokers().send(replica, request, MetadataResponse, done, is_useful)

    def _request_ended(
        self, replica: int, waits: list[_Wait], response: MetadataResponse | None
    ) -> None:
        if unasked := [each for each in self._unasked.pop(replica) if each in self._waits]:
            self._ask(replica, unasked)
        for wait in waits:
            self._answered(wait, replica, response)

    def _answered(self, wait: _Wait, replica: int, response: MetadataResponse | None) -> None:
        if response is not None:
            wait.views[replica] = view_of(response, self._node_id, wait.epochs)
        self._review(wait)
        if wait in self._waits and wait.views.get(replica) is not View.AGREES:
            self._loop.call_later(RETRY_S, self._ask_again, wait, replica)

    def _ask_again(self, wait: _Wait, replica: int) -> None:
        """End the pause; `_review` sends a request only if the rule still waits for the replica."""
        wait.asked.remove(replica)
        self._review(wait)

    def _end(self, wait: _Wait, leads: bool) -> None:
        if (timer := self._waits.pop(wait, None)) is not None:
            timer.cancel()
            wait.done(leads)
