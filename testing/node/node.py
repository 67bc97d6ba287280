"""A broker with the parts that tests may change: its clock, its disk and its connections."""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from ...broker.config.broker import BrokerConfig
from ...broker.controller.command import CommandResult
from ...broker.log.recovery import Confirmed
from ...broker.log.topic_partition import TopicPartition
from ...broker.metadata.records import PartitionCreated, TopicDeleted
from ...broker.network.server import Server
from ...broker.node.hooks import Hooks
from ...broker.node.node import Node
from ...broker.raft.records import MetadataRecord
from .clock import AdjustableClock, GroupTimers
from .outgoing_connections import OutgoingConnections
from .saved_logs import place_logs
from .system_calls import ReplaceableCalls
from .temporary_files import files_for

if TYPE_CHECKING:
    from ...broker.group.coordinator import GroupCoordinator
    from ...broker.transaction.coordinator import TransactionCoordinator


class TestedNode(Node):
    """A node, and the parts of it that tests may change."""

    def __init__(self, config: BrokerConfig) -> None:
        self.system_calls = ReplaceableCalls()
        self.clock = AdjustableClock(config.data_dir)
        hooks = Hooks(
            compares_clocks=False,  # An advance reaches the nodes one by one.
            group_loop=lambda: self.timers,
            # Tests write records with old timestamps, which must not disappear soon after a start.
            first_retention_check_ms=config.log_retention_check_interval_ms,
            prepare=self._prepare,
            amend=self._with_epochs,
            before_append=self.clock.stamp,
        )
        self.files = files_for(config.data_dir, self.system_calls)
        super().__init__(config, files=self.files, clock=self.clock, hooks=hooks)
        self.connections: OutgoingConnections | None = None
        """The connections to other nodes; None for a standalone node."""
        self.timers: GroupTimers
        """The timers of the consumer groups."""
        self.holds = 0
        """How many callers of `snapshots.hold` have not called `release` yet."""
        self.has_restored_groups = False
        """Whether groups have the members that they had in a snapshot."""
        self.first_epoch = 0
        """The leader epoch of new partitions, see `snapshots`."""

    @property
    def server(self) -> Server:
        """The port for clients; its `context` holds the other parts of the broker."""
        return self.parts.server

    @property
    def groups(self) -> GroupCoordinator | None:
        """The group coordinator, once it was needed."""
        return self.parts.coordinators.groups.running

    @property
    def transactions(self) -> TransactionCoordinator | None:
        """The transaction coordinator, once it was needed."""
        return self.parts.coordinators.transactions.running

    async def start(self) -> None:
        """Start the broker."""
        if self.config.is_clustered:
            self.connections = OutgoingConnections(asyncio.get_running_loop())
        self.timers = GroupTimers(self.clock)
        await super().start()

    def save_checkpoints(self, rows: Mapping[TopicPartition, Confirmed]) -> None:
        """Save the offsets of logs that will be opened now, beside those of the open ones."""
        self.parts.checkpointer.save_now(rows)

    async def _prepare(self, records: Sequence[MetadataRecord]) -> None:
        """Prepare like any node; end the share sessions at a reset, and copy a snapshot's logs."""
        if any(isinstance(each, TopicDeleted) and each.reset for each in records):
            self.first_epoch = self.parts.controller.committed_offset
            self.parts.coordinators.parts.is_reset = True
            if self.parts.coordinators.shares.running is not None:
                await self.parts.coordinators.shares.running.clear()
        await self.parts.replica_host.prepare(records)
        place_logs(records, self.server.context, self.data_dir, self.save_checkpoints)

    def _with_epochs(self, result: CommandResult) -> CommandResult:
        """Let the partitions that a command creates begin with `first_epoch`."""
        return replace(result, records=[self._with_epoch(each) for each in result.records])

    def _with_epoch(self, record: MetadataRecord) -> MetadataRecord:
        if isinstance(record, PartitionCreated) and record.snapshot is None:
            fields = vars(record).copy()
            fields["leader_epoch"] += self.first_epoch
            return PartitionCreated(**fields)
        return record
