"""The address at which this node reaches another broker."""

from collections.abc import Mapping

from ...hosting.addresses import Address
from ..metadata.image import BrokerImage


def peer_address(
    broker_id: int,
    brokers: Mapping[int, BrokerImage],
    routes: Mapping[int, Address],
    listener: str = "",
) -> Address | None:
    """Return the address at which this node reaches another broker; None if it is unknown.

    `routes` has addresses that replace those of some brokers. `listener` is a `peer_listener`.
    """
    if broker_id in routes:
        return routes[broker_id]
    broker = brokers.get(broker_id)
    return broker.address_for(listener) if broker is not None and broker.host else None
