"""A broker with the parts that tests may change: its clock, its disk and its connections."""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from ...broker.config.broker import BrokerConfig
from ...broker.controller.command import CommandResult
from ...broker.controller.controller import Command, Controller
from ...broker.log.offset_checkpoints import LogName
from ...broker.log.recovery import Confirmed
from ...broker.metadata.image import Image
from ...broker.metadata.records import PartitionCreated, TopicDeleted
from ...broker.network.server import Server
from ...broker.node.node import Node
from ...broker.raft.records import MetadataRecord
from ...broker.runtime.process import ExpirationClock, WallClock
from .clock import AdjustableClock, GroupTimers, stamp_records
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
        super().__init__(
            config, files=files_for(config.data_dir, self.system_calls), clock=self.clock
        )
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
        return self._server

    @property
    def groups(self) -> "GroupCoordinator | None":
        """The group coordinator, once it was needed."""
        return self._coordinators.groups.running

    @property
    def transactions(self) -> "TransactionCoordinator | None":
        """The transaction coordinator, once it was needed."""
        return self._coordinators.transactions.running

    async def start(self) -> None:
        """Start the broker."""
        if self.config.is_clustered:
            self.connections = OutgoingConnections(asyncio.get_running_loop())
        self.timers = GroupTimers(self.clock)
        await super().start()

    def save_checkpoints(self, rows: Mapping[LogName, Confirmed]) -> None:
        """Save the offsets of logs that will be opened now, beside those of the open ones."""
        self._checkpointer.save_now(rows)

    def _new_expiration_clock(self, system: WallClock) -> ExpirationClock:
        """Do not compare the clock with others: an advance reaches the nodes one by one."""
        return ExpirationClock(system)

    async def _open_partitions(self) -> None:
        await super()._open_partitions()
        self._controller.prepare = self._prepare
        self._controller.submit = self._submit
        # Tests write records with old timestamps, which must not disappear soon after the start.
        self._housekeeping.first_check_ms = self.config.log_retention_check_interval_ms
        if self.clock.ahead_s:
            stamp_records(self._replicas, self.clock)

    async def _prepare(self, records: Sequence[MetadataRecord]) -> None:
        """Prepare like any node; end the share sessions at a reset, and copy a snapshot's logs."""
        if any(isinstance(each, TopicDeleted) and each.reset for each in records):
            self.first_epoch = self._controller.committed_offset
            self._coordinators.parts.is_reset = True
            if self._coordinators.shares.running is not None:
                await self._coordinators.shares.running.clear()
        await self._replica_host.prepare(records)
        place_logs(records, self.server.context, self.data_dir, self.save_checkpoints)

    async def _submit(self, command: Command) -> CommandResult:
        """Execute a command of the controller; new partitions begin with `first_epoch`."""

        def execute(image: Image) -> CommandResult:
            result = command(image)
            records = [self._with_epoch(record) for record in result.records]
            return replace(result, records=records)

        return await Controller.submit(self._controller, execute)

    def _with_epoch(self, record: MetadataRecord) -> MetadataRecord:
        if isinstance(record, PartitionCreated) and record.snapshot is None:
            fields = vars(record).copy()
            fields["leader_epoch"] = self.first_epoch
            return PartitionCreated(**fields)
        return record

    @property
    def _group_loop(self) -> asyncio.AbstractEventLoop:
        return self.timers
