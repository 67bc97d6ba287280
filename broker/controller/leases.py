"""Which brokers may still serve partitions from outdated metadata. PURE.

A fenced broker does not always know that it is fenced. If it is cut off from its peers, it keeps
serving clients until its lease ends (`replica/lease`). That may be seconds later: a former
controller is fenced early, and the last fetches of followers extend the lease of any broker.

Elections do not wait for this, because a former leader commits nothing without its followers, and
asks them before a response that a client cannot undo. A new topic with the name of a deleted one
has no such tie to the old leader, so it has to wait (`deletions.py`).
"""

from collections.abc import Collection, Mapping
from dataclasses import field
from math import inf

from ...protocol.lazy_dataclass import dataclass
from ..metadata.image import Image
from ..raft.voters import majority_of


def serving_until_ms(
    broker_id: int,
    voters: Collection[int],
    informed_ms: Mapping[int, float],
    session_timeout_ms: int,
) -> float:
    """Return until when a broker that has missed its fencing may serve; inf if that is still open.

    `informed_ms` has the monotonic time by which each node had applied the fencing. From then on,
    that node neither renews the lease nor fetches from the broker. An extension needs a majority of
    the voters (`replica/lease/rules.py::extended_until_ms`), so the lease ends one session timeout
    after the last majority is gone. A delayed fetch, or the heartbeat response of a controller that
    was just replaced, can add up to one more.
    """
    fetching_until_ms = sorted(inf if e == broker_id else informed_ms.get(e, inf) for e in voters)
    return fetching_until_ms[-majority_of(len(voters))] + 2 * session_timeout_ms


@dataclass(slots=True)
class _Lease:
    """What is known about the process of a broker that may lead partitions."""

    applied_offset: int = -1
    deposed_offset: float = inf
    """The offset of the record that took its partitions: it is leaving, or fenced."""
    fenced_offset: float = inf
    informed_ms: dict[int, float] = field(default_factory=dict[int, float])
    """See `serving_until_ms`."""


class Leases:
    """The leases of the other brokers, as the active controller on `node_id` knows them."""

    def __init__(
        self, image: Image, node_id: int, voters: Collection[int], session_timeout_ms: int
    ) -> None:
        """Assume that every registered broker has a lease; call `note_brokers` next."""
        self._image = image
        self._node_id = node_id
        self._voters = voters
        self._session_timeout_ms = session_timeout_ms
        self._leases = {key: _Lease() for key in self._registered()}
        """By broker id and directory id. A new process with the same directory has ended the old
        one, but a broker that was replaced or unregistered may still be running."""

    def note_brokers(self, offset: int, now_ms: int) -> None:
        """Note the states of the brokers in the image, which has the record at this offset."""
        image, registered = self._image, self._registered()
        for key in registered:
            known = self._leases.get(key)
            if image.can_lead(key[0]) and (known is None or known.deposed_offset < inf):
                self._leases[key] = _Lease(offset)  # It leads only after it has applied this.
        for key, lease in self._leases.items():
            if key not in registered or not image.can_lead(key[0]):
                lease.deposed_offset = min(lease.deposed_offset, offset)
            if key not in registered or not image.is_alive(key[0]):
                lease.fenced_offset = min(lease.fenced_offset, offset)
                lease.informed_ms.setdefault(self._node_id, now_ms)

    def note_applied(self, broker_id: int, offset: int, now_ms: int) -> None:
        """Note the metadata offset in the heartbeat of a broker."""
        registered = self._registered()
        for key, lease in list(self._leases.items()):
            if key[0] == broker_id and key in registered:
                lease.applied_offset = max(lease.applied_offset, offset)
            if offset >= lease.fenced_offset:
                lease.informed_ms.setdefault(broker_id, now_ms)
            if not self._may_serve(key[0], lease, now_ms):
                del self._leases[key]

    def brokers_behind(self, offset: int, now_ms: int) -> list[int]:
        """Return the brokers that may serve although they have not applied this offset."""
        return sorted(
            {
                broker_id
                for (broker_id, _), lease in self._leases.items()
                if lease.applied_offset < offset and self._may_serve(broker_id, lease, now_ms)
            }
        )

    def _may_serve(self, broker_id: int, lease: _Lease, now_ms: int) -> bool:
        timeout_ms = self._session_timeout_ms
        until_ms = serving_until_ms(broker_id, self._voters, lease.informed_ms, timeout_ms)
        return lease.applied_offset < lease.deposed_offset and now_ms < until_ms

    def _registered(self) -> list[tuple[int, str]]:
        others = (each for each in self._image.brokers.values() if each.broker_id != self._node_id)
        return [(each.broker_id, each.directory_id) for each in others]
