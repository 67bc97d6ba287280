"""Decides when to stop waiting for the repair of a tear, and to truncate the log there.

A *tear* is damage in the newest records of a log that may be a write which a crash interrupted (see
`log.unloaded`). Such a write may never have reached any disk, so the log must not wait for it until
an operator steps in. But truncation also removes the intact batches after the tear. These may be
the only copies, which another damaged replica needs for its own repair.
"""

from .copies import LOADED, has_hole_at
from .damaged_log import DamagedLog, Source, batches_in
from .filling import Filling


async def tear_to_cut(damaged: DamagedLog, *, may_wait: bool) -> int | None:
    """Return the offset at which to truncate a log because a tear cannot be repaired, or None.

    If `may_wait` is true, the repair gives up only when the leader cannot supply the batch.
    Otherwise it gives up as soon as none of the replicas that answer can. The result is None while
    the leader may need our later batches to repair its own log. Raises LogChanged.
    """
    lost = [offset for offset, is_final in damaged.unfilled.items() if is_final or not may_wait]
    for tear in damaged.unloaded.tears if damaged.unloaded else ():
        if any(tear.start_offset <= offset < tear.end_offset for offset in lost):
            leader = damaged.leader
            if leader is not None and await _may_need_our_batches(damaged, leader, tear.end_offset):
                return None  # This log could not follow the leader past that hole anyway.
            return tear.start_offset
    return None


async def note_needless_tears(damaged: DamagedLog, fillings: list[Filling]) -> None:
    """Give up repairing interrupted writes (tears) when the disk is too full for the repair.

    They are marked in `damaged.unfilled`, so that the log is truncated there. That is safe only if
    the later records do not depend on this repair: the partition has a leader, or another replica
    has all of them.
    """
    unloaded = damaged.unloaded
    if unloaded is None or not unloaded.tears:
        return
    for each in fillings:
        while await each.next_batches():  # This notes the offsets that have no source.
            pass
    has_leader = damaged.is_elected() or damaged.leader is not None
    if has_leader or await _has_copy(damaged, unloaded.tears[0].end_offset, unloaded.last_epoch):
        damaged.unfilled |= {each.start_offset: True for each in unloaded.tears}


async def _has_copy(damaged: DamagedLog, offset: int, last_epoch: int) -> bool:
    """Return whether another replica, whose log is open, has all our batches from `offset` on.

    `last_epoch` is the leader epoch of our last record, in which the two logs must agree.
    """
    for source in damaged.sources:
        answer = await damaged.ask(source, damaged.log.log_end_offset - 1, 1)
        if answer and answer.standing == LOADED and (last := batches_in(answer)):
            is_same_history = last[0][1].partition_leader_epoch == last_epoch
            if is_same_history and not await _may_need_our_batches(damaged, source, offset):
                return True
    return False


async def _may_need_our_batches(damaged: DamagedLog, source: Source, offset: int) -> bool:
    """Return whether another replica may need our batches from `offset` on for its own repair.

    That is so if it has lost a batch that is intact here, or if it does not answer. This fetches
    all those batches, because the replica may not have noticed its damage yet.
    """
    while (offset := damaged.next_intact_offset(offset)) < damaged.log.log_end_offset:
        answer = await damaged.ask(source, offset)
        if answer is None:
            return True
        if found := batches_in(answer):
            offset = max(found[-1][1].next_offset, offset + 1)
        elif offset < answer.log_start_offset:
            offset = answer.log_start_offset
        else:
            return bool(answer.data) or has_hole_at(answer, offset)
    return False
