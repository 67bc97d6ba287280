"""minikafka: a message broker in Python that speaks Apache Kafka's protocol.

The names below are the public API of the client. They are loaded on first use, so that a broker,
which is part of this package, never imports the client.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from .client.admin import AdminClient, ConfigChange, ConfigResource, NewPartitions, NewTopic
    from .client.cluster import Cluster
    from .client.consume.session import RebalanceListener
    from .client.consumer import Consumer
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
        ProducerFenced,
        UnknownAuthority,
        UnsupportedByCluster,
        WrongCredentials,
        WrongHostName,
        WrongSecurityProtocol,
    )
    from .client.group.offsets import OffsetAndMetadata
    from .client.options.config_file import read_client_config
    from .client.produce.delivery import Delivery
    from .client.producer import Producer
    from .client.record import ConsumerRecord, ProducerRecord, RecordMetadata, ShareRecord
    from .client.share_consumer import ShareConsumer
    from .client.work.dead_letters.letter import DeadLetter
    from .client.work.dead_letters.topic import DeadLetterTopic
    from .client.work.handler import Pause, Reject, Retry, current_attempt
    from .client.work.runners import Inline, Pool, Processes, Tasks, ThreadPerRecord, Threads
    from .client.worker import Worker
    from .protocol.acls import Acl, AclFilter
    from .protocol.api.elect_leaders import ElectionType
    from .protocol.errors import ErrorCode, KafkaError
    from .protocol.topic_partition import TopicPartition

__version__ = "0.11.0"

__all__ = [
    "Acl",
    "AclFilter",
    "AdminClient",
    "AuthenticationFailed",
    "CannotConnect",
    "CertificateExpired",
    "ClientCertificateRejected",
    "ClientNotRunning",
    "Cluster",
    "ConfigChange",
    "ConfigResource",
    "Consumer",
    "ConsumerRecord",
    "DeadLetter",
    "DeadLetterTopic",
    "Delivery",
    "DeserializationError",
    "ElectionType",
    "ErrorCode",
    "Inline",
    "KafkaError",
    "KafkaTimeout",
    "LogTruncation",
    "MechanismNotEnabled",
    "NewPartitions",
    "NewTopic",
    "NoOffset",
    "NoToken",
    "OffsetAndMetadata",
    "Pause",
    "Pool",
    "Processes",
    "Producer",
    "ProducerFenced",
    "ProducerRecord",
    "RebalanceListener",
    "RecordMetadata",
    "Reject",
    "Retry",
    "ShareConsumer",
    "ShareRecord",
    "Tasks",
    "ThreadPerRecord",
    "Threads",
    "TopicPartition",
    "UnknownAuthority",
    "UnsupportedByCluster",
    "Worker",
    "WrongCredentials",
    "WrongHostName",
    "WrongSecurityProtocol",
    "current_attempt",
    "read_client_config",
]

_MODULES = {
    "Acl": "protocol.acls",
    "AclFilter": "protocol.acls",
    "AdminClient": "client.admin",
    "AuthenticationFailed": "client.errors",
    "CannotConnect": "client.errors",
    "CertificateExpired": "client.errors",
    "ClientCertificateRejected": "client.errors",
    "ClientNotRunning": "client.errors",
    "Cluster": "client.cluster",
    "ConfigChange": "client.administration.configs",
    "ConfigResource": "client.administration.configs",
    "Consumer": "client.consumer",
    "ConsumerRecord": "client.record",
    "DeadLetter": "client.work.dead_letters.letter",
    "DeadLetterTopic": "client.work.dead_letters.topic",
    "Delivery": "client.produce.delivery",
    "ElectionType": "protocol.api.elect_leaders",
    "ErrorCode": "protocol.errors",
    "Inline": "client.work.runners",
    "KafkaError": "protocol.errors",
    "KafkaTimeout": "client.errors",
    "LogTruncation": "client.errors",
    "MechanismNotEnabled": "client.errors",
    "NewPartitions": "client.administration.topics",
    "NewTopic": "client.administration.topics",
    "DeserializationError": "client.errors",
    "NoOffset": "client.errors",
    "NoToken": "client.errors",
    "OffsetAndMetadata": "client.group.offsets",
    "Pause": "client.work.handler",
    "Pool": "client.work.runners",
    "Processes": "client.work.runners",
    "Producer": "client.producer",
    "ProducerFenced": "client.errors",
    "ProducerRecord": "client.record",
    "RebalanceListener": "client.consume.session",
    "RecordMetadata": "client.record",
    "Reject": "client.work.handler",
    "Retry": "client.work.handler",
    "ShareConsumer": "client.share_consumer",
    "ShareRecord": "client.record",
    "Tasks": "client.work.runners",
    "ThreadPerRecord": "client.work.runners",
    "Threads": "client.work.runners",
    "TopicPartition": "protocol.topic_partition",
    "UnknownAuthority": "client.errors",
    "UnsupportedByCluster": "client.errors",
    "Worker": "client.worker",
    "WrongCredentials": "client.errors",
    "WrongHostName": "client.errors",
    "WrongSecurityProtocol": "client.errors",
    "current_attempt": "client.work.handler",
    "read_client_config": "client.options.config_file",
}


def __getattr__(name: str) -> Any:
    """Load a public name on its first use (PEP 562)."""
    module = _MODULES.get(name)
    if module is None:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    value = getattr(import_module(f".{module}", __name__), name)
    globals()[name] = value
    return value


def __dir__() -> list[str]:
    """Return the public names, for completion in interactive shells."""
    return sorted(__all__)
