"""Applies changes of the cluster to the partitions and coordinators on this node.

    at the start             deletes partitions whose topics were deleted while the node was down,
                             and opens every partition of the image with a replica on this node
    a record is committed    opens partitions, changes their role or options, or deletes them, with
                             their topic or because they have moved to other nodes
    with each checkpoint     retries the partitions that were unavailable because the disk was full

Nothing in a damaged partition is changed. It is unavailable if it cannot be opened, or has no other
replica. If it has others, the damaged one is kept under another name and fetched again from the
leader. This happens only after the controller has removed this replica from ISR and ELR; otherwise
it could be elected without its records. A node that finds such a replica at its start registers as
one that may have lost records (`has_damaged_replica`).
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Sequence, Set
from typing import TYPE_CHECKING

from ...protocol.errors import ErrorCode
from ..config.topic import TopicConfig
from ..log.checkpoints import CorruptCheckpoint
from ..log.files import CorruptLog, StorageError, StorageFailed
from ..log.offset_checkpoints import directory_name
from ..log.topic_partition import TopicPartition
from ..metadata.image import Image, PartitionImage, TopicImage
from ..metadata.live_config import LiveConfig
from ..metadata.records import (
    BrokerConfigsChanged,
    PartitionChanged,
    PartitionCreated,
    TopicConfigsChanged,
    TopicDeleted,
)
from ..raft.messages import NO_NODE
from ..raft.metadata_log import METADATA_LOG
from ..raft.records import MetadataRecord
from ..replica.manager import ReplicaManager, Unserved
from ..replica.partition import Partition
from ..replica.store import PartitionIdentity, PartitionStore
from ..requests.coordinators import Coordinators

if TYPE_CHECKING:
    from ..replica.fetcher import ReplicaFetcher

DELETE_BATCH_SIZE = 50
"""Number of partitions to delete before other tasks run."""
MAX_NAMES_LOGGED = 5
"""Maximum number of deleted partitions that one log line names."""
REPLACE_MS = 10_000
"""Minimum time between two replacements of a replica: its disk may damage each new copy."""
SELF_REPAIR = "the node copies it again as soon as another replica leads"

log = logging.getLogger("minikafka.hosting")


class ReplicaHost:
    """The partitions and coordinators on one node, kept in line with the cluster's metadata.

    `fail` is called when the disk fails.
    """

    def __init__(
        self,
        node_id: int,
        image: Image,
        live: LiveConfig,
        store: PartitionStore,
        replicas: ReplicaManager,
        coordinators: Coordinators,
        fail: Callable[[StorageFailed], None],
    ) -> None:
        self.fetcher: ReplicaFetcher | None = None
        """Fetches the partitions that this node follows; None for a node that was started alone."""
        self.has_damaged_replica = False
        """Whether this node has a damaged replica of a partition with replicas on other nodes."""
        self._node_id = node_id
        self._image = image
        self._live = live
        self._store = store
        self._replicas = replicas
        self._coordinators = coordinators
        self._fail = fail
        self._replaced_ms: dict[TopicPartition, int] = {}
        replicas.on_damage = self._on_damage

    async def remove_deleted(
        self, find_deleted_topics: Callable[[Set[bytes]], Awaitable[Set[tuple[str, bytes]]]]
    ) -> None:
        """Delete the partitions whose topics were deleted while this node was down.

        Call this before `open_all`: later, new partitions may get the same directories. Other
        partitions that this node does not have are only logged. If one has moved away, its old
        files are usually useless. But if another node has lost its disk, or the cluster its latest
        metadata, they may be the only copy of acknowledged records.
        """
        strays = [
            name
            for name in self._store.names_on_disk()
            if name != METADATA_LOG and not self._is_placed_here(name)
        ]
        topics = {name: (name[0], self._store.find_topic_id(name)) for name in strays}
        ids = {topic_id for _, topic_id in topics.values() if topic_id is not None}
        ids -= self._image.topic_names.keys()
        deleted = await find_deleted_topics(ids) if ids else set[tuple[str, bytes]]()
        removed = [name for name in strays if topics[name] in deleted]
        if removed:
            self._store.delete(removed)
            self._store.forget(removed)
            log.info("deleted partitions whose topics no longer exist: %s", _summary(removed))
        if kept := [name for name in strays if topics[name] not in deleted]:
            # Name them all: with a guess, the user could remove a partition in use.
            log.warning(
                "%s has directories of partitions that do not belong to this node; remove them if "
                "you do not need them: %d (%s)",
                self._store.data_dir,
                len(kept),
                ", ".join(map(directory_name, kept)),
            )

    def open_all(self) -> None:
        """Open every partition that has a replica on this node; raises StorageFailed."""
        for topic in self._image.topics.values():
            config = self._live.of_topic(topic)
            for partition in topic.partitions.values():
                if self._node_id in partition.replicas:
                    self._open_and_add(topic, partition, config)

    def start_fetching(self, fetcher: "ReplicaFetcher") -> None:
        """Start to fetch the partitions that this node follows.

        The broker must be registered, because its fetches contain its epoch.
        """
        self.fetcher = fetcher
        for partition in self._replicas.partitions.values():
            fetcher.assign(partition)

    async def prepare(self, records: Sequence[MetadataRecord]) -> None:
        """Make directories for new partitions, and delete those that this node no longer has.

        Call this before `apply` with the same records. It does not block the event loop.
        """
        try:
            await self._make_directories(records)
            if any(map(self._may_remove, records)):
                await self._remove_lost()
        except StorageFailed as error:
            self._fail(error)
        except StorageError as error:
            log.error("cannot create or delete partition directories: %s", error)

    async def _make_directories(self, records: Sequence[MetadataRecord]) -> None:
        """Create the directories of the partitions that these records place on this node."""
        image = self._image
        new: list[PartitionIdentity] = []
        for record in records:
            if isinstance(record, PartitionCreated | PartitionChanged):
                topic = image.topics[image.topic_names[record.topic_id]]
                identity = PartitionIdentity(topic.name, topic.topic_id, record.index)
                name = identity.log_name
                if self._is_placed_here(name) and not self._is_known(name):
                    new.append(identity)
        if new:
            await self._store.make_directories(new)

    def _may_remove(self, record: MetadataRecord) -> bool:
        """Return whether a record deletes a topic, or places a partition on other nodes only."""
        match record:
            case TopicDeleted():
                return True
            case PartitionChanged():
                return record.replicas is not None and self._node_id not in record.replicas
            case _:
                return False

    async def _remove_lost(self) -> None:
        """Delete all partitions that this node no longer has, in small batches.

        Committed offsets for deleted topics are deleted too.
        """
        names = [
            name
            for name in [*self._replicas.partitions, *self._replicas.unserved]
            if not self._is_placed_here(name)
        ]
        self._coordinators.forget_deleted_topics()
        for first in range(0, len(names), DELETE_BATCH_SIZE):
            some = names[first : first + DELETE_BATCH_SIZE]
            for name in some:
                self._remove(name)
            self._store.delete(some)
            await asyncio.sleep(0)
        self._store.forget(names)

    def _is_placed_here(self, name: TopicPartition) -> bool:
        """Return whether the partition exists and has a replica on this node."""
        topic = self._image.topics.get(name[0])
        partition = None if topic is None else topic.partitions.get(name[1])
        return partition is not None and self._node_id in partition.replicas

    def apply(self, record: MetadataRecord) -> None:
        """Apply a committed metadata record. Errors are only logged: the change is in force."""
        try:
            self._apply_change(record)
        except StorageFailed as error:
            self._fail(error)
        except StorageError as error:
            message = "cannot update the files of a partition after the metadata record %s: %s"
            log.error(message, type(record).__name__, error)

    def _apply_change(self, record: MetadataRecord) -> None:
        """Open, delete or configure the partitions that a metadata record changes."""
        image = self._image
        match record:
            case PartitionCreated() | PartitionChanged():
                topic = image.topics[image.topic_names[record.topic_id]]
                self._update_partition(topic, topic.partitions[record.index])
            case TopicConfigsChanged():
                self._configure(image.topics[image.topic_names[record.topic_id]])
            case BrokerConfigsChanged():
                for topic in image.topics.values():
                    self._configure(topic)
            case _:
                pass

    def _configure(self, topic: TopicImage) -> None:
        """Apply the current options of a topic to its partitions."""
        config = self._live.of_topic(topic)
        for index in topic.partitions:
            partition = self._replicas.find(topic.name, index)
            if partition is not None:
                partition.configure(config)

    def _update_partition(self, topic: TopicImage, image: PartitionImage) -> None:
        """Open a partition or change its role, as the controller has decided."""
        if self._node_id not in image.replicas:
            return  # `prepare` has deleted it.
        partition = self._replicas.find(topic.name, image.index)
        if partition is not None:
            self._set_role(partition, image)
            self._notify_role_change(topic, partition)
        else:
            self._open_and_add(topic, image, self._live.of_topic(topic))

    def _remove(self, name: TopicPartition) -> None:
        self._coordinators.resign_partition(*name)
        removed = self._replicas.remove(*name)
        if removed is not None:
            if self.fetcher is not None:
                self.fetcher.forget(removed)
            removed.log.release_files()

    def _open_and_add(self, topic: TopicImage, image: PartitionImage, config: TopicConfig) -> None:
        """Open a partition, or log why it is unavailable."""
        identity = PartitionIdentity(topic.name, topic.topic_id, image.index)
        if self._is_damaged(identity.log_name):
            self.replace_damaged([identity.log_name])
            return
        try:
            opened = self._store.open(identity, config)
            self._set_role(opened, image)
        except StorageFailed:
            raise
        except (CorruptLog, CorruptCheckpoint) as error:
            self.has_damaged_replica |= len(image.replicas) > 1
            self._mark_damaged(identity.log_name, error, len(image.replicas))
            self.replace_damaged([identity.log_name])
        except StorageError as error:
            self._mark_unavailable(
                identity.log_name, ErrorCode.KAFKA_STORAGE_ERROR, f"{error}; trying again soon"
            )
        else:
            opened.is_recreated = topic.name in self._image.deleted_names
            self._replicas.add(opened)
            self._notify_role_change(topic, opened)

    def _on_damage(self, partition: Partition) -> None:
        """Stop serving the only replica; otherwise let the controller decide."""
        if partition.is_removed or partition.damage is None:
            return
        if len(partition.replicas) == 1:
            self._remove(partition.log_name)
            self._mark_damaged(partition.log_name, partition.damage, 1)
            return
        log.error("partition %s is damaged: %s; %s", partition, partition.damage, SELF_REPAIR)
        if self.fetcher is not None:
            self.fetcher.forget(partition)
        self._replicas.faults.has_news.set()

    def _mark_damaged(self, name: TopicPartition, error: Exception, replica_count: int) -> None:
        directory = self._store.directory(name)
        command = f"stop the node, then run `minikafka log repair --dry-run {directory}`"
        remedy = command if replica_count == 1 else f"{SELF_REPAIR}. If none does, {command}"
        self._mark_unavailable(name, ErrorCode.CORRUPT_MESSAGE, f"{error}; {remedy}")

    def replace_damaged(self, names: Sequence[TopicPartition]) -> None:
        """Set damaged replicas aside and fetch them again, except those that could become leader.

        If a replica has been open, the controller must have fenced its fetches first (see
        `faulty_replicas.py`). Raises StorageFailed.
        """
        for name in names:
            partition = self._replicas.find(*name)
            if not (partition.damage if partition else self._is_damaged(name)):
                continue
            topic = self._image.topics.get(name[0])
            image = topic.partitions.get(name[1]) if topic else None
            if topic is None or image is None or image.leader == NO_NODE:
                continue
            if self._node_id in set(image.replicas) - {image.leader, *image.isr, *image.elr}:
                self._replace(topic, image)

    def _replace(self, topic: TopicImage, image: PartitionImage) -> None:
        name, now_ms = (topic.name, image.index), self._replicas.now_ms()
        self._replaced_ms = {
            each: at_ms for each, at_ms in self._replaced_ms.items() if now_ms < at_ms + REPLACE_MS
        }
        if name in self._replaced_ms:
            return
        self._replaced_ms[name] = now_ms
        self._remove(name)
        try:
            aside = self._store.set_aside(name)
        except StorageFailed:
            raise
        except StorageError as error:
            self._mark_damaged(name, error, len(image.replicas))
            return
        self._replicas.faults.replaced_replicas += 1
        log.error(
            "copying a damaged or missing replica from the leader; any old files are in %s", aside
        )
        self._open_and_add(topic, image, self._live.of_topic(topic))

    def has_room(self) -> bool:
        """Return whether the disk takes writes; raises StorageFailed."""
        return self._store.has_room()

    def _is_known(self, name: TopicPartition) -> bool:
        """Return whether this node has a replica of the partition, available or not."""
        return name in self._replicas.partitions or name in self._replicas.unserved

    def _is_damaged(self, name: TopicPartition) -> bool:
        unserved = self._replicas.unserved.get(name)
        return unserved is not None and unserved.error_code is ErrorCode.CORRUPT_MESSAGE

    def _set_role(self, partition: Partition, image: PartitionImage) -> None:
        """Make this node leader or follower of the partition, as the controller has decided."""
        is_suspended = self._replicas.is_suspended
        if image.leader == self._node_id:
            partition.suspend(is_suspended)
            partition.lead(image, self._image.brokers, self._replicas.now_ms())
        else:
            partition.follow(image)
            partition.suspend(is_suspended)

    def _notify_role_change(self, topic: TopicImage, partition: Partition) -> None:
        """Tell replica manager, fetcher and coordinators about the role of a partition."""
        self._replicas.changed_role(partition)
        if self.fetcher is not None:
            self.fetcher.assign(partition)
        self._coordinators.role_changed(partition, len(topic.partitions))

    def _mark_unavailable(self, name: TopicPartition, code: ErrorCode, reason: str) -> None:
        message = f"partition {directory_name(name)} is unavailable: {reason}"
        unserved = Unserved(code, message)
        if self._replicas.unserved.get(name) != unserved:  # Retries are not logged.
            log.error("%s", message)
        self._replicas.unserved[name] = unserved
        self._replicas.faults.has_news.set()

    def retry_unavailable(self) -> None:
        """Try again to open the partitions that could not be opened because the disk was full."""
        for (name, index), unserved in list(self._replicas.unserved.items()):
            topic = self._image.topics.get(name)
            if topic is not None and unserved.error_code is ErrorCode.KAFKA_STORAGE_ERROR:
                self._update_partition(topic, topic.partitions[index])


def _summary(names: Sequence[TopicPartition]) -> str:
    """Return the number of partitions and the first names, such as "2 (orders-0, orders-1)"."""
    first = ", ".join(map(directory_name, names[:MAX_NAMES_LOGGED]))
    return f"{len(names)} ({first}{', ...' if len(names) > MAX_NAMES_LOGGED else ''})"
