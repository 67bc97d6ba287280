"""The metrics of groups, except their lag: see `consumer_lag.py` for that."""

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Final

from ...hosting.exposition import Page, format_labels
from ..group.shard import GroupState
from ..metadata.image import Image
from . import families

if TYPE_CHECKING:
    from ..share.leader import ShareLeader

STATES: Final = {
    "classic": ("Empty", "PreparingRebalance", "CompletingRebalance", "Stable"),
    "consumer": ("Empty", "Assigning", "Reconciling", "Stable"),
    "share": ("Empty", "Stable"),
}
"""The states of each type of group; each has a sample, also without groups."""
ACKNOWLEDGE_TYPES: Final = {
    "Accept": "accepted",
    "Release": "released",
    "Reject": "rejected",
    "Renew": "renewed",
}
"""Kafka's label for each of these `ShareCounters`."""


async def add_groups(
    page: Page, groups: Iterable[GroupState], rebalances: Mapping[str, int]
) -> None:
    """Add the groups that this node coordinates."""
    counts = Counter({(kind, state): 0 for kind, states in STATES.items() for state in states})
    for each in groups:
        group = each.group.summarize()
        counts[group.group_type, group.state] += 1
        labels = format_labels(consumergroup=group.group_id)
        page.add(families.GROUP_MEMBERS, group.member_count, labels)
        await page.pause()
    page.add(families.GROUPS, counts.total())
    for (kind, state), count in counts.items():
        page.add(families.GROUP_COUNT, count, format_labels(protocol=kind, state=state))
    for kind, family in families.REBALANCES.items():
        page.add(family, rebalances.get(kind, 0))


async def add_share_partitions(page: Page, shares: ShareLeader | None, image: Image) -> None:
    """Add the share partitions that this node leads or has led."""
    page.add(families.SHARE_SESSIONS, 0 if shares is None else len(shares.sessions))
    if shares is None:
        return
    from ..share.state import DeliveryState  # Imported on use, for a fast start.

    for key, counters in list(shares.counters.items()):
        if (topic := image.topic_names.get(key.topic_id)) is None:
            continue
        names = {"group": key.group_id, "topic": topic, "partition": str(key.partition)}
        row = {family: getattr(counters, name) for name, family in families.SHARE_TOTALS.items()}
        if (share := shares.find(key)) is not None and (window := share.window) is not None:
            row[families.SHARE_LOCKED] = window.count(DeliveryState.ACQUIRED)
            row[families.SHARE_IN_FLIGHT] = window.end_offset - window.start_offset
        page.add_row(row, format_labels(**names))
        for kind, name in ACKNOWLEDGE_TYPES.items():
            labels = format_labels(acktype=kind, **names)
            page.add(families.SHARE_ACKNOWLEDGEMENTS, getattr(counters, name), labels)
        await page.pause()
