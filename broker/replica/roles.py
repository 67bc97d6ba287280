"""The roles of a replica. `Partition.role` is one of them, with the state that only it has. PURE.

    role                       clients   high watermark
    Leading, no followers      served    the flushed offset of its own log
    Leading, with followers    served    the smallest flushed offset of the in-sync replicas
    Leading, not serving       refused   no fetch of a follower counts for it
    Following                  refused   that of the leader, up to the end of its own log
    Removed                    refused   unchanged

`Partition.is_leader` says whether clients are served. A node that is elected does not serve them
while it has no lease, or still has to check its log start (`StartCheck`). Every role has `in_sync`,
so the path of a record reads it without testing the role.
"""

from typing import Final

from .in_sync import InSync


class Leading:
    """The controller has elected this node. The role lasts until it elects another one, or none."""

    __slots__ = ("epoch_start", "first_epoch", "in_sync")

    def __init__(self, first_epoch: int, epoch_start: int) -> None:
        self.first_epoch = first_epoch
        """The leader epoch since which no other node has led."""
        self.epoch_start = epoch_start
        """The offset at which the current leader epoch begins."""
        self.in_sync: InSync | None = None
        """The progress of the followers in this epoch; None if the partition has one replica."""


class Following:
    """Another node leads, or none does.

    What a follower learns about its log outlasts this role, so it is in `rare_cases.py`.
    """

    __slots__ = ()
    in_sync: Final = None


class Removed:
    """This node no longer has the partition; requests that wait for it must finish."""

    __slots__ = ()
    in_sync: Final = None


type Role = Leading | Following | Removed
