"""The request that advances a node's clock, and the work that then becomes due; see `clock.py`."""

from typing import TYPE_CHECKING, Any, Final

from ..json_server import BadInput
from .clock import stamp_records, wait_for_writes, wait_until
from .node import TestedNode

if TYPE_CHECKING:
    from ...broker.handlers.context import Context

MAX_ADVANCE_MS: Final = 10 * 366 * 24 * 3600 * 1000
FIRST_ROUND_MS: Final = 60_000
"""When the regular work runs for the first time after the start of an advance."""


async def advance(node: TestedNode, body: dict[str, Any]) -> dict[str, float]:
    """Advance the clock by `advance_ms`, and do all work that becomes due.

    The members of the groups in the list `keep_sessions` stay, as if they had sent heartbeats and
    renewed their locks.
    """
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
    end_ms = int(node.timers.time() * 1000) + advance_ms

    async def settle() -> None:
        await wait_for_writes(context.groups)
        # Before each jump of the clock, because a heartbeat shortens the session again.
        _keep_sessions(context, kept, end_ms)

    stamp_records(context.replicas, node.clock)
    first_ms = min(FIRST_ROUND_MS, advance_ms)
    await context.housekeeping.stop()
    try:
        for part_ms in (first_ms, advance_ms - first_ms):
            if part_ms:
                _keep_sessions(context, kept, end_ms)
                await node.timers.advance(part_ms / 1000, settle)
                await _do_regular_work(node)
    finally:
        context.housekeeping.start()
        node.clock.set_ahead(node.clock.ahead_s)
    return {"ahead_s": node.clock.ahead_s}


def _keep_sessions(context: "Context", group_ids: list[object], end_ms: int) -> None:
    """Let the sessions and locks of these groups start again at `end_ms`, in the timers' time."""
    for state in context.groups.loaded_groups():
        if state.group.group_id in group_ids:
            state.group.extend_sessions(end_ms)
    for share in context.coordinators.shares or ():
        if share.key.group_id in group_ids and share.window is not None:
            share.window.extend_locks(end_ms)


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
