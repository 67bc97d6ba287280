"""Detects that a new leader lacks records that a consumer has read (KIP-320).

    position 9, after a record of epoch 3
    new leader:  epoch 3 ends at offset 12    the position is valid
                 epoch 3 ends at offset 7     truncated: the consumer read other records at 7 and 8

An unclean leader election truncates the log. If the consumer just continued, it would skip the
records written in place of the lost ones. So after each change of the leader epoch, before it
fetches, it asks the new leader for the end offset of its position's epoch.

A position without an epoch, from `seek` or from a broker before Kafka 2.4, is not checked.
"""

from typing import Final

from ...protocol.api.offset_for_leader_epoch import OffsetForLeaderEpochRequest
from ...protocol.primitives import NO_EPOCH
from ...transport.connection import Connection
from ..network.metadata import Metadata
from .subscription import PartitionState

_FIRST_VERSION: Final = 3
"""As in Kafka's Java client: version 2 needs the right to change the cluster."""


def must_check(metadata: Metadata, state: PartitionState) -> bool:
    """Return whether the position has to be checked before the next fetch."""
    epoch = metadata.leader_epoch(*state.name)
    # Records that the consumer has not taken yet will give the position an epoch.
    has_epoch = state.position_epoch != NO_EPOCH or not state.is_drained
    return has_epoch and epoch not in (NO_EPOCH, state.checked_epoch)


def can_check(connection: Connection) -> bool:
    """Return whether the broker accepts OffsetForLeaderEpoch requests from consumers."""
    if not connection.serves(OffsetForLeaderEpochRequest):
        return False
    return connection.version_of(OffsetForLeaderEpochRequest) >= _FIRST_VERSION
