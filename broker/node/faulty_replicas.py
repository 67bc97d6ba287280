"""Asks the controller to let other replicas take over from those that cannot do their work.

That concerns a replica that cannot be written or loaded, and a leader whose repair asks for it. The
controller takes it out of the ISR if another replica can lead (see `controller/faults.py`). Until
then the report is repeated.

The broker counts as full from a failed write until a larger trial write succeeds. A disk that
hangs counts as full too (see `replica/disk_watch.py`).
"""

import asyncio
import logging
from collections.abc import Callable
from contextlib import suppress

from ...protocol.control import Done, FaultyReplica, ReportFaults
from ...protocol.control_frame import MAX_ELEMENTS
from ..controller.controller import Controller
from ..log.files import StorageFailed
from ..log.topic_partition import TopicPartition
from ..metadata.image import PartitionImage
from ..raft.link import ControllerUnavailable
from ..raft.messages import NO_NODE
from ..replica.manager import ReplicaManager
from .replica_host import ReplicaHost

PAUSE_S = 0.05
"""Minimum time between two reports: one full disk fails many partitions at once."""
REPEAT_S = 1.0
TIMEOUT_MS = 5000

log = logging.getLogger("minikafka.hosting")


class FaultyReplicas:
    """Reports the faults of this broker's replicas; `broker_epoch` returns its registration."""

    def __init__(
        self,
        node_id: int,
        broker_epoch: Callable[[], int],
        controller: Controller,
        replicas: ReplicaManager,
        host: ReplicaHost,
    ) -> None:
        self._node_id = node_id
        self._broker_epoch = broker_epoch
        self._controller = controller
        self._replicas = replicas
        self._host = host
        self._counts_as_full = False
        """Whether the controller may still think that this broker has no room."""

    async def run(self) -> None:
        """Report until the task is cancelled."""
        faults = self._replicas.faults
        while True:
            faults.has_news.clear()
            try:
                is_pending = await self._report()
            except StorageFailed as error:
                self._replicas.on_failure(error)
                return
            with suppress(TimeoutError):
                async with asyncio.timeout(REPEAT_S if is_pending else None):
                    await faults.has_news.wait()
            await asyncio.sleep(PAUSE_S)

    async def _report(self) -> bool:
        """Report the present faults; return whether any remain."""
        faults = self._replicas.faults
        if faults.is_full and self._host.has_room():
            faults.is_full = False
            log.info("the disk has room again")
        damaged = [each for each in self._replicas.damaged() if self._must_give_way(each)]
        faulty = dict.fromkeys(self._unwritable(), False) | dict.fromkeys(damaged, True)
        reported = {name: each for name in faulty if (each := self._describe(name, faulty[name]))}
        if reported or self._is_unfit or self._counts_as_full:
            await self._send(tuple(reported.values())[:MAX_ELEMENTS])
        return bool(faulty) or self._counts_as_full

    @property
    def _is_unfit(self) -> bool:
        """Whether the controller should move no partitions to this broker."""
        return self._replicas.faults.is_full or self._replicas.faults.disk.is_suspect

    def _must_give_way(self, name: TopicPartition) -> bool:
        """Return whether a damaged replica must neither lead nor be elected."""
        if (partition := self._replicas.find(*name)) is not None:
            return partition.trouble.hand_over_epoch == partition.leader_epoch
        topic = self._controller.image.topics.get(name[0])
        image = topic.partitions.get(name[1]) if topic else None
        if image is None:
            return False
        unloaded = self._replicas.unloaded.get(name)
        if unloaded is not None and unloaded.is_diverging:
            return self._node_id in (*image.isr, *image.elr)
        # After a crash, this log may have been elected because the others have lost records.
        may_be_longest = any(map(self._controller.image.has_crashed, image.elr))
        may_load_soon = unloaded is not None and not unloaded.is_stuck
        return image.leader == self._node_id and not (may_be_longest and may_load_soon)

    def _unwritable(self) -> list[TopicPartition]:
        """Return the replicas that could not be opened, or written in their present role."""
        replicas = self._replicas
        partitions = replicas.partitions.items() if replicas.faults.is_full else ()
        failed = [
            name for name, each in partitions if each.trouble.full_in_epoch == each.leader_epoch
        ]
        if replicas.faults.disk.hangs:  # Followers leave the ISR because they fall behind.
            failed += [name for name, each in replicas.partitions.items() if each.is_led_here]
        return [*replicas.unserved, *failed]

    def _describe(self, name: TopicPartition, is_damaged: bool) -> FaultyReplica | None:
        """Return the entry for a report; None if the controller could do nothing."""
        topic = self._controller.image.topics.get(name[0])
        partition = topic.partitions.get(name[1]) if topic else None
        if topic is None or partition is None or not self._may_hand_over(partition):
            return None
        is_needed = is_damaged or self._node_id in partition.isr
        return FaultyReplica(topic.topic_id, name[1], is_damaged) if is_needed else None

    def _may_hand_over(self, partition: PartitionImage) -> bool:
        others = {*partition.isr, *partition.elr} - {self._node_id}
        return partition.leader != NO_NODE and bool(others)

    async def _send(self, replicas: tuple[FaultyReplica, ...]) -> None:
        """Send a report, and usually wait until the decision is in this node's metadata."""
        is_full = self._is_unfit
        # A full disk may not store the decision, and the writes to further partitions would wait
        # for the next report. Only damage must not be reported twice: it costs a leader epoch.
        may_repeat = self._replicas.faults.is_full and not any(e.is_damaged for e in replicas)
        self._counts_as_full |= is_full
        request = ReportFaults(self._node_id, self._broker_epoch(), is_full, replicas)
        with suppress(ControllerUnavailable, TimeoutError):
            answer = await self._controller.request_decision(request, TIMEOUT_MS)
            if isinstance(answer, Done):
                self._counts_as_full = is_full
                if may_repeat:
                    return
                async with asyncio.timeout(TIMEOUT_MS / 1000):
                    await self._controller.wait_until_applied(answer.offset)
