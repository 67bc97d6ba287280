"""The records of the metadata log, each of which is one change of the cluster. PURE.

The names of the classes and their fields are stored, so they never change. `raft.records` explains
how, and has the records about the quorum. A new type needs a new storage format (see `features`).
"""

from collections.abc import Mapping
from enum import Enum
from typing import Any

from ...hosting.addresses import Address
from ...protocol.acls import Acl, AclOperation, AclPermission, PatternType, ResourceType
from ..raft.messages import NO_NODE, UnknownRecord
from ..raft.records import (
    ClusterCreated,
    ControllerElected,
    MetadataRecord,
    VoterPinned,
    VoterRemoved,
    from_map,
    unpack,
)


class BrokerState(Enum):
    """The state of a registered broker; see `brokers`. Records call it `standing`."""

    FENCED = "fenced"
    UNFENCED = "unfenced"
    LEAVING = "leaving"


class FormatUpgraded(MetadataRecord):
    """The storage format from here on. Releases that lack it refuse the log."""

    format: int


class BrokerRegistered(MetadataRecord):
    """A broker has started; see `BrokerImage`. A stored record without a state is unfenced."""

    broker_id: int
    epoch: int
    incarnation: str = ""
    host: str = ""
    port: int = 0
    standing: BrokerState = BrokerState.UNFENCED
    features: Mapping[str, int] | None = None
    listeners: Mapping[str, Address] | None = None
    directory_id: str | None = None
    has_crashed: bool | None = None


class BrokerChanged(MetadataRecord):
    """A broker has a new state, or, if there are `features`, its registration is completed."""

    broker_id: int
    epoch: int
    standing: BrokerState
    reason: str | None = None
    """Only for the log."""
    features: Mapping[str, int] | None = None
    directory_id: str | None = None


class BrokerUnregistered(MetadataRecord):
    """A broker is gone for good."""

    broker_id: int


class TopicCreated(MetadataRecord):
    """A new topic. Its partitions follow in the same batch."""

    topic_id: bytes
    name: str
    configs: Mapping[str, str]


class TopicDeleted(MetadataRecord):
    """A topic is gone, with its partitions and options."""

    topic_id: bytes
    reset: bool = False
    """Whether the test kit deletes all topics."""


class PartitionCreated(MetadataRecord):
    """A new partition; see `PartitionImage`."""

    topic_id: bytes
    index: int
    replicas: tuple[int, ...]
    isr: tuple[int, ...]
    leader: int
    leader_epoch: int
    partition_epoch: int
    elr: tuple[int, ...] = ()
    last_known_leader: int = NO_NODE
    adding: tuple[int, ...] = ()
    removing: tuple[int, ...] = ()
    replaced: tuple[int, ...] = ()
    snapshot: str | None = None
    """The snapshot of the test kit that has the partition's log."""


class PartitionChanged(MetadataRecord):
    """The new values of a `PartitionImage`; None for those that stay."""

    topic_id: bytes
    index: int
    replicas: tuple[int, ...] | None = None
    isr: tuple[int, ...] | None = None
    leader: int | None = None
    leader_epoch: int | None = None
    partition_epoch: int | None = None
    elr: tuple[int, ...] | None = None
    last_known_leader: int | None = None
    adding: tuple[int, ...] | None = None
    removing: tuple[int, ...] | None = None
    replaced: tuple[int, ...] | None = None


class TopicConfigsChanged(MetadataRecord):
    """The new value of some options of a topic; None for the default."""

    topic_id: bytes
    changes: Mapping[str, str | None]


class BrokerConfigsChanged(MetadataRecord):
    """The new value of some options of a broker; None for the default."""

    broker: str
    """Its id as text; empty for all brokers."""
    changes: Mapping[str, str | None]


class GroupConfigsChanged(MetadataRecord):
    """The new value of some options of a group; None for the default. It needs storage format 4."""

    group_id: str
    changes: Mapping[str, str | None]


class ProducerIdsReserved(MetadataRecord):
    """A broker may use a block of producer ids that ends before `next_producer_id`."""

    broker_id: int
    next_producer_id: int
    first_leader_epoch: int | None = None
    """Set after a restore. A record type of its own would need a new storage format."""


class SecurityRecord(MetadataRecord):
    """A change of users or ACLs. It needs storage format 3, and only nodes may see its fields."""

    def __repr__(self) -> str:
        return f"{type(self).__name__}(...)"


class UserCredentialChanged(SecurityRecord):
    """A user has a new password for one mechanism, such as "SCRAM-SHA-256" (RFC 5802)."""

    user: str
    mechanism: str
    salt: bytes
    iterations: int
    stored_key: bytes
    server_key: bytes


class UserCredentialDeleted(SecurityRecord):
    """A user can no longer use a mechanism. A user without any is gone."""

    user: str
    mechanism: str


class _AclRecord(SecurityRecord):
    principal: str
    operation: AclOperation
    resource_type: ResourceType
    resource_name: str
    pattern_type: PatternType
    permission: AclPermission
    host: str

    @property
    def acl(self) -> Acl:
        return Acl._make(getattr(self, name) for name in Acl._fields)


class AclCreated(_AclRecord):
    """A new ACL, with the fields of `Acl`."""


class AclDeleted(_AclRecord):
    """The ACL with these fields is gone."""


_TYPES: Mapping[str, type[MetadataRecord]] = {
    each.__name__: each
    for each in (
        *(ControllerElected, ClusterCreated, VoterPinned, VoterRemoved, FormatUpgraded),
        *(BrokerRegistered, BrokerChanged, BrokerUnregistered, BrokerConfigsChanged),
        *(TopicCreated, TopicDeleted, TopicConfigsChanged, PartitionCreated, PartitionChanged),
        *(UserCredentialChanged, UserCredentialDeleted, AclCreated, AclDeleted),
        *(GroupConfigsChanged, ProducerIdsReserved),
    )
}


def decode(value: bytes | None) -> MetadataRecord:
    """Return the record in a value of the log.

    Raises UnknownRecord for an unknown type, and ValueError for an invalid record.
    """
    stored = unpack(value)
    record_type = _TYPES.get(stored["type"])
    if record_type is None:
        raise UnknownRecord(
            f"the metadata log has a record of unknown type {stored['type']!r}, probably from a "
            "newer version: upgrade this node"
        )
    return from_map(record_type, stored)


def public_fields(value: bytes | None) -> dict[str, Any]:
    """Return the stored map of a record as any client may see it: of some, only the type."""
    stored = unpack(value)
    is_private = issubclass(_TYPES.get(stored["type"], SecurityRecord), SecurityRecord)
    return {"type": stored["type"]} if is_private else stored
