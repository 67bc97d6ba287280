"""Lets a leader make sure that it has no successor, before a response that a client cannot undo.

A lease does not rule out a successor. If the controller's node is cut off from its peers, they
replace it after two seconds, but its lease lets it lead its partitions for six. That is harmless
for writes, which wait for the followers. But from its outdated state, such a leader would also say
that an offset does not exist, that a group has committed nothing, or that a transaction is not
open. Clients then reset, rewind or abort. This applies to a coordinator too, which is the leader of
a partition of an internal topic.

So before such a response, the leader requests the metadata of the replicas that must know of a
successor:

- Its in-sync followers. The first successor is usually one of them, and knows of its own election
  before it accepts a write.
- All running replicas, if the ISR is smaller than min.insync.replicas. The successor may then be an
  eligible leader replica (KIP-966), even one that the leader believes to be down. But that commits
  nothing until other replicas follow it.

If none of them knows a successor, the leader's state was current when it began to ask. This needs
no clock and no controller. If one does, or gives no response, the client gets a retriable error,
and looks for the leader again. A successor goes unnoticed only after an unclean election, or if it
and all its in-sync followers were down when the leader was cut off.

This costs a round trip, and a silent follower delays it as long as a write. So records, successful
heartbeats, the end offsets for read_uncommitted and the queries of admin tools are not confirmed:
at worst they are a few seconds old.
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
    """Call `done` with whether the followers confirm that this node leads all these partitions."""
    epochs = {(each.topic_id, each.index): each.leader_epoch for each in partitions}
    topics = [MetadataRequestTopic(name=name) for name in sorted({e.topic for e in partitions})]
    request = MetadataRequest(topics=topics, allow_auto_topic_creation=False)
    waiting = {follower for each in partitions for follower in each.in_sync_followers}
    waiting.update(*(filter(image.is_alive, e.replicas) for e in partitions if e.elections.elr))
    waiting.discard(node_id)
    if not waiting:
        done(True)

    def is_awaited(follower: int) -> bool:
        # The image, because the partitions learn of a change only after this call.
        found = ((image.topics.get(each.topic), each) for each in partitions if each.is_leader)
        states = (topic.partitions.get(each.index) for topic, each in found if topic)
        led = (each for each in states if each and each.leader == node_id)
        return image.is_alive(follower) and any(follower in each.isr or each.elr for each in led)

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
