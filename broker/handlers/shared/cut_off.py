"""Sends clients away from a broker that they can reach, but that is cut off from the controller.

Such a broker refuses records when its lease has ended. It cannot learn who has replaced it, so its
metadata still has itself as the leader. A client may never ask another broker: librdkafka prefers
the connection that it has used last, and the Java client one that is open and idle.

So the broker names the replica that the controller would elect. If the guess is wrong, that replica
refuses the request, and the client can ask it for metadata. The leader epoch stays the old one, so
the guess does not replace newer metadata in the client (KIP-320).

Closing the connection would work too. But a broker cannot tell whether it is cut off or the others
are down. In that case, librdkafka would report ALL_BROKERS_DOWN, and kafka-python's `poll` would
raise errors.
"""

from ....transport.connection import SOFTWARE_NAME
from ...metadata.image import PartitionImage
from ...requests.context import Context
from ...requests.exchange import Exchange


def likely_leader(partition: PartitionImage, exchange: Exchange, context: Context) -> int:
    """Return the leader to name to this client: the known one, or this broker's successor."""
    leader = partition.leader
    is_cut_off = context.replicas.is_suspended and not context.controller.has_leader
    # Our client asks another broker by itself, and our commands should not show a guess.
    needs_guess = is_cut_off and exchange.session.software != SOFTWARE_NAME
    if needs_guess and leader == context.config.node_id:
        return next((each for each in partition.isr if each != leader), leader)
    return leader
