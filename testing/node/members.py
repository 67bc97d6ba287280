"""Finds and removes the members of groups of any kind."""

from typing import Any, cast

from ...broker.group.coordinator import GroupCoordinator
from ...broker.group.kind import AnyGroup, Identity
from ...broker.group.modern.group import LEAVE_EPOCH, Heartbeat, ModernGroup, ModernMember


def members_of(group: AnyGroup) -> list[ModernMember]:
    """Return the members of a consumer group or share group; none for a classic group."""
    if not isinstance(group, ModernGroup):
        return []
    return list(cast(ModernGroup[ModernMember, Any], group).members.values())


def remove_members(coordinator: GroupCoordinator, group: AnyGroup) -> None:
    """Let all members of a group leave, also static ones."""
    group_id = group.group_id
    if group.summarize().group_type == "share":
        for member in members_of(group):
            leave = Heartbeat(member_id=member.member_id, epoch=LEAVE_EPOCH)
            coordinator.share.heartbeat(group_id, leave, _ignore)
    else:
        members = [Identity(each.member_id, each.instance_id) for each in group.describe().members]
        coordinator.classic_of(group_id).leave(group_id, members)


def _ignore(reply: object) -> None: ...
