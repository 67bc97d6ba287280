"""What the test kit or a command changes in a node, besides its files and its clock."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import NamedTuple

from ..controller.command import CommandResult
from ..raft.records import MetadataRecord
from ..replica.housekeeping import FIRST_CHECK_MS


class Hooks(NamedTuple):
    """An argument of `Node`. The last three apply once the partitions are open."""

    compares_clocks: bool = True
    """Whether a node in a cluster compares its clock with those of the others."""
    group_loop: Callable[[], asyncio.AbstractEventLoop] = asyncio.get_running_loop
    """Returns the event loop that runs the timers of groups."""
    first_retention_check_ms: int = FIRST_CHECK_MS
    """Maximum time from the start to the first check of retention."""
    on_wait: Callable[[Mapping[str, Exception]], None] = lambda errors: None
    """Called when the start logs that it waits for a quorum, with `Peers.errors`."""
    prepare: Callable[[Sequence[MetadataRecord]], Awaitable[None]] | None = None
    """Awaited with committed metadata records, in place of `ReplicaHost.prepare`."""
    amend: Callable[[CommandResult], CommandResult] | None = None
    """Changes the result of each command of the controller, before its records are written."""
    before_append: Callable[[memoryview], None] | None = None
    """May change a produced batch in place, before it is checked."""


NO_HOOKS = Hooks()
