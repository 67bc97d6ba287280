"""The client libraries with which each test runs."""

from collections.abc import Sequence

from ..support.adapters.aiokafka_client import AiokafkaClient
from ..support.adapters.client import AdminClient, Client
from ..support.adapters.confluent_client import ConfluentClient
from ..support.adapters.kafka_python_client import KafkaPythonClient
from ..support.adapters.kcat_client import KcatClient
from ..support.adapters.minikafka_client import MinikafkaClient

ADMIN_CLIENTS: Sequence[type[AdminClient]] = (
    ConfluentClient,
    KafkaPythonClient,
    AiokafkaClient,
    MinikafkaClient,
)
CLIENTS: Sequence[type[Client]] = (*ADMIN_CLIENTS, KcatClient)
