"""Members of consumer groups and share groups with each client, by the same operations.

Configs have Java's names. The value of each record is a number that identifies it.
"""

import json
import socket
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable, Iterable
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from minikafka import ErrorCode, KafkaError, RebalanceListener, TopicPartition, sync

from ...kafka.apache_kafka import JAVA
from ...kafka.json_program import JsonProgram
from ...support.adapters import library
from ...support.adapters.confluent_client import confluent, for_librdkafka
from ...support.waiting import DEADLINE_S, block_until

POLL_MS = 100
COORDINATOR_MOVES = (
    ErrorCode.NOT_COORDINATOR,
    ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
)
type Config = dict[str, Any]
type Subscription = list[str] | str
"""Topics, or a regular expression."""


class Consumer(ABC):
    """A member of a consumer group; errors of the broker raise KafkaError."""

    def __init__(self) -> None:
        self.values: list[int] = []
        self.owned: set[TopicPartition] = set()
        self.revoked: list[TopicPartition] = []

    @abstractmethod
    def poll(self) -> None:
        """Update the attributes."""

    @abstractmethod
    def commit(self) -> None:
        """Commit the positions."""

    @abstractmethod
    def note_identity(self) -> None:
        """Keep the member id and the epoch for later transactions."""

    @abstractmethod
    def transact(self, config: Config, at: TopicPartition, offset: int, commits: bool) -> None:
        """Send an offset in the transaction of a new producer, and commit or abort it."""

    @abstractmethod
    def close(self) -> None:
        """Leave the group."""

    def _changed(self, is_assigned: bool, partitions: Iterable[Any]) -> None:
        names = {TopicPartition(each.topic, each.partition) for each in partitions}
        self.owned = self.owned | names if is_assigned else self.owned - names
        self.revoked += [] if is_assigned else names


Deliveries = dict[int, int]
"""The delivery count of records, by value."""


class ShareConsumer(ABC):
    """A member of a share group."""

    @abstractmethod
    def poll(self) -> Deliveries:
        """Return the next records, if there are some; the last ones must be acknowledged."""

    @abstractmethod
    def acknowledge(self, value: int, kind: str) -> None:
        """Accept, release, reject or renew a record with the next commit."""

    @abstractmethod
    def commit(self) -> list[int]:
        """Send the acknowledgements, and return the error codes."""

    @abstractmethod
    def close(self) -> None:
        """Release the records, and leave the group."""

    def take(self) -> Deliveries:
        """Return the next records, at least one."""
        taken: Deliveries = {}
        block_until(lambda: taken.update(self.poll()) or taken)
        return taken

    def settle(self, values: Iterable[int], kind: str = "accept") -> list[int]:
        """Acknowledge and commit."""
        for value in values:
            self.acknowledge(value, kind)
        return self.commit()


class Client(NamedTuple):
    """A client library."""

    consumer: Callable[[Config, Subscription], Consumer]
    share_consumer: Callable[[Config, str], ShareConsumer]


class OurConsumer(Consumer, RebalanceListener):
    def __init__(self, config: Config, subscription: Subscription) -> None:
        super().__init__()
        if isinstance(subscription, str):  # The client matches it, with each new metadata.
            self._consumer = sync.Consumer.from_config(config | {"metadata.max.age.ms": 500})
            self._consumer.subscribe(pattern=subscription, listener=self)
        else:
            self._consumer = sync.Consumer.from_config(config)
            self._consumer.subscribe(subscription, listener=self)
        self._consumer.start()

    def on_partitions_assigned(self, assigned):
        self._changed(True, assigned)

    def on_partitions_revoked(self, revoked):
        self._changed(False, revoked)

    def poll(self):
        for batch in self._consumer.getmany(POLL_MS).values():
            self.values += [int(each.value) for each in batch]

    def commit(self):
        self._consumer.commit()

    def note_identity(self):
        self._identity = self._consumer.group_metadata()

    def transact(self, config, at, offset, commits):
        with sync.Producer.from_config(config) as producer:
            producer.begin_transaction()
            producer.send_offsets_to_transaction({at: offset}, self._identity)
            (producer.commit_transaction if commits else producer.abort_transaction)()

    def close(self):
        self._consumer.close()


class ConfluentConsumer(Consumer):
    def __init__(self, config: Config, subscription: Subscription) -> None:
        super().__init__()
        self._consumer = confluent.Consumer(_for_librdkafka(config))
        self._consumer.subscribe(
            [f"^{subscription}"] if isinstance(subscription, str) else subscription,
            on_assign=lambda _, partitions: self._changed(True, partitions),
            on_revoke=lambda _, partitions: self._changed(False, partitions),
        )

    def poll(self):
        for message in self._consumer.consume(100, POLL_MS / 1000):
            if error := message.error():
                raise _translated(error)
            self.values.append(int(message.value()))

    def commit(self):
        block_until(self._try_to_commit)

    def _try_to_commit(self) -> bool:
        """librdkafka repeats a commit only twice, and a new coordinator may need longer to load."""
        try:
            self._consumer.commit(asynchronous=False)
        except confluent.KafkaException as error:
            if error.args[0].code() not in COORDINATOR_MOVES:
                raise
            return False
        return True

    def note_identity(self):
        self._identity = self._consumer.consumer_group_metadata()

    def transact(self, config, at, offset, commits):
        producer = confluent.Producer(_for_librdkafka(config))
        producer.init_transactions(DEADLINE_S)
        producer.begin_transaction()
        offsets = [confluent.TopicPartition(*at, offset)]
        try:
            producer.send_offsets_to_transaction(offsets, self._identity, DEADLINE_S)
        except confluent.KafkaException as error:
            raise _translated(error.args[0]) from error
        (producer.commit_transaction if commits else producer.abort_transaction)(DEADLINE_S)

    def close(self):
        self._consumer.close()


