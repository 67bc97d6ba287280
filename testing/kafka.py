"""The methods that tests call on a `Broker` and on a `Cluster`.

    broker.create_topic("orders", partitions=3)
    broker.produce("orders", b"value", key=b"key")
    [record.value for record in broker.records("orders")]

Most of them block for a few milliseconds, `wait_for_records` until the records arrive. Async tests
can call them too, because the brokers run in other processes and do not need the event loop of the
test.
"""

from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping
from contextlib import AbstractContextManager
from functools import cached_property
from typing import TYPE_CHECKING, Any, Final, cast

from ..client.options.security_options import security_options_of
from ..client.public_path import repr_in
from ..hosting.real_time import block_for, monotonic_s
from ..hosting.system.processes import CAN_FORK
from .environment import set_variables
from .forked_process import fork_server
from .own_client import CLIENT_ID

if TYPE_CHECKING:
    from ..client.consume.arguments import IsolationLevel
    from ..client.record import ConsumerRecord, RecordMetadata
    from .client import Client

type Data = bytes | str | None
READ_TIMEOUT_S: Final = 30.0
WAIT_S: Final = 0.02
MIN_REQUEST_S: Final = 5.0
"""The least time for each step of a read, because a machine that runs tests may be slow."""


class Kafka(ABC):
    """Topics and records of a running Kafka cluster."""

    __repr__ = repr_in("minikafka.testing")

    @property
    @abstractmethod
    def bootstrap_servers(self) -> str:
        """HOST:PORT,... for clients."""

    @property
    def client_config(self) -> dict[str, str]:
        """The address and the settings of --secure, for confluent-kafka and `from_config`."""
        return {"bootstrap.servers": self.bootstrap_servers}

    @property
    def client_options(self) -> dict[str, Any]:
        """The same as keyword arguments, for minikafka's clients and kafka-python."""
        return security_options_of(self.client_config) | {
            "bootstrap_servers": self.bootstrap_servers
        }

    def address_in(self, *names: str) -> AbstractContextManager[None]:
        """In a `with` block, set the environment variables of these names to the address."""
        return set_variables(dict.fromkeys(names, self.bootstrap_servers))

    def create_topic(
        self,
        name: str,
        partitions: int | None = None,
        *,
        replicas: int | None = None,
        configs: Mapping[str, str] = {},
    ) -> None:
        """Create a topic; by default with `num.partitions` and `default.replication.factor`.

        Raises the broker's KafkaError, for example if the topic exists.
        """
        self._client.create_topic(name, partitions, replicas, configs)

    def produce(
        self,
        topic: str,
        value: Data,
        key: Data = None,
        *,
        headers: Mapping[str, Data] | Iterable[tuple[str, Data]] = (),
        partition: int | None = None,
        timestamp_ms: int | None = None,
    ) -> "RecordMetadata":
        """Write a record, and return its position when all in-sync replicas have it.

        Strings are written in UTF-8. Without `partition`, the key determines the partition as in
        Kafka's own clients. The record is stored once, even if a fault drops a response.
        """
        pairs = (
            cast(Mapping[str, Data], headers).items() if isinstance(headers, Mapping) else headers
        )
        encoded = [(name, _encoded(data)) for name, data in pairs]
        record = _encoded(value), _encoded(key), encoded, partition, timestamp_ms
        return self._client.produce(topic, *record)

    def records(
        self, topic: str, *, isolation_level: "IsolationLevel" = "read_committed"
    ) -> "list[ConsumerRecord]":
        """Return all records of a topic: by partition, and in each partition by offset.

        Records of aborted transactions are left out, and an open transaction gets 5 seconds to end.
        With "read_uncommitted", the result has the records of both.

        Raises UnknownTopicOrPartition if the topic does not exist. Raises TimeoutError if a
        transaction stays open, or if the brokers do not return the records.
        """
        found, hidden = self._read(topic, monotonic_s() + READ_TIMEOUT_S, isolation_level)
        if hidden:
            raise TimeoutError(hidden)
        return found

    def wait_for_records(
        self,
        topic: str,
        count: int = 1,
        *,
        timeout_s: float = 10.0,
        isolation_level: "IsolationLevel" = "read_committed",
    ) -> "list[ConsumerRecord]":
        """Return all records of a topic, as `records` does, once there are at least `count`.

        The topic need not exist yet, and each partition ends at its first open transaction. Raises
        TimeoutError after about `timeout_s`.
        """
        from ..protocol.errors import UnknownTopicOrPartition

        end_s = monotonic_s() + timeout_s
        while True:
            try:
                found, hidden = self._read(topic, end_s, isolation_level, wait_ms=0)
            except UnknownTopicOrPartition:
                found, hidden = [], ""
            if len(found) >= count:
                return found
            if monotonic_s() > end_s:
                reason = f"; {hidden}" if hidden else ""
                raise TimeoutError(f"topic {topic!r} has {len(found)} records, not {count}{reason}")
            block_for(WAIT_S)

    def _read(
        self,
        topic: str,
        end_s: float,
        isolation_level: "IsolationLevel",
        wait_ms: int | None = None,
    ) -> "tuple[list[ConsumerRecord], str]":
        """Return the records of a topic, and a message if an open transaction hides others."""
        from ..client.blocking.background_loop import background_loop
        from ..client.finite_consumer import FiniteConsumer
        from ..protocol.errors import OffsetOutOfRange
        from .topic_records import read_topic

        timeout_ms = int(min(max(end_s - monotonic_s(), MIN_REQUEST_S), READ_TIMEOUT_S) * 1000)
        consumer = FiniteConsumer(
            bootstrap_servers=self.bootstrap_servers,
            connector=self._client.connector,
            client_id=CLIENT_ID,
            auto_offset_reset="earliest",
            isolation_level=isolation_level,
            default_api_timeout_ms=timeout_ms,
            request_timeout_ms=timeout_ms,
        )
        try:
            return background_loop().run(read_topic(consumer, topic, wait_ms))
        except OffsetOutOfRange as error:  # Tests poll topics from which workers delete jobs.
            if monotonic_s() > end_s:
                raise TimeoutError(str(error)) from error
        return self._read(topic, end_s, isolation_level, wait_ms)

    def disconnect(self) -> None:
        """Close the connections behind these methods; the next call opens new ones."""
        if "_client" in vars(self):
            self._client.close()

    @cached_property
    def _client(self) -> "Client":
        """Kept for all records, because a connection takes longer than a record."""
        from .client import Client

        client = Client(self.bootstrap_servers, security_options_of(self.client_config))
        return vars(self).setdefault("_client", client)  # Another thread may have been faster.

    @staticmethod
    def _load_client() -> None:
        """Import the client while the fork server imports the broker."""
        if CAN_FORK:
            fork_server()
        from . import client

        client.prepare()


def _encoded(data: Data) -> bytes | None:
    return data.encode() if isinstance(data, str) else data
