"""Checks what a leader does after it has been replaced, and counts the extensions of leases.

replaced   it commits no record that it got after its successor began, so it acknowledges none
           with acks=all
deleted    it stops leading a deleted topic within two session timeouts of the deletion
reused     it leads nothing while it takes the name of a new topic for that of a deleted one
ended      it acknowledges nothing with acks=all after its lease and the extension have ended
"""

from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any
from unittest.mock import patch

from minikafka.broker.replica.partition import Partition
from minikafka.protocol.errors import ErrorCode

from ..support.parts import parts_of
from .machine import Machine
from .process import PROCESS


class Leases:
    """Watches the leaders of a cluster."""

    def __init__(self, machines: list[Machine]) -> None:
        self.violations: set[str] = set()
        self.counts: Counter[str] = Counter()
        self._machines = machines
        self._seen: set[tuple[Any, int]] = set()
        """The replicas that have led, each with the leader epoch."""
        self._extended: set[Any] = set()
        """The replica managers whose lease was extended at their last check."""
        self._replaced_at: dict[tuple[Any, int], int] = {}
        """The end of a log when the successor began, by replica and leader epoch."""
        self._deleted_s: dict[bytes, float] = {}
        """When a leader was first seen with a deleted topic, by the topic's id."""

    @contextmanager
    def checking_acknowledgements(self) -> Iterator[None]:
        """Within a `with` block, compare each acknowledgement with the lease at that moment."""
        acks_outcome = Partition.acks_outcome

        def checked(partition: Partition, result: Any) -> ErrorCode | None:
            outcome = acks_outcome(partition, result)
            if outcome is ErrorCode.NONE:
                machine = next(each for each in self._machines if each.process is PROCESS.get())
                lease, now_s = parts_of(machine.node).replicas.lease, machine.clock.steady_s()
                if now_s > lease.end_s and now_s > lease.extension_end_ms() / 1000:
                    self.violations.add(f"ended: {machine.name} acknowledges for {partition}")
            return outcome

        with patch.object(Partition, "acks_outcome", checked):
            yield

    def _note_leader(self, new: Any) -> None:
        """Note that this replica has begun to lead."""
        self._seen.add((new, new.leader_epoch))
        for machine in self._machines:
            old = parts_of(machine.node).replicas.find(*new.log_name) if machine.is_ready else None
            if old is None or old.topic_id != new.topic_id:
                continue
            if old.is_leader and old.leader_epoch < new.leader_epoch:
                self.counts["replaced while leading"] += 1
                self._replaced_at.setdefault((old, old.leader_epoch), old.log.log_end_offset)

    def check(self, machine: Machine, newest_image: Any) -> None:
        """Check a node after it has run."""
        if not machine.is_ready:
            return
        replicas = parts_of(machine.node).replicas
        self._count(replicas)
        self._check_names(machine, newest_image)
        for each in replicas.partitions.values():
            if not each.is_leader:
                continue
            if (each, each.leader_epoch) not in self._seen:
                self._note_leader(each)
            end_offset = self._replaced_at.get((each, each.leader_epoch))
            if end_offset is not None and each.high_watermark > end_offset:
                self.violations.add(f"replaced: {machine.name} commits new records of {each}")
            if each.topic_id not in newest_image.topic_names:
                self._check_deleted(machine, replicas, each)

    def _check_names(self, machine: Machine, newest_image: Any) -> None:
        parts = parts_of(machine.node)
        lease, topics = parts.replicas.lease, parts.controller.image.topics
        if lease.is_suspended or machine.clock.steady_s() >= lease.end_s:
            return
        for name in newest_image.deleted_names & newest_image.topics.keys() & topics.keys():
            is_old = topics[name].topic_id != newest_image.topics[name].topic_id
            if is_old and any(each.is_leader for each in parts.replicas.partitions.values()):
                self.violations.add(f"reused: {machine.name} serves with a deleted topic {name}")

    def _check_deleted(self, machine: Machine, replicas: Any, partition: Any) -> None:
        now_s = machine.clock.steady_s()
        if partition.topic_id not in self._deleted_s:
            self._deleted_s[partition.topic_id] = now_s
            self.counts["deleted while leading"] += 1
        limit_s = 2 * machine.config.broker_session_timeout_ms / 1000
        # After a pause, the node notices the end of its lease only at its next request or timer.
        if self._deleted_s[partition.topic_id] + limit_s < now_s < replicas.lease.end_s:
            self.violations.add(f"deleted: {machine.name} still leads {partition}")

    def _count(self, replicas: Any) -> None:
        if replicas.lease.extended.is_set():
            if replicas not in self._extended:
                self._extended.add(replicas)
                self.counts["extended"] += 1
        elif replicas in self._extended:
            self._extended.remove(replicas)
            self.counts["then suspended" if replicas.lease.is_suspended else "then renewed"] += 1
