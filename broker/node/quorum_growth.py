"""Adds voters to a cluster that has only one, in the directory of that voter while it is stopped.

One batch pins the disks of all voters, so a crash leaves either one voter or all. `raft.voters`
explains why the old quorum and the new one never both have a leader.
"""

from collections.abc import Set

from ..controller.voters import add_voters
from ..raft.messages import Vote
from ..raft.peers import ForeignDirectory
from .stored_metadata import StoredMetadata


async def grow_quorum(stored: StoredMetadata, broker_ids: Set[int]) -> bool:
    """Make these brokers voters, durably; return False if they already are.

    Raises ForeignDirectory if that is not possible with this directory, and StorageError.
    """
    result = add_voters(stored.image, stored.owner, broker_ids)
    if result.error_code:
        raise ForeignDirectory(result.message)
    if not result.records:
        return False
    if stored.state.has_followed:
        raise ForeignDirectory("its cluster has several voters, whose log it has not copied yet")
    # First the vote, which a sole voter has never saved: without one, a voter's log counts as lost.
    vote = Vote(stored.epoch + 1, stored.owner)
    await stored.state.save_vote(vote, stored.log)
    await stored.append(vote.epoch, result.records)
    return True
