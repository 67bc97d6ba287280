"""What a replica remembers for rare events. `Partition` has one object of each class.

    Elections    elections after which the leader may lack acknowledged records
    Truncation   a follower's truncation that takes several steps
    StartCheck   the comparison of a log start with those of the other replicas
    Trouble      a full disk, and damage that is being repaired

Normal appends and replication do not depend on them, so read `partition.py` first.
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
    """What a replica remembers about elections that may have lost acknowledged records.

    A follower uses it when it has records that its leader lacks. Normally these were never
    acknowledged, and it deletes them. After such an election, it keeps them in a .cut file.
    """

    __slots__ = (
        "compared_end",
        "elr",
        "loaded_high_watermark",
        "lossy_epoch",
        "matched_epoch",
        "refetch_offset",
        "unclean_epoch",
        "unverified_batch",
    )

    def __init__(self, loaded_high_watermark: int, unverified_batch: BatchHeader | None) -> None:
        self.elr: tuple[int, ...] = ()
        """The eligible leader replicas: those outside the ISR that may be elected."""
        self.unclean_epoch = NO_EPOCH
        """The leader epoch that began with the last unclean election."""
        self.lossy_epoch = NO_EPOCH
        """The last leader epoch that began with an unclean election or a leader that had crashed.
        Such a leader may lack acknowledged records."""
        self.matched_epoch = NO_EPOCH
        """The last leader epoch in which a fetch has shown that the leader has all our records."""
        self.loaded_high_watermark = loaded_high_watermark
        """The high watermark in the checkpoint when the log was opened. If the leader epochs of
        later records are damaged, the replica reports this position, and not its log end, in an
        election after a crash."""
        self.unverified_batch = unverified_batch
        """The last batch of the log after a start, if it is uncommitted or no checkpoint confirms
        its leader epoch. No checksum covers that field, and a wrong epoch could hide that the log
        has diverged. So a follower first compares this batch with the leader's."""
        self.compared_end: tuple[int, int] | None = None
        """The leader epoch and our end offset at the last comparison that our batch passed."""
        self.refetch_offset: int | None = None
        """The start of our batches that cannot be compared, because the leader has compacted its
        own. The follower removes them after the next fetch, and copies what the leader has. This
        stays set if the leader changes, because the batches still have not been compared."""


class EndCopy(NamedTuple):
    """A temporary file with the part of a segment that a truncation is about to remove.

    It is written in steps, and then kept as a .cut file; see `aside.py`.
    """

    origin: tuple[Segment, int, int]
    """What is being copied: the segment, the position of the first byte, and how often the log had
    been truncated. If any of them changes, the copy starts again."""
    file: File


class Truncation:
    """The progress of a follower's preparations for truncating its log.

    They are done in small steps, so that they do not block the event loop.
    """

    __slots__ = ("end_copy", "is_planned", "may_have_stale_copy", "replay")

    def __init__(self) -> None:
        self.is_planned = False
        """Whether the checkpoints are lowered for a truncation, and must stay so."""
        self.replay: Replay | None = None
        """The replay of the log that rebuilds the producer state at the offset to which the
        follower is about to truncate. None if none is under way."""
        self.end_copy: EndCopy | None = None
        """The copy of the records that this truncation removes, if they may be acknowledged."""
        self.may_have_stale_copy = True
        """Whether old segments may be left from a time when this follower had to copy the whole
        partition again. If so, `aside.remove_stale_copy` looks for them once the replica is in
        sync."""


class StartCheck:
    """The state of checking an unconfirmed log start offset against the other replicas.

    A start is unconfirmed if no file with a checksum has it, so damage may have raised it. If this
    replica then led, its followers would delete their records below it. See `repair/log_start.py`.
    """

    __slots__ = ("claimed_start", "had_checkpoint", "leaving_earlier", "may_lead")

    def __init__(self, claimed_start: int | None = None, *, had_checkpoint: bool = True) -> None:
        self.claimed_start = claimed_start
        """The log start offset that this replica's files show, while it still has to be compared
        with those of the other replicas. None once it is confirmed."""
        self.had_checkpoint = had_checkpoint
        """False if the log had no checkpoint, so that its start offset is known only from the file
        name of its first segment."""
        self.may_lead = claimed_start is None
        """False while this replica must not serve as leader, because its log start offset is still
        being compared with those of the other replicas."""
        self.leaving_earlier: tuple[int, ...] = ()
        """The replicas that a reassignment was already removing before this replica could lead. The
        check of the log start still waits for them. It stops waiting only for replicas that an
        operator removes later."""

    def note_leaving(self, removing: tuple[int, ...], *, is_suspended: bool) -> None:
        """Note the replicas that a reassignment is removing, at each change of the partition."""
        if self.claimed_start is not None:
            known = removing if is_suspended or not self.may_lead else self.leaving_earlier
            self.leaving_earlier = tuple(each for each in known if each in removing)


class Trouble:
    """A replica's storage problems, a full disk or damage, for which another one should lead.

    It also has the callback of a coordinator that waits for the repair of the log.
    """

    __slots__ = ("after_repair", "full_in_epoch", "hand_over_epoch")

    def __init__(self) -> None:
        self.full_in_epoch: int | None = None
        """The last leader epoch in which a write failed because the disk was full; None if none
        did."""
        self.hand_over_epoch: int | None = None
        """The leader epoch in which a repair has found that another replica should lead."""
        self.after_repair: Callable[[], None] | None = None
        """Called once when the damaged log has been repaired, to resume a coordinator that waits
        for it."""
