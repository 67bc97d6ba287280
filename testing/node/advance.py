"""The request that advances a node's clock, and the work that then becomes due; see `clock.py`.

Clients cannot act in the time that an advance skips. So it spares

    the groups in `keep_sessions`    their sessions and locks start again at its end
    connected members                of consumer groups (KIP-848) and share groups get time for
                                     their next heartbeat, and their rebalance timeout starts again
    locks that begin during it       or a record would use up all its deliveries in one advance
"""

from typing import Any, Final

from ...broker.group.consumer.group import ConsumerMember
from ..json_server import BadInput
from .clock import wait_for_writes, wait_until
from .members import members_of
from .node import TestedNode

MAX_ADVANCE_MS: Final = 10 * 366 * 24 * 3600 * 1000
FIRST_ROUND_MS: Final = 60_000
"""When the regular work runs for the first time after the start of an advance."""
GRACE_MS: Final = 10_000
"""How late the first heartbeat after an advance may be. A paused member loses its session then."""


async def advance(node: TestedNode, body: dict[str, Any]) -> dict[str, float]:
    """Advance the clock by `advance_ms`, and do all work that becomes due."""
    advance_ms: object = body.get("advance_ms")
    if not isinstance(advance_ms, int) or not 0 < advance_ms <= MAX_ADVANCE_MS:
        raise BadInput(
            "advance_ms must be a whole number of milliseconds from 1 to "
            f"{MAX_ADVANCE_MS} (ten years), not {advance_ms!r}"
        )
    kept: list[object] = body.get("keep_sessions", [])
    if not isinstance(kept, list):  # pyright: ignore[reportUnnecessaryIsInstance]
        raise BadInput(f"keep_sessions must be a list of group ids, not {kept!r}")
    context = node.server.context
    start_ms = int(node.timers.time() * 1000)
    end_ms = start_ms + advance_ms

    async def settle() -> None:
        await wait_for_writes(context)
        # Before each jump of the clock, because a heartbeat shortens the session again.
        _keep_sessions(node, kept, end_ms)
        for share in context.coordinators.shares.running or ():
            if share.window is not None:
                share.window.extend_locks(end_ms, None if share.key.group_id in kept else start_ms)

    first_ms = min(FIRST_ROUND_MS, advance_ms)
    await context.housekeeping.stop()
    try:
        for part_ms in (first_ms, advance_ms - first_ms):
            if part_ms:
                await settle()
                await node.timers.advance(part_ms / 1000, settle)
                await _do_regular_work(node)
    finally:
        context.housekeeping.start()
        node.clock.set_ahead(node.clock.ahead_s)
    return {"ahead_s": node.clock.ahead_s}


def _keep_sessions(node: TestedNode, kept: list[object], end_ms: int) -> None:
    """Let the members that an advance spares outlast `end_ms`, in the timers' time."""
    context, connected = node.server.context, node.server.connected_members()
    for state in context.groups.loaded_groups():
        group_id = state.group.group_id
        if group_id in kept:
            state.group.extend_sessions(end_ms)
        for member in members_of(state.group):
            if group_id in kept or (group_id, member.member_id) in connected:
                config = context.live.of_group(group_id)
                interval_ms = config.share_heartbeat_interval_ms
                if isinstance(member, ConsumerMember):
                    interval_ms = config.consumer_heartbeat_interval_ms
                    _restart_rebalance_timeout(member, end_ms)
                member.expires_ms = max(member.expires_ms, end_ms + interval_ms + GRACE_MS)


def _restart_rebalance_timeout(member: ConsumerMember, start_ms: int) -> None:
    if member.deadline is not None:
        member.deadline = member.deadline._replace(time_ms=start_ms + member.rebalance_timeout_ms)


async def _do_regular_work(node: TestedNode) -> None:
    """Compact and shorten the logs, forget idle producers, and abort old transactions."""
    context = node.server.context
    if context.config.log_cleaner_enable:
        await context.housekeeping.compact_dirty_logs()
    await context.housekeeping.delete_old_segments()
    oldest_ms = node.clock.now_ms() - context.config.producer_id_expiration_ms
    for partition in context.replicas.partitions.values():
        partition.producers.expire(oldest_ms)
    transactions = node.transactions
    if transactions is not None:
        transactions.abort_timed_out()
        transactions.remove_expired()
        await wait_until(lambda: not transactions.is_changing())
