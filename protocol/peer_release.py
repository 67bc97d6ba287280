"""The releases beside which a node works: its own and the previous one. PURE.

Nodes name their releases in WhoVotes and Voters, at the start of each connection. A node that names
none is taken to run the release that this node has just been upgraded from, because a cluster has
one release before an upgrade.
"""

import re
from typing import Final

PREVIOUS_RELEASE: Final = "0.12.0"
HOW_TO_UPGRADE: Final = (
    f"upgrade the cluster through {PREVIOUS_RELEASE}, or stop all nodes for the upgrade"
)
_RELEASE: Final = re.compile(r"(\d{1,9})\.(\d{1,9})\.\d{1,9}", re.ASCII)


def refuse_release(peer_release: str, upgraded_from: str) -> str | None:
    """Return why this node cannot work with another one; None if it can.

    `upgraded_from` is the release that has last used this node's data directory. Both arguments
    are empty if they are unknown.
    """
    found = _RELEASE.match(peer_release or upgraded_from)
    previous = [int(part) for part in PREVIOUS_RELEASE.split(".")[:2]]
    if found is None or [int(part) for part in found.groups()] >= previous:
        return None
    return (
        f"the upgrade from {found[0]} skips a release, and nodes work only beside the previous "
        f"one: {HOW_TO_UPGRADE}"
    )
