"""Repairs the metadata log with batches from the voters. It needs no controller or majority.

A running node keeps voting and leading during the repair: Raft knows the epochs and the end of the
log, and the metadata image is in memory. A starting node waits for the repair, because it must
replay the log. While it waits, it keeps its saved vote, and gives its intact batches to other nodes
that need them.
"""

import asyncio
import logging
from contextlib import suppress
from copy import copy
from functools import partial

from ...protocol.control import Batches, ReadBatches
from ..log.damage import describe_holes
from ..log.files import CorruptLog, StorageError, StorageFailed
from ..log.steps import run_through
from ..log.unloaded import UnloadedLog
from ..raft.link import ControllerUnavailable
from ..raft.metadata_log import REMEDY, MetadataLog
from ..raft.peers import Peers
from ..raft.quorum_state import QuorumState
from .copies import LEADER
from .damaged_log import DamagedLog
from .mending import Patience, mend, offset_to_cut

TIMEOUT_MS = 3000

log = logging.getLogger("minikafka.repair")


class MetadataRepair:
    """Repairs a node's damaged metadata log with batches from the voters of the Raft quorum.

    `peers` sends requests to them. It is None if this node is the only voter.
    """

    def __init__(
        self, metadata: MetadataLog, state: QuorumState, peers: Peers | None, node_id: int
    ) -> None:
        self._metadata = metadata
        self._state = state
        self._peers = peers
        self._node_id = node_id
        self._loop = asyncio.get_running_loop()
        self._patience = Patience(self._loop.time())
        self._leaders: set[int] = set()
        """The ids of the nodes whose latest response said that they are the Raft leader."""

    async def repair_loaded(self) -> None:
        """Repair the metadata log of a running node, and retry until no damage is left.

        Raises StorageFailed.
        """
        while obstacle := await mend(self._attempt()):
            await self._wait(obstacle)
        self._metadata.log.damage = None

    async def repair_unloaded(self, unloaded: UnloadedLog, *, is_end_saved: bool) -> None:
        """Repair a metadata log that a starting node could not open; retry until it can be opened.

        `is_end_saved` says whether the file `quorum-manifest` has the end offset of all records
        that this node has acknowledged. If not, and the last batch is damaged, the other voters are
        asked where the log ends. Raises StorageFailed.
        """
        if unloaded.has_damaged_end and not (is_end_saved and self._state.saved_end):
            while (end_offset := await self._latest_end()) is None:
                await self._wait("its end is unknown until the controller or all voters answer")
            unloaded.extend_to(end_offset)
        self._confirm_epochs(unloaded)
        while True:
            try:
                obstacle = await self._mend_unloaded(unloaded)
            except StorageFailed:
                raise
            except StorageError as error:
                obstacle = str(error)
            if obstacle is None:
                return
            await self._wait(obstacle)

    def _confirm_epochs(self, unloaded: UnloadedLog) -> None:
        """Let the repair trust the leader epochs of the batches before the first damage.

        They then serve as the log's table of epochs. This happens only if they agree with the file
        `quorum-manifest`, which would show a later epoch that began within the damage.
        """
        before_hole, end_offset = copy(self._metadata), self._state.saved_end
        with suppress(CorruptLog):
            before_hole.read_epochs(end_offset)
        with suppress(CorruptLog):
            self._state.check(before_hole)
            unloaded.saved_epoch_at = before_hole.epoch_at
            unloaded.confirmed = unloaded.confirmed._replace(recovery_point=end_offset)

    async def _mend_unloaded(self, unloaded: UnloadedLog) -> str | None:
        damaged, metadata, state = self._attempt(), self._metadata, self._state
        self._leaders.clear()
        obstacle = await mend(damaged)
        offset = offset_to_cut(damaged)
        if offset is not None and offset < unloaded.confirmed.high_watermark:
            return "the controller lacks committed records"
        if offset is None and obstacle:
            return obstacle
        end_offset = metadata.end_offset if offset is None else offset
        try:
            metadata.read_epochs(end_offset)
            # A leader may have replaced uncommitted records, and with them their epochs.
            if offset is None and not self._leaders:
                state.check(metadata)
        except CorruptLog as damage:
            metadata.log.report(damage)
            return str(damage)
        await state.before_truncation(metadata, end_offset)
        if offset is not None:
            unloaded.cut_at(offset, run_through(unloaded.prepare_cut(offset)))
        return None

    async def _latest_end(self) -> int | None:
        """Ask the voters for an upper bound of the committed records that this node has stored.

        That is the log end offset of the leader, or else the highest one of all other voters.
        Returns None if no leader answers and some voter does not answer either.
        """
        answers = [await self._ask(each, 0, 1) for each in self._other_voters()]
        ends = [each.log_end_offset for each in answers if each and each.standing == LEADER]
        if not ends and None not in answers:
            ends = [each.log_end_offset for each in answers if each]
        return max(ends, default=None)

    def _other_voters(self) -> list[int]:
        return [each for each in self._peers.voters if each != self._node_id] if self._peers else []

    def _attempt(self) -> DamagedLog:
        metadata = self._metadata
        return DamagedLog(
            files=metadata.files,
            log=metadata.log,
            sources=[partial(self._ask, each) for each in self._other_voters()],
            epoch_at=(metadata.unloaded or metadata).epoch_at,
            unloaded=metadata.unloaded,
            is_partition=False,
        )

    async def _ask(self, node_id: int, offset: int, max_bytes: int) -> Batches | None:
        request = ReadBatches(self._state.vote.epoch, offset, max_bytes)
        self._leaders.discard(node_id)
        try:
            answer = self._peers and await self._peers.send_request(node_id, request, TIMEOUT_MS)
        except ControllerUnavailable:
            answer = None
        if isinstance(answer, Batches) and answer.standing == LEADER:
            self._leaders.add(node_id)
        return answer if isinstance(answer, Batches) else None

    async def _wait(self, obstacle: str) -> None:
        damaged = self._metadata.log
        if self._patience.warnings.admit(self._loop.time()):
            message = "the metadata log waits for its repair: %s, and %s; %s"
            log.error(message, describe_holes(damaged), obstacle, REMEDY)
        await asyncio.sleep(self._patience.next_pause_s())
