"""The releases beside which a node works: its own and the previous one. PURE.

Nodes name their releases in WhoVotes and Voters, at the start of each connection.
"""

import re
from typing import Final

PREVIOUS_RELEASE: Final = "0.13.0"
HOW_TO_UPGRADE: Final = (
    f"upgrade the cluster through {PREVIOUS_RELEASE}, or stop all nodes for the upgrade"
)
_RELEASE: Final = re.compile(r"(\d{1,9})\.(\d{1,9})\.\d{1,9}", re.ASCII)


def refuse_release(peer_release: str) -> str | None:
    """Return why this node cannot work with another one; None if it can.

    A node that names no release is older than any that does.
    """
    found = _RELEASE.match(peer_release)
    previous = [int(part) for part in PREVIOUS_RELEASE.split(".")[:2]]
    if found is not None and [int(part) for part in found.groups()] >= previous:
        return None
    return (
        f"the upgrade from {found[0] if found else 'an early version'} skips a release, and nodes "
        f"work only beside the previous one: {HOW_TO_UPGRADE}"
    )
