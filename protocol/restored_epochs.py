"""The leader epochs of a cluster whose data has gone back in time.

Clients ignore metadata with a lower leader epoch than they have seen (KIP-320). So after a restore,
all epochs jump beyond those that the cluster may have used since the backup. The jump also tells a
client that records are lost, which is how the Schema Registry knows that it must skip ids.

A backup does not show that it was restored before. Only the time differs, so the jump grows with
it, faster than any partition changes its leader. A wrong clock still gives the minimum jump.
"""

from typing import Final

FIRST_RESTORED_EPOCH: Final = 100_000_000
"""No other cluster gets this far, not even a test broker, whose epochs jump with each reset."""
MIN_JUMP: Final = 10_000
MS_PER_EPOCH: Final = 250
MAX_EPOCH_BY_TIME: Final = 2_000_000_000
"""Epochs have 31 bits. Beyond this one, which takes 15 years, each jump is the minimum."""


def first_epoch_after_restore(first_epoch: int, backup_age_ms: int, cluster_age_ms: int) -> int:
    """Return the epoch of new partitions after a restore; `first_epoch` is that in the backup.

    The age of the backup orders two restores of one backup, and that of the cluster orders the
    restores of different ones.
    """
    lowest = max(first_epoch, FIRST_RESTORED_EPOCH)
    by_time = max(
        lowest + backup_age_ms // MS_PER_EPOCH,
        FIRST_RESTORED_EPOCH + cluster_age_ms // MS_PER_EPOCH,
    )
    return max(lowest, min(by_time, MAX_EPOCH_BY_TIME)) + MIN_JUMP


def is_restored_between(earlier_epoch: int, later_epoch: int) -> bool:
    """Return whether a partition may have been restored between two of its leader epochs."""
    return later_epoch >= max(earlier_epoch, FIRST_RESTORED_EPOCH) + MIN_JUMP
