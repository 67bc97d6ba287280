"""What a replica remembers for rare events. `Partition` has one object of each class.

    Elections    elections after which the leader may lack acknowledged records
    Truncation   a follower's truncation that takes several steps
    StartCheck   the comparison of a log start with those of the other replicas
    Trouble      a full disk, and damage that is being repaired

The normal way of a record does not depend on them, so read `partition.py` first.
"""

from collections.abc import Callable
from typing import TYPE_CHECKING, NamedTuple

from ...protocol.batch import BatchHeader
from ...protocol.primitives import NO_EPOCH
from ..log.files import File
from ..log.segment import Segment

if TYPE_CHECKING:
    from .snapshots import Replay


class Elections:
    """Tells a follower whether records that its leader lacks may have been acknowledged.

    Normally they were not, and the follower deletes them. Otherwise it keeps them in a .cut file.
    """

    __slots__ = (
        "loaded_high_watermark",
        "lossy_epoch",
        "matched_epoch",
        "unclean_epoch",
        "unverified_batch",
    )

    def __init__(self) -> None:
        self.unclean_epoch = NO_EPOCH
        """The leader epoch that began with the last unclean election."""
        self.lossy_epoch = NO_EPOCH
        """The last leader epoch that began with an unclean election or a leader that had crashed.
        Such a leader may lack acknowledged records."""
        self.matched_epoch = NO_EPOCH
        """The last leader epoch in which a fetch has shown that the leader has all our records."""
        self.loaded_high_watermark = 0
        """The high watermark of the last checkpoint before this node started. An election after a
        crash compares it if the epochs of later records are damaged."""
        self.unverified_batch: BatchHeader | None = None
        """The last batch after a crash, if nothing else shows its leader epoch. A flipped bit there
        would hide a divergence, so a follower first compares that batch with the leader's."""


class EndCopy(NamedTuple):
    """A temporary file that gets the end of a segment before a truncation; see `aside.py`."""

    origin: tuple[Segment, int, int]
    """The segment, the position of the first byte, and the number of truncations of the log."""
    file: File


class Truncation:
    """The work that a follower does in steps before it truncates, so that others need not wait."""

    __slots__ = ("end_copy", "may_have_stale_copy", "replay")

    def __init__(self) -> None:
        self.replay: Replay | None = None
        """The search for the producers at the offset to which the follower is about to truncate."""
        self.end_copy: EndCopy | None = None
        """The copy of the records that this truncation removes, if they may be acknowledged."""
        self.may_have_stale_copy = True
        """Whether `aside.remove_stale_copy` has to look for files."""


class StartCheck:
    """A log start that the checkpoints' manifest does not confirm; see `repair/log_start.py`.

    Damage may have raised it. If this replica led, its followers would delete the records below it.
    """

    __slots__ = (
        "claimed_start",
        "follower_ranges",
        "had_checkpoint",
        "leaving_earlier",
        "may_lead",
    )

    def __init__(self) -> None:
        self.claimed_start: int | None = None
        """That log start; None if it is confirmed."""
        self.had_checkpoint = True
        """False if that start is only the name of the first segment."""
        self.may_lead = True
        """False while the replica waits for the comparison."""
        self.leaving_earlier: tuple[int, ...] = ()
        """The replicas that a reassignment was removing before this one could lead."""
        self.follower_ranges: dict[int, range] = {}
        """The offsets that each follower has, as its fetches show during the comparison."""


class Trouble:
    """Reasons to let another replica lead, and the work that waits for a repair."""

    __slots__ = ("after_repair", "full_in_epoch", "hand_over_epoch")

    def __init__(self) -> None:
        self.full_in_epoch: int | None = None
        """The last leader epoch in which a write has found no room."""
        self.hand_over_epoch: int | None = None
        """The leader epoch in which a repair has found that another replica should lead."""
        self.after_repair: Callable[[], None] | None = None
        """Called once when the holes of the log are filled, for a coordinator that waits."""
