"""A Schema Registry for a broker or a cluster of tests.

    with Broker() as broker, Registry(broker) as registry:
        client = SchemaRegistryClient(registry.client_config)

Its schemas are in the topic `_schemas`, so they follow `reset`, `snapshot` and `restore`.
"""

from contextlib import ExitStack
from typing import Self

from ..client.public_path import repr_in
from ..hosting.layout import HOST, why_unavailable
from ..hosting.side_server import CannotServe
from ..registry.process import RegistryProcess
from ..registry.settings import Identity, Listener, Settings
from .broker import SECURE, Broker, BrokerFailed
from .cluster import Cluster
from .kafka import Kafka
from .notices import warn


class Registry:
    """A Schema Registry as a child process, on 127.0.0.1; it needs the extra."""

    __repr__ = repr_in("minikafka.testing")

    def __init__(self, kafka: Kafka, *, port: int = 0) -> None:
        """`kafka` is a Broker or a Cluster. Port 0 takes a free one.

        With --secure, the registry has TLS and passwords.
        """
        self.url = ""
        """The URL for clients, once it has started."""
        self._kafka = kafka
        self._port = port
        self._stack = ExitStack()

    def __enter__(self) -> Self:
        return self.start()

    def __exit__(self, *error: object) -> None:
        self.close()

    @property
    def client_config(self) -> dict[str, str]:
        """The URL and the settings of --secure, for confluent-kafka's SchemaRegistryClient."""
        own = self._kafka.client_config
        if "sasl.password" not in own:
            return {"url": self.url}
        return {
            "url": self.url,
            "basic.auth.user.info": f"{own['sasl.username']}:{own['sasl.password']}",
            "ssl.ca.location": own["ssl.ca.location"],
        }

    def start(self) -> Self:
        """Start the process; requests wait until it is ready. Raises BrokerFailed."""
        self.close()
        if reason := why_unavailable(self._port):
            raise BrokerFailed(f"the Schema Registry did not start: {reason}")
        try:
            listener = Listener(f"{HOST}:{self._port}", "--registry")
            process = self._stack.enter_context(RegistryProcess(listener))
            if listener.warning:
                warn(listener.warning)
            self.url = process.start(settings_for(self._kafka))
        except CannotServe as error:
            self.close()
            raise BrokerFailed(str(error)) from error
        return self

    def close(self) -> None:
        """Stop the process; the schemas stay in the cluster."""
        self._stack.close()


def settings_for(kafka: Kafka) -> Settings:
    """Return the settings of a registry; beside secured brokers, it has the first's certificate."""
    first = next(iter(kafka.brokers.values())) if isinstance(kafka, Cluster) else kafka
    identity = None
    if isinstance(first, Broker) and SECURE in first.options:
        from .security import files_in  # Imported on use, for a fast start.

        identity = Identity(str(files_in(first.data_dir).keystore))
    return Settings(kafka.bootstrap_servers, kafka.client_config, identity)
