"""Gives each cell a topic and a group for which a chosen node has the role of the cell's victim.

A topic gets its leader by assignment. A coordinator follows from the hash of a name, so names are
tried until one fits.
"""

import base64
from collections.abc import Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from itertools import count

from minikafka import ElectionType, KafkaError, NewTopic, TopicPartition, sync
from minikafka.protocol.api.find_coordinator import FindCoordinatorRequest

from ...support.agreement import ask_node, create_topics
from ...support.waiting import DEADLINE_MS, DEADLINE_S, block_until
from .calls import COMMITTED, END_OFFSET, Topic, timestamp_ms
from .cells import Cell, Victim
from .clusters import NODE_IDS

GROUP, TRANSACTION, SHARE_STATE = range(3)
"""The key types of FindCoordinator."""


class Placement(ExitStack):
    """The topics and groups of one round, and the test's own clients; `with` closes those."""

    node_id: int
    """The node that is to fail."""

    def __init__(self, bootstrap: str) -> None:
        super().__init__()
        self._bootstrap = bootstrap
        options = {"bootstrap_servers": bootstrap}
        self._admin = self.enter_context(
            sync.AdminClient(**options, request_timeout_ms=DEADLINE_MS)
        )
        self._producer = self.enter_context(sync.Producer(**options))
        self._names: dict[Cell, str] = {}
        self._numbers = count()

    def place(self, cells: Sequence[Cell]) -> dict[Cell, Topic]:
        """Choose the node, and create each cell's topic with its records and its group's offset."""
        for key_type in GROUP, TRANSACTION, SHARE_STATE:  # This creates the internal topics.
            self._coordinator(key_type, _share_key("any", bytes(range(16))))
        self.restore_leaders()
        self._is_controller = cells[0].victim == Victim.CONTROLLER
        controller = self._admin.describe_quorum().leader_id
        self.node_id = controller if self._is_controller else controller % len(NODE_IDS) + 1
        while unplaced := [each for each in cells if each not in self._names]:
            self._try_to_place(unplaced)
        self._write_records()
        with ThreadPoolExecutor(8) as threads:
            list(threads.map(self._commit, cells))
        return {cell: Topic(self._names[cell], self._bootstrap, self._producer) for cell in cells}

    def restore_leaders(self) -> None:
        """Wait until all replicas are in sync, and the first one of each partition leads it."""

        def is_restored() -> bool:
            with suppress(KafkaError):
                names = self._admin.list_topics(include_internal=True)
                topics = self._admin.describe_topics(names)
                partitions = [each for topic in topics for each in topic.partitions]
                if all(each.leader == each.replicas[0] for each in partitions):
                    return all(len(each.in_sync_replicas) == len(NODE_IDS) for each in partitions)
                self._admin.elect_leaders(ElectionType.PREFERRED)
            return False

        block_until(is_restored)

    def has_right_controller(self) -> bool:
        """Return whether the node is still the controller, or still not; an election changes it."""
        return (self._admin.describe_quorum().leader_id == self.node_id) == self._is_controller

    def _try_to_place(self, cells: Iterable[Cell]) -> None:
        names = {cell: self._new_name(cell) for cell in cells}
        create_topics(self._bootstrap, *map(self._topic, names.items()))
        self._names |= {cell: name for cell, name in names.items() if self._has_state(cell, name)}

    def _new_name(self, cell: Cell) -> str:
        key_type = TRANSACTION if cell.call.coordinator == "transaction" else GROUP
        stem = f"{cell.victim}-{cell.client}-{cell.call.name}".replace("_", "-")
        names = (f"{stem}-{number}" for number in self._numbers)
        return next(name for name in names if self._fits(cell, key_type, name))

    def _has_state(self, cell: Cell, name: str) -> bool:
        """The coordinator of a share group's state depends on the id of the new topic."""
        if cell.call.coordinator != "share":
            return True
        (topic,) = self._admin.describe_topics([name])
        return self._fits(cell, SHARE_STATE, _share_key(name, topic.id))

    def _fits(self, cell: Cell, key_type: int, key: str) -> bool:
        is_coordinator = self._coordinator(key_type, key) == self.node_id
        return is_coordinator == (cell.victim == Victim.COORDINATOR)

    def _coordinator(self, key_type: int, key: str) -> int:
        def is_found() -> bool:
            found[:] = ask_node(address, request, 6).coordinators
            return not found[0].error_code

        address, found = self._bootstrap.split(",")[0], []
        request = FindCoordinatorRequest(key_type=key_type, coordinator_keys=[key])
        block_until(is_found, lambda: found)
        return found[0].node_id

    def _topic(self, named: tuple[Cell, str]) -> NewTopic:
        cell, name = named
        others = [each for each in NODE_IDS if each != self.node_id]
        leads = cell.victim == Victim.LEADER
        replicas = [self.node_id, *others] if leads else [*others, self.node_id]
        return NewTopic(name, replica_assignments={0: replicas})

    def _write_records(self) -> None:
        sent = [
            self._producer.send(name, b"%d" % offset, timestamp_ms=timestamp_ms(offset))
            for name in self._names.values()
            for offset in range(END_OFFSET)
        ]
        for each in sent:
            each.result(DEADLINE_S)

    def _commit(self, cell: Cell) -> None:
        name = self._names[cell]
        offsets = {TopicPartition(name, 0): COMMITTED}
        if cell.call.coordinator == "share":
            self._admin.alter_share_group_offsets(name, offsets)
        elif cell.call.coordinator == "group":
            self._admin.alter_group_offsets(name, offsets)


def _share_key(group: str, topic_id: bytes) -> str:
    return f"{group}:{base64.urlsafe_b64encode(topic_id).decode().rstrip('=')}:0"
