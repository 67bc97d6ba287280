"""A member of a share group. PURE.

Members share their partitions, so nobody waits until one is given up. Locks, not a poll interval,
take the records away from a member that is stuck.
"""

from collections.abc import Mapping
from typing import ClassVar

from ...protocol.api.share_group_heartbeat import (
    ShareGroupHeartbeatRequest,
    ShareGroupHeartbeatResponse,
)
from ..group.heartbeat_member import HeartbeatMember
from ..network.reactions import GROUP_HEARTBEAT, Reactions


class ShareMember(HeartbeatMember):
    """One member of a share group."""

    APIS: ClassVar[Mapping[type, tuple[type, Reactions]]] = {
        ShareGroupHeartbeatRequest: (ShareGroupHeartbeatResponse, GROUP_HEARTBEAT)
    }
    UNSUPPORTED = (
        "the cluster has no share groups: they need Apache Kafka 4.1 on all brokers, and the "
        "feature share.version; use Consumer instead, or upgrade the cluster"
    )

    def _request(self, epoch: int, *, is_full: bool) -> ShareGroupHeartbeatRequest:
        return ShareGroupHeartbeatRequest(
            group_id=self._group_id,
            member_id=self.member_id,
            member_epoch=epoch,
            subscribed_topic_names=list(self._topics) if is_full else None,
        )
