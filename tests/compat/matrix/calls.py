"""The calls of the matrix, written once for all clients.

A call is a generator. It connects, and yields; then the fault begins. It continues, and returns
what it has seen and what is right. At its start, the topic has the values 0 to 9 at these offsets,
a second apart, and the group has processed the first four.
"""

import threading
import time
from collections.abc import Callable, Generator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Literal, NamedTuple

from minikafka import TopicPartition, sync

from ...support.waiting import DEADLINE_MS, DEADLINE_S
from .programs import CLIENTS, Client

END_OFFSET = 10
COMMITTED = 4
FIRST_TIMESTAMP_MS = 1000 * int(time.time() - 60)
MARKER = b"marker"
APPEND_EVERY_S = 1.0
WITH_NEW_GROUPS = ("confluent", "Java", "minikafka")
"""The clients that have the groups of KIP-848 and share groups."""

type Steps = Generator[None, None, tuple[object, object]]


def timestamp_ms(offset: int) -> int:
    """Return the timestamp of one of the first records."""
    return FIRST_TIMESTAMP_MS + 1000 * offset


class Topic:
    """The topic of a cell, as the test itself writes and reads it."""

    def __init__(self, name: str, bootstrap: str, producer: sync.Producer) -> None:
        self.name, self.bootstrap, self._producer = name, bootstrap, producer

    def append(self) -> int:
        """Write a record, and return its offset."""
        return self._producer.send(self.name, MARKER).result(DEADLINE_S).offset

    @contextmanager
    def growing(self) -> Generator[None]:
        """Keep writing records, for a consumer that waits at the end."""

        def write() -> None:
            while not is_done.wait(APPEND_EVERY_S):
                self.append()

        is_done = threading.Event()
        writer = threading.Thread(target=write)
        writer.start()
        try:
            yield
        finally:
            is_done.set()
            writer.join()

    def new_values(self) -> list[int]:
        """Return the committed values that the client has written."""
        self.append()  # It follows all that the client has written, also a duplicate.
        partition = TopicPartition(self.name, 0)
        with sync.Consumer(bootstrap_servers=self.bootstrap) as consumer:
            consumer.assign([partition])
            consumer.seek(partition, END_OFFSET)
            return [int(each) for each in iter(lambda: consumer.getone(DEADLINE_MS).value, MARKER)]


def _connect(client: Client, protocol: str = "classic", reset: str = "earliest") -> None:
    """Start a consumer that knows its coordinator and its leader, as after some time of work.

    If it misses the committed offset, it reads from the start, which shows at once.
    """
    client.start_consumer(protocol, reset)
    client.committed()
    client.end_offset()


def _read_to_end(client: Client) -> None:
    assert [client.read() for _ in range(COMMITTED, END_OFFSET)] == [*range(COMMITTED, END_OFFSET)]


def _begin_transaction(client: Client) -> None:
    client.start_producer(True)
    client.begin_transaction()
    client.send([10])


def resume_assigned(client: Client, topic: Topic) -> Steps:
    _connect(client)
    yield
    client.assign()
    return client.read(), COMMITTED


def resume_subscribed(client: Client, topic: Topic, protocol: str = "classic") -> Steps:
    _connect(client, protocol)
    yield
    client.subscribe()
    return client.read(), COMMITTED


def committed(client: Client, topic: Topic) -> Steps:
    _connect(client)
    yield
    return client.committed(), COMMITTED


def commit(client: Client, topic: Topic, protocol: str = "classic") -> Steps:
    _connect(client, protocol)
    client.subscribe()
    _read_to_end(client)
    yield
    client.commit()
    return client.committed(), END_OFFSET


def end_offset(client: Client, topic: Topic) -> Steps:
    _connect(client)
    yield
    return client.end_offset(), END_OFFSET


def offset_for_time(client: Client, topic: Topic) -> Steps:
    _connect(client)
    yield
    return client.offset_for_time(timestamp_ms(7)), 7


def seek_beyond_end(client: Client, topic: Topic) -> Steps:
    """The consumer goes to the end, wherever that is by then, and reads no old record."""
    _connect(client, reset="latest")
    client.assign()
    _read_to_end(client)
    yield
    client.seek(10_000)
    with topic.growing():
        return min(client.read(), END_OFFSET), END_OFFSET


def produce(client: Client, topic: Topic) -> Steps:
    client.start_producer(False)
    client.send([10])
    yield
    client.send([*range(11, 30)])
    return topic.new_values(), [*range(10, 30)]


def commit_transaction(client: Client, topic: Topic) -> Steps:
    _begin_transaction(client)
    yield
    client.send([11])
    client.commit_transaction()
    return topic.new_values(), [10, 11]


def abort_transaction(client: Client, topic: Topic) -> Steps:
    _begin_transaction(client)
    yield
    client.abort_transaction()
    client.begin_transaction()
    client.send([11])
    client.commit_transaction()
    return topic.new_values(), [11]


def list_offsets(client: Client, topic: Topic, names_partition: bool) -> Steps:
    client.start_admin()
    client.list_offsets(names_partition)
    yield
    return client.list_offsets(names_partition), [COMMITTED]


def share_join(client: Client, topic: Topic) -> Steps:
    yield
    client.join_share_group()
    return client.acquire()[0], COMMITTED


def share_accept(client: Client, topic: Topic) -> Steps:
    """Records whose acknowledgement was confirmed are not delivered again."""
    client.join_share_group()
    assert client.acquire() == [*range(COMMITTED, END_OFFSET)]
    yield
    client.accept()
    offset = topic.append()
    return client.acquire(), [offset]


class Call(NamedTuple):
    """A row of the matrix, for each of its clients."""

    name: str
    steps: Callable[[Client, Topic], Steps]
    coordinator: Literal["group", "transaction", "share"] = "group"
    clients: Sequence[str] = CLIENTS


CALLS = (
    Call("resume_assigned", resume_assigned),
    Call("resume_subscribed", resume_subscribed),
    Call("committed", committed),
    Call("commit", commit),
    Call("end_offset", end_offset),
    Call("offset_for_time", offset_for_time),
    Call("seek_beyond_end", seek_beyond_end),
    Call("produce", produce),
    Call("commit_transaction", commit_transaction, "transaction"),
    Call("abort_transaction", abort_transaction, "transaction"),
    Call("admin_all_offsets", partial(list_offsets, names_partition=False)),
    Call("admin_named_offsets", partial(list_offsets, names_partition=True)),
    Call("kip848_resume", partial(resume_subscribed, protocol="consumer"), clients=WITH_NEW_GROUPS),
    Call("kip848_commit", partial(commit, protocol="consumer"), clients=WITH_NEW_GROUPS),
    Call("share_join", share_join, "share", WITH_NEW_GROUPS),
    Call("share_accept", share_accept, "share", WITH_NEW_GROUPS),
)
