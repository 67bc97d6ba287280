"""Real files and real nodes behave alike on every system."""

import os
import shutil
import threading
from contextlib import closing
from pathlib import Path
from unittest.mock import Mock

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

from minikafka.broker.log.deletion import delete_logs
from minikafka.broker.log.files import Files, StorageError
from minikafka.client.admin import NewTopic
from minikafka.hosting.system.files import HAS_DEVICE_NAMES, rmdir
from minikafka.protocol.api.metadata import MetadataRequest, MetadataRequestTopic
from minikafka.protocol.errors import ErrorCode
from minikafka.sync import AdminClient
from minikafka.testing import Cluster

from ...broker.in_process import batch_of, serving
from ...support.commands import run_process
from ...support.waiting import DEADLINE_S, block_until, carry_out

NOT_TEXT = b"\r\n\n\x1a\0"
TOPICS = {
    "kept": {},
    "expiring": {"retention.bytes": "3000"},
    "compacted": {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0"},
    "deleted": {},
}
OPTIONS = ["-c", "log.retention.check.interval.ms=200", "-c", "log.cleaner.backoff.ms=200"]


@pytest.fixture
def data_dir(tmp_path: Path) -> Path:
    (path := tmp_path / "내 문서 data").mkdir()
    return path


@pytest.mark.skipif(os.name != "nt", reason="needs Windows")
def test_a_read_only_directory_is_removed(data_dir, monkeypatch):
    data_dir.chmod(0o555)
    monkeypatch.setattr(os, "chmod", chmod := Mock(wraps=os.chmod))
    rmdir(str(data_dir))
    assert not data_dir.exists()
    assert chmod.call_args.args[1] & 0o200  # Wine ignores the mark, so check that it was cleared.


@pytest.mark.parametrize("topic", ["orders", "aux.events", "x" * 249], ids=lambda name: name[:10])
def test_open_files_are_deleted_and_their_names_used_again(data_dir, topic):
    files, directory = Files(), f"{data_dir}/{topic}-0"
    lock, held = files.lock(f"{data_dir}/.lock"), []
    for _ in range(2):
        files.make_directory(directory)
        for _ in range(2):
            files.unlink(f"{directory}/0.log")
            held.append(files.open(f"{directory}/0.log", create=True))
            held[-1].append([NOT_TEXT])
        files.flush_now([*held, held[-1].path, directory])
        delete_logs(files, [directory])
    block_until(lambda: not any(name.startswith(topic) for name in os.listdir(data_dir)))
    assert [each.pread(100, 0) for each in held] == [NOT_TEXT] * 4
    with pytest.raises(StorageError):
        Files().lock(lock.path)


def test_a_file_is_replaced_although_a_scanner_holds_it_for_a_moment(data_dir):
    (path := data_dir / "checkpoint").write_bytes(b"old")
    with path.open("rb") as scanner:
        threading.Timer(0.05, scanner.close).start()
        Files().write_atomically(str(path), b"new")
    assert path.read_bytes() == b"new"


async def test_a_topic_with_the_name_of_a_device_is_created_unless_it_is_reserved(data_dir):
    async with serving(data_dir) as node:
        request = MetadataRequest(topics=[MetadataRequestTopic(name="aux.events")])
        (topic,) = (await node.call(request)).topics
    assert topic.error_code == (ErrorCode.INVALID_TOPIC_EXCEPTION if HAS_DEVICE_NAMES else 0)


@pytest.mark.slow
async def test_a_damaged_log_is_repaired(data_dir):
    async with serving(data_dir) as node:
        await node.create("orders")
        for value in (b"first", b"second", b"third"):
            await node.produce("orders", batch_of(value))
    # The objects of the stopped node keep its files open, unlike a process that has ended.
    data_dir = shutil.copytree(data_dir, data_dir.with_suffix(".copy"), copy_function=shutil.copy)
    (segment,) = data_dir.glob("orders-0/*.log")
    segment.write_bytes(segment.read_bytes().replace(b"second", b"broken"))
    assert run_process("log", "repair", "--skip", str(segment.parent)).status == 0
    async with serving(data_dir) as node:
        assert [each.value for each in await node.records("orders")] == [b"first", b"third"]


class Workload:
    """Writes to all TOPICS with confluent-kafka, and remembers what was acknowledged."""

    def __init__(self, servers: str) -> None:
        self._config = {"bootstrap.servers": servers, "reconnect.backoff.max.ms": 200}
        self._count = 0
        self.acknowledged: dict[str, dict[int, tuple[bytes, bytes]]] = {name: {} for name in TOPICS}
        self.connect()

    def connect(self) -> None:
        options = {"enable.idempotence": True, "batch.num.messages": 5}
        self._producer = Producer(self._config | options)

    def send(self) -> None:
        for _ in range(30):
            self._count += 1
            key, value = b"%d" % (self._count % 17), b"%d" % self._count + NOT_TEXT * 20
            for topic in TOPICS:
                self._producer.produce(topic, value, key, on_delivery=self._note)

    def _note(self, error, message) -> None:
        assert error is None
        self.acknowledged[message.topic()][message.offset()] = message.key(), message.value()

    def flush(self) -> None:
        assert self._producer.flush(DEADLINE_S) == 0

    def read(self, topic: str) -> dict[int, tuple[bytes, bytes]]:
        """Return the records up to the last acknowledged one, by offset."""
        options = {"group.id": "g", "enable.auto.commit": False, "auto.offset.reset": "earliest"}
        found = {}
        with closing(Consumer(self._config | options)) as consumer:
            consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
            while max(self.acknowledged[topic]) not in found:
                message = consumer.poll(DEADLINE_S)
                assert message is not None
                found[message.offset()] = message.key(), message.value()
        return found


def create(admin: AdminClient, name: str) -> None:
    configs = {"segment.bytes": "1500", **TOPICS[name]}
    topic = NewTopic(name, configs=configs, replica_assignments={0: [1, 2, 3]})
    carry_out(lambda: admin.create_topics([topic]))


@pytest.mark.heavy
def test_confluent_kafka_gets_every_acknowledged_record(data_dir):
    with (
        Cluster(*OPTIONS, data_dir=data_dir) as cluster,
        AdminClient(bootstrap_servers=cluster.bootstrap_servers) as admin,
    ):
        for name in TOPICS:
            create(admin, name)
        work, leader = Workload(cluster.bootstrap_servers), cluster.brokers[1]
        work.send()
        work.flush()
        work.send()
        leader.kill()
        work.flush()
        carry_out(lambda: admin.delete_topics(["deleted"]))
        create(admin, "deleted")
        work.acknowledged["deleted"].clear()
        leader.start()
        work.connect()  # The old producer has the epochs of the deleted topic.
        work.send()
        work.flush()
        work.send()
        cluster.kill()
        cluster.start()
        work.flush()

        sent = work.acknowledged
        block_until(lambda: 0 not in work.read("expiring") and 0 not in work.read("compacted"))
        found = {name: work.read(name) for name in TOPICS}
        assert (found["kept"], found["deleted"]) == (sent["kept"], sent["deleted"])
        assert list(found["expiring"].items())[-15:] == sorted(sent["expiring"].items())[-15:]
        assert dict(found["compacted"].values()) == dict(sent["compacted"].values())
        block_until(lambda: not list(data_dir.glob("*/deleted-*-delete")))
        assert cluster.stop() == [0, 0, 0]