class LibraryShareConsumer(ShareConsumer):
    def __init__(self, name: str, config: Config, topic: str) -> None:
        config = _for_librdkafka(config) if name == "confluent" else config
        self._consumer = library(name, config["bootstrap.servers"]).new_share_consumer(
            topic, config
        )
        self._held: dict[int, Any] = {}

    def poll(self):
        self._held = {int(each.value): each for each in self._consumer.poll(POLL_MS)}
        assert not self._consumer.errors
        return {value: each.delivery_count for value, each in self._held.items()}

    def acknowledge(self, value, kind):
        self._consumer.acknowledge(self._held[value], kind)

    def commit(self):
        return list(self._consumer.commit().values())

    def close(self):
        self._consumer.close()


def _for_librdkafka(config: Config) -> Config:
    return for_librdkafka(config | {"log_level": 0})


def _translated(error: Any) -> KafkaError:
    """Return our error for one of librdkafka; a fatal one has its cause only in its text."""
    codes = (each for each in ErrorCode if confluent.KafkaError(each).str() in error.str())
    return KafkaError.of(next(codes, error.code()), error.str())


class Jvm(JsonProgram):
    """The process of all Java members (GroupMembers.java)."""

    def __init__(self) -> None:
        super().__init__([*JAVA, str(Path(__file__).with_name("GroupMembers.java"))])
        port = self.ask()["port"]
        self.client = Client(partial(JavaConsumer, port), partial(JavaShareConsumer, port))


class JavaThread:
    """The thread of one member in the JVM."""

    def __init__(self, port: int) -> None:
        with socket.create_connection(("127.0.0.1", port), DEADLINE_S) as connection:
            self._stream = connection.makefile("rw")

    def call(self, *call: object) -> Any:
        print(json.dumps(call), file=self._stream, flush=True)
        answer = json.loads(self._stream.readline())
        if "error" in answer:
            raise KafkaError.of(answer["code"], answer["error"])
        return answer["result"]

    def end_with(self, operation: str) -> None:
        if not self._stream.closed:
            with closing(self._stream):
                self.call(operation)


class JavaConsumer(Consumer):
    def __init__(self, port: int, config: Config, subscription: Subscription) -> None:
        super().__init__()
        self._java = JavaThread(port)
        self._java.call("join", config, subscription)

    def poll(self):
        records, changes = self._java.call("poll", POLL_MS)
        self.values += [int(value) for value, _ in records]
        for is_assigned, *name in changes:
            self._changed(is_assigned, [TopicPartition(*name)])

    def commit(self):
        self._java.call("commit")

    def note_identity(self):
        self._java.call("note_identity")

    def transact(self, config, at, offset, commits):
        self._java.call("transact", config, [*at, offset, commits])

    def close(self):
        self._java.end_with("close")


class JavaShareConsumer(ShareConsumer):
    """A poll can return a record twice, if it lost its lock while it waited in Java's buffer.

    Java then wants an acknowledgement for each copy, but takes only one before each commit.
    """

    def __init__(self, port: int, config: Config, topic: str) -> None:
        self._java = JavaThread(port)
        self._java.call("share_join", config, topic)
        self._copies = Counter[int]()
        self._kinds: dict[int, str] = {}

    def poll(self):
        records = [(int(value), count) for value, count in self._java.call("share_poll", POLL_MS)]
        self._copies = Counter(value for value, _ in records)
        return dict(records)

    def acknowledge(self, value, kind):
        self._java.call("share_acknowledge", str(value), kind.upper())
        self._kinds[value] = kind

    def commit(self):
        errors = self._java.call("share_commit")
        kinds, self._kinds = self._kinds, {}
        for value, kind in kinds.items():
            for _ in range(1, self._copies[value]):
                self._java.call("share_acknowledge", str(value), kind.upper())
                self._java.call("share_commit")  # The broker has only one lock, so this may fail.
        return errors

    def settle(self, values, kind="accept"):
        errors = super().settle(values, kind)
        if kind == "renew" and not errors:  # The next poll returns renewed records again.
            assert self.take().keys() == set(values)
        return errors

    def close(self):
        self._java.end_with("share_close")


OURS = Client(OurConsumer, partial(LibraryShareConsumer, "minikafka"))
CONFLUENT = Client(ConfluentConsumer, partial(LibraryShareConsumer, "confluent"))
