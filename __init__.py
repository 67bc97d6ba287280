"""minikafka: a message broker in Python that speaks Apache Kafka's protocol.

The names below are the public API of the client. They are loaded on first use, so that a broker,
which is part of this package, never imports the client.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from .client.admin import AdminClient, ClusterDescription
    from .client.administration.brokers import (
        LogDirInfo,
        ProducerState,
        QuorumInfo,
        QuorumReplica,
        ReplicaInfo,
    )
    from .client.administration.configs import (
        ConfigChange,
        ConfigEntry,
        ConfigResource,
        ConfigSynonym,
    )
    from .client.administration.groups import GroupDescription, GroupListing, GroupMember
    from .client.administration.share_offsets import ShareOffset
    from .client.administration.topics import NewPartitions, NewTopic, PartitionReassignment
    from .client.administration.transactions import TransactionDescription, TransactionListing
    from .client.cluster import (
        Broker,
        BrokerTopic,
        Cluster,
        Partition,
        PartitionOffsets,
        Replica,
        Topic,
        Topics,
    )
    from .client.consume.deserializing import Deserializer
    from .client.consume.session import GroupProtocol, RebalanceListener
    from .client.consumer import (
        AssignorName,
        Consumer,
        IsolationLevel,
        OffsetReset,
        RemoteAssignorName,
    )
    from .client.errors import (
        AuthenticationFailed,
        CannotConnect,
        CertificateExpired,
        ClientCertificateRejected,
        ClientNotRunning,
        DeserializationError,
        KafkaTimeout,
        LogTruncation,
        MechanismNotEnabled,
        NoOffset,
        NoToken,
        OpenTransaction,
        ProducerFenced,
        UnknownAuthority,
        UnsupportedByCluster,
        WrongCredentials,
        WrongHostName,
        WrongSecurityProtocol,
    )
    from .client.group.offsets import GroupMetadata, Offsets
    from .client.network.metadata import BrokerAddress, PartitionInfo, TopicInfo
    from .client.network.requests import OffsetAndTimestamp
    from .client.options.config_file import read_client_config
    from .client.options.security_options import SaslMechanism, SecurityOptions, SecurityProtocol
    from .client.produce.delivery import Delivery
    from .client.produce.partitioner import PartitionerName, PartitionFunction
    from .client.producer import Acks, CompressionName, Headers, Producer, Serializer
    from .client.record import (
        ConsumerRecord,
        OffsetAndMetadata,
        ProducerRecord,
        RecordMetadata,
        ShareRecord,
    )
    from .client.share_consumer import (
        AcknowledgementMode,
        AcknowledgeType,
        AcquireMode,
        ShareConsumer,
    )
    from .hosting.clock import Clock
    from .hosting.durations import Durations
    from .protocol.acls import (
        Acl,
        AclFilter,
        AclOperation,
        AclPermission,
        PatternType,
        ResourceType,
    )
    from .protocol.api.elect_leaders import ElectionType
    from .protocol.api.incremental_alter_configs import AlterConfigOperation
    from .protocol.control import (
        BrokenLink,
        Event,
        FollowerOffset,
        LinkReport,
        Movement,
        Movements,
        NodeEvent,
        NodeEvents,
        SecurityReport,
        Segment,
        ShareWindow,
        StorageReport,
        WindowRun,
    )
    from .protocol.errors import ErrorCode, KafkaError
    from .protocol.records import RecordHeader
    from .protocol.topic_partition import TopicPartition
    from .transport.connector import Connector
    from .worker.dead_letters.letter import DeadLetter
    from .worker.dead_letters.topic import DeadLetterTopic, ResendResult
    from .worker.dispatcher import Until
    from .worker.handler import Handler, Pause, Reject, Retry, current_attempt
    from .worker.runners import (
        Concurrency,
        Inline,
        Pool,
        Processes,
        Tasks,
        ThreadPerRecord,
        Threads,
    )
    from .worker.statistics import WorkStatistics
    from .worker.worker import Worker

__version__ = "0.14.0"

__all__ = [
    "AcknowledgeType",
    "AcknowledgementMode",
    "Acks",
    "Acl",
    "AclFilter",
    "AclOperation",
    "AclPermission",
    "AcquireMode",
    "AdminClient",
    "AlterConfigOperation",
    "AssignorName",
    "AuthenticationFailed",
    "BrokenLink",
    "Broker",
    "BrokerAddress",
    "BrokerTopic",
    "CannotConnect",
    "CertificateExpired",
    "ClientCertificateRejected",
    "ClientNotRunning",
    "Clock",
    "Cluster",
    "ClusterDescription",
    "CompressionName",
    "Concurrency",
    "ConfigChange",
    "ConfigEntry",
    "ConfigResource",
    "ConfigSynonym",
    "Connector",
    "Consumer",
    "ConsumerRecord",
    "DeadLetter",
    "DeadLetterTopic",
    "Delivery",
    "DeserializationError",
    "Deserializer",
    "Durations",
    "ElectionType",
    "ErrorCode",
    "Event",
    "FollowerOffset",
    "GroupDescription",
    "GroupListing",
    "GroupMember",
    "GroupMetadata",
    "GroupProtocol",
    "Handler",
    "Headers",
    "Inline",
    "IsolationLevel",
    "KafkaError",
    "KafkaTimeout",
    "LinkReport",
    "LogDirInfo",
    "LogTruncation",
    "MechanismNotEnabled",
    "Movement",
    "Movements",
    "NewPartitions",
    "NewTopic",
    "NoOffset",
    "NoToken",
    "NodeEvent",
    "NodeEvents",
    "OffsetAndMetadata",
    "OffsetAndTimestamp",
    "OffsetReset",
    "Offsets",
    "OpenTransaction",
    "Partition",
    "PartitionFunction",
    "PartitionInfo",
    "PartitionOffsets",
    "PartitionReassignment",
    "PartitionerName",
    "PatternType",
    "Pause",
    "Pool",
    "Processes",
    "Producer",
    "ProducerFenced",
    "ProducerRecord",
    "ProducerState",
    "QuorumInfo",
    "QuorumReplica",
    "RebalanceListener",
    "RecordHeader",
    "RecordMetadata",
    "Reject",
    "RemoteAssignorName",
    "Replica",
    "ReplicaInfo",
    "ResendResult",
    "ResourceType",
    "Retry",
    "SaslMechanism",
    "SecurityOptions",
    "SecurityProtocol",
    "SecurityReport",
    "Segment",
    "Serializer",
    "ShareConsumer",
    "ShareOffset",
    "ShareRecord",
    "ShareWindow",
    "StorageReport",
    "Tasks",
    "ThreadPerRecord",
    "Threads",
    "Topic",
    "TopicInfo",
    "TopicPartition",
    "Topics",
    "TransactionDescription",
    "TransactionListing",
    "UnknownAuthority",
    "UnsupportedByCluster",
    "Until",
    "WindowRun",
    "WorkStatistics",
    "Worker",
    "WrongCredentials",
    "WrongHostName",
    "WrongSecurityProtocol",
    "current_attempt",
    "read_client_config",
]

_NAMES = {
    "client.admin": "AdminClient ClusterDescription",
    "client.administration.brokers": """
        LogDirInfo ProducerState QuorumInfo QuorumReplica ReplicaInfo
    """,
    "client.administration.configs": "ConfigChange ConfigEntry ConfigResource ConfigSynonym",
    "client.administration.groups": "GroupDescription GroupListing GroupMember",
    "client.administration.share_offsets": "ShareOffset",
    "client.administration.topics": "NewPartitions NewTopic PartitionReassignment",
    "client.administration.transactions": "TransactionDescription TransactionListing",
    "client.cluster": """
        Broker BrokerTopic Cluster Partition PartitionOffsets Replica Topic Topics
    """,
    "client.consume.deserializing": "Deserializer",
    "client.consume.session": "GroupProtocol RebalanceListener",
    "client.consumer": "AssignorName Consumer IsolationLevel OffsetReset RemoteAssignorName",
    "client.errors": """
        AuthenticationFailed CannotConnect CertificateExpired ClientCertificateRejected
        ClientNotRunning DeserializationError KafkaTimeout LogTruncation MechanismNotEnabled
        NoOffset NoToken OpenTransaction ProducerFenced UnknownAuthority UnsupportedByCluster
        WrongCredentials WrongHostName WrongSecurityProtocol
    """,
    "client.group.offsets": "GroupMetadata Offsets",
    "client.network.metadata": "BrokerAddress PartitionInfo TopicInfo",
    "client.network.requests": "OffsetAndTimestamp",
    "client.options.config_file": "read_client_config",
    "client.options.security_options": "SaslMechanism SecurityOptions SecurityProtocol",
    "client.produce.delivery": "Delivery",
    "client.produce.partitioner": "PartitionFunction PartitionerName",
    "client.producer": "Acks CompressionName Headers Producer Serializer",
    "client.record": "ConsumerRecord OffsetAndMetadata ProducerRecord RecordMetadata ShareRecord",
    "client.share_consumer": "AcknowledgeType AcknowledgementMode AcquireMode ShareConsumer",
    "hosting.clock": "Clock",
    "worker.dead_letters.letter": "DeadLetter",
    "worker.dead_letters.topic": "DeadLetterTopic ResendResult",
    "worker.dispatcher": "Until",
    "worker.handler": "Handler Pause Reject Retry current_attempt",
    "worker.runners": "Concurrency Inline Pool Processes Tasks ThreadPerRecord Threads",
    "worker.statistics": "WorkStatistics",
    "worker.worker": "Worker",
    "hosting.durations": "Durations",
    "protocol.acls": "Acl AclFilter AclOperation AclPermission PatternType ResourceType",
    "protocol.api.elect_leaders": "ElectionType",
    "protocol.api.incremental_alter_configs": "AlterConfigOperation",
    "protocol.control": """
        BrokenLink Event FollowerOffset LinkReport Movement Movements NodeEvent NodeEvents
        SecurityReport Segment ShareWindow StorageReport WindowRun
    """,
    "protocol.errors": "ErrorCode KafkaError",
    "protocol.records": "RecordHeader",
    "protocol.topic_partition": "TopicPartition",
    "transport.connector": "Connector",
}
_MODULES = {name: module for module, names in _NAMES.items() for name in names.split()}
_FOREIGN_NAMES = {
    "AIOKafkaAdminClient": "minikafka.AdminClient",
    "AIOKafkaConsumer": "minikafka.Consumer",
    "AIOKafkaProducer": "minikafka.Producer",
    "ConsumerRebalanceListener": "minikafka.RebalanceListener",
    "KafkaAdminClient": "minikafka.sync.AdminClient",
    "KafkaConsumer": "minikafka.sync.Consumer",
    "KafkaProducer": "minikafka.sync.Producer",
}
"""The classes of aiokafka and kafka-python, and what replaces them."""

if not TYPE_CHECKING:  # Type checkers would accept any name.

    def __getattr__(name: str) -> Any:
        """Load a public name on its first use (PEP 562)."""
        if name in _FOREIGN_NAMES:  # `from ... import` would drop the text of an AttributeError.
            raise ImportError(f"minikafka has no {name}: use {_FOREIGN_NAMES[name]}")
        if name not in _MODULES:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        value = globals()[name] = getattr(import_module(f".{_MODULES[name]}", __name__), name)
        return value


def __dir__() -> list[str]:
    """Return the public names, for completion in interactive shells."""
    return sorted(__all__)
