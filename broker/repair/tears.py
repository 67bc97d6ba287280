"""Decides when an unloaded log stops waiting for the repair of a tear, and ends there instead.

A tear may be a write that never reached any disk (see `log.unloaded`), so it must not wait for an
operator. But the batches after it may be the only copies, which a hole of another replica needs.
"""

from .copies import LOADED, has_hole_at
from .damaged_log import DamagedLog, Source, batches_in
from .filling import Filling


async def tear_to_cut(damaged: DamagedLog, *, may_wait: bool) -> int | None:
    """Return where an unloaded log must end, because its tear there cannot be filled.

    If it `may_wait` for replicas that have not answered, only the leader's answer decides. Raises
    LogChanged.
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
    """Let a log without room end at a tear, unless filling it could save the records after it."""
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
    """Return whether a loaded replica has all our batches from `offset` on."""
    for source in damaged.sources:
        answer = await damaged.ask(source, damaged.log.log_end_offset - 1, 1)
        if answer and answer.standing == LOADED and (last := batches_in(answer)):
            is_same_history = last[0][1].partition_leader_epoch == last_epoch
            if is_same_history and not await _may_need_our_batches(damaged, source, offset):
                return True
    return False


async def _may_need_our_batches(damaged: DamagedLog, source: Source, offset: int) -> bool:
    """Return whether a replica has a hole where we have a batch, from `offset` on, or is silent.

    This reads the batches, because a replica may not have noticed its damage yet.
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
