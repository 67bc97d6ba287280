"""Sends clients away from a broker that is cut off from the controller, but not from them.

Such a broker refuses records when its lease has ended. It cannot learn who has replaced it, so its
metadata still has itself as the leader. librdkafka requests metadata from the broker that it has
used last (`rd_kafka_broker_weight_usable`), so it would never ask another one. Java's producer
asks only brokers to which it is connected, and that may be this one alone.

So the broker names the replica that the controller would elect. If the guess is wrong, that replica
refuses the request, and is asked for metadata next. The leader epoch stays the old one, so the
guess does not replace newer metadata in the client (KIP-320). If no other replica is in sync, any
other broker serves this purpose: the topic may have been created again, with other replicas.

Other clients get no guess. They usually ask another broker by themselves, and a guess can delay
Java's consumer and make kafka-python's `poll` raise an error.

Closing the connection would work too. But a broker cannot tell whether it is cut off or the others
are down, and in the second case librdkafka would report ALL_BROKERS_DOWN.
"""

from ...metadata.image import PartitionImage
from ...requests.context import Context
from ...requests.exchange import Exchange, Session


def likely_leader(partition: PartitionImage, exchange: Exchange, context: Context) -> int:
    """Return the leader to name to this client: the known one, or this broker's successor."""
    leader = partition.leader
    is_cut_off = context.replicas.lease.is_suspended and not context.controller.has_leader
    if is_cut_off and leader == context.config.node_id and _needs_guess(exchange.session):
        image = context.controller.image
        candidates = (*partition.isr, *filter(image.is_alive, sorted(image.brokers)))
        return next((each for each in candidates if each != leader), leader)
    return leader


def _needs_guess(session: Session) -> bool:
    is_java_producer = session.is_producer and session.software == "apache-kafka-java"
    return session.is_librdkafka or is_java_producer
