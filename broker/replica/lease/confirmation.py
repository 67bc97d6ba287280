"""Lets a leader make sure that it has no successor, before a response that a client cannot undo.

A lease does not rule out a successor: a controller that is cut off is replaced in two seconds, but
leads its partitions for six. That is harmless for writes, which wait for the followers. But from
its outdated state, such a leader would also say that an offset does not exist, that a group has
committed nothing, or that a transaction is not open. Clients then reset, rewind or abort.

So the leader first asks each in-sync follower for its metadata. Its first successor would be one of
them, and knows of its election before it changes anything. If none knows a successor, the leader's
state was current when it began to ask. The argument needs no clock and no controller. Otherwise
the client gets a retriable error, and looks for the leader again.

This costs a round trip, and a silent follower delays it as long as a write. So records, successful
heartbeats, end offsets and the queries of admin tools are not confirmed: at worst they are a few
seconds old. A successor from outside the in-sync replicas is noticed only if a follower knows it.
"""

from collections.abc import Callable, Collection
from functools import partial

from ....protocol.api.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse
from ...metadata.image import Image
from ...peers.brokers import Brokers
from ..partition import Partition
from .rules import shows_successor


def confirm_leadership(
    node_id: int,
    partitions: Collection[Partition],
    image: Image,
    brokers: Brokers,
    done: Callable[[bool], None],
) -> None:
    """Call `done` with whether the followers confirm that this node leads all these partitions.

    At least one of the partitions must have a follower.
    """
    epochs = {(each.topic_id, each.index): each.leader_epoch for each in partitions}
    topics = [MetadataRequestTopic(name=name) for name in sorted({e.topic for e in partitions})]
    request = MetadataRequest(topics=topics, allow_auto_topic_creation=False)
    waiting = {follower for each in partitions for follower in each.in_sync_followers}

    def is_awaited(follower: int) -> bool:
        # The image, because the partitions learn of a change only after this call.
        found = ((image.topics.get(each.topic), each) for each in partitions if each.is_leader)
        states = (topic.partitions.get(each.index) for topic, each in found if topic)
        return any(each and each.leader == node_id and follower in each.isr for each in states)

    def answered(follower: int, response: MetadataResponse | None) -> None:
        if not waiting:
            return
        if response is None or shows_successor(response, node_id, epochs):
            waiting.clear()
            done(False)
            return
        waiting.remove(follower)
        if not waiting:
            done(True)

    for each in sorted(waiting):
        brokers.send(
            each, request, MetadataResponse, partial(answered, each), partial(is_awaited, each)
        )
