"""Records go, by DeleteRecords and by compaction, and every client goes on where there are some."""

from collections.abc import Iterator
from itertools import chain
from pathlib import Path

import pytest

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.records import iterate, iterate_batches
from minikafka.testing.broker import Broker

from ..support.adapters.client import Refused, contents, record
from ..support.adapters.confluent_client import ConfluentClient
from ..support.waiting import block_until
from .libraries import CLIENTS

COMPACTED = {
    "cleanup.policy": "compact",
    "segment.bytes": "2000",
    "min.cleanable.dirty.ratio": "0.01",
}
KEYS = 5
SENT = 200


def test_admin_clients_delete_records(admin, topic):
    records = [record(b"%d" % number) for number in range(10)]
    # With acks=1, aiokafka's default, the records may not be below the high watermark yet.
    admin.send(topic, records, settings={"acks": "all"})
    assert admin.delete_records(topic, 4) == 4
    assert admin.watermarks(topic) == (4, 10)
    assert [each.value for each in admin.read(topic, 6, start=4)] == [
        b"%d" % number for number in range(4, 10)
    ]
    with pytest.raises(Refused) as refused:
        admin.delete_records(topic, 11)
    assert refused.value.error_code == ErrorCode.OFFSET_OUT_OF_RANGE
    assert admin.delete_records(topic, -1) == 10
    assert admin.watermarks(topic) == (10, 10)


def test_deleted_records_stay_deleted_when_the_node_is_killed(broker):
    client = ConfluentClient(broker.bootstrap_servers)
    client.send("orders", [record(b"v")] * 10)
    client.delete_records("orders", 7)
    broker.kill()
    broker.start()
    assert ConfluentClient(broker.bootstrap_servers).watermarks("orders") == (7, 10)


def test_each_client_sees_where_the_log_starts(client, anybody, topic):
    anybody.send(topic, [record(b"%d" % number) for number in range(10)])
    anybody.delete_records(topic, 4)
    assert client.watermarks(topic) == (4, 10)
    assert [each.offset for each in client.read(topic, 6, start=4)] == list(range(4, 10))


@pytest.fixture(scope="module")
def compacted(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Broker]:
    """A node with a topic `compacted` of which most records are gone, and no more will go."""
    data_dir = tmp_path_factory.mktemp("compacted") / "node"
    node = Broker("-c", "log.cleaner.backoff.ms=50", data_dir=data_dir).start()
    client = ConfluentClient(node.bootstrap_servers)
    client.create_topic("compacted", configs=COMPACTED)
    for start in range(0, SENT, 10):
        client.send("compacted", [_numbered(number) for number in range(start, start + 10)])

    def is_done() -> bool:
        *closed, _ = _segments(data_dir)
        keys = list(chain(*closed))
        return 0 < len(keys) == len(set(keys))

    block_until(is_done)
    yield node
    node.kill()


def _numbered(number: int):
    return record(b"value %d" % number * 5, b"key %d" % (number % KEYS))


def _on_disk(data_dir: Path) -> list[bytes | None]:
    """The keys in the files."""
    return list(chain(*_segments(data_dir)))


def _segments(data_dir: Path) -> list[list[bytes | None]]:
    """The keys in each segment; one without any while the files change."""
    try:
        paths = sorted((data_dir / "compacted-0").glob("*.log"))
        segments = [list(iterate_batches(path.read_bytes())) for path in paths]
    except FileNotFoundError:
        return [[]]
    return [[each.key for batch in batches for each in iterate(batch)] for batches in segments]


@pytest.mark.parametrize("make", CLIENTS, ids=lambda each: each.name)
def test_each_client_reads_a_compacted_topic_from_its_start(compacted, make):
    """And never stalls: the last record is there, and no offset before it is waited for."""
    client = make(compacted.bootstrap_servers)
    left = len(_on_disk(compacted.data_dir))
    found = client.read("compacted", left)
    assert found[-1].offset == SENT - 1
    newest = {each.key: each.value for each in found}
    assert newest == {each.key: each.value for each in map(_numbered, range(SENT - KEYS, SENT))}
    assert client.watermarks("compacted") == (0, SENT)


@pytest.mark.parametrize("make", CLIENTS, ids=lambda each: each.name)
def test_each_client_reads_on_from_an_offset_that_is_gone(compacted, make):
    on_disk = make(compacted.bootstrap_servers).read("compacted", len(_on_disk(compacted.data_dir)))
    gone = next(number for number in range(SENT) if number not in {e.offset for e in on_disk})
    following = [each for each in on_disk if each.offset > gone]
    found = make(compacted.bootstrap_servers).read("compacted", len(following), start=gone)
    assert contents(found) == contents(following)


def test_a_compacted_topic_outlives_a_kill(compacted):
    before = ConfluentClient(compacted.bootstrap_servers).read(
        "compacted", len(_on_disk(compacted.data_dir))
    )
    compacted.kill()
    compacted.start()
    client = ConfluentClient(compacted.bootstrap_servers)
    assert client.read("compacted", len(before)) == before
    client.send("compacted", [record(b"new", b"key 0")])
    assert client.watermarks("compacted") == (0, SENT + 1)
