"""Data directories that released versions wrote open whole, and the cluster goes on from there."""

import base64
import json
import socket
import struct
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import pytest

from minikafka.testing import Broker

from ..support import effort
from ..support.agreement import Cluster
from ..support.releases import LATEST, RELEASES, STORED
from ..support.waiting import DEADLINE_S, block_until
from .archives import NO_EXPIRY, extract
from .content import confluent, read_content, read_records

MANIFESTS = {each: json.loads((STORED / each / "manifest.json").read_text()) for each in RELEASES}
ARCHIVES = effort.variants(
    (f"{release}/{name}" for release, each in MANIFESTS.items() for name in each["archives"]),
    "0.1.0/lone-killed",
    "0.3.0/lone-clean",
    "0.5.0/cluster-clean",
    "0.6.0/cluster-clean",
    f"{LATEST}/lone-killed",
)


@pytest.mark.parametrize("path", ARCHIVES)
def test_stored_data_opens_whole_and_can_be_written_to(path, tmp_path):
    release, name = path.split("/")
    archive = MANIFESTS[release]["archives"][name]
    before, count = archive["content"], archive["nodes"]
    extract(release, name, tmp_path)
    with running(tmp_path, count) as bootstrap:
        assert read_content(bootstrap, list(before["groups"])) == before
        for sent in archive["resend"]:
            batch = base64.b64decode(sent["batch"])
            answer = produce(bootstrap, sent["topic"], sent["partition"], batch)
            assert answer == (0, sent["offset"]), "a repeated batch gets its first offset"
        check_new_records(bootstrap, before["topics"])
        after = read_content(bootstrap, list(before["groups"]))
    with running(tmp_path, count) as bootstrap:
        assert read_content(bootstrap, list(before["groups"])) == after


@contextmanager
def running(directory: Path, count: int) -> Iterator[str]:
    """Serve the data directories node-1, node-2, ..., and check that none is called damaged."""
    with Cluster(*NO_EXPIRY, nodes=count, data_dir=directory, has_metrics=True) as cluster:
        yield cluster.bootstrap_servers
        for node in cluster.brokers.values():
            block_until(partial(storage_metric, node, "verificationpasses_total"))
            for name in ("damagedreplicacount", "damageddirectorycount", "repairedfiles_total"):
                assert storage_metric(node, name) == 0, node.log
        assert cluster.stop() == [0] * count


def storage_metric(node: Broker, name: str) -> float:
    with urlopen(f"http://{node.metrics_address}/metrics", timeout=DEADLINE_S) as page:
        (line,) = (
            each for each in page if each.startswith(f"kafka_log_logmanager_{name}".encode())
        )
    return float(line.split()[-1])


def check_new_records(bootstrap: str, topics: dict[str, Any]) -> None:
    """A new record in each partition gets the next offset and is read back; a group commits."""
    producer = confluent.Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True})
    offsets = {
        (topic, int(partition)): about["log_end"]
        for topic, content in topics.items()
        for partition, about in content["partitions"].items()
    }
    delivered: dict[tuple[str, int], Any] = {}

    def on_delivery(error: Any, message: Any) -> None:
        delivered[message.topic(), message.partition()] = error or message.offset()

    for topic, partition in offsets:
        producer.produce(topic, b"new", b"new", partition, on_delivery=on_delivery)
    producer.flush(DEADLINE_S)
    assert delivered == offsets

    def read_new(name: tuple[str, int]) -> list[bytes]:
        found = read_records(bootstrap, *name, offsets[name], offsets[name] + 1)
        return [each.value() for each in found]

    with ThreadPoolExecutor(len(topics)) as pool:
        assert list(pool.map(read_new, offsets)) == [[b"new"]] * len(offsets)
    consumer = confluent.Consumer({"bootstrap.servers": bootstrap, "group.id": "billing"})
    topic, partition = next(iter(offsets))
    consumer.commit(offsets=[confluent.TopicPartition(topic, partition, 1)], asynchronous=False)
    consumer.close()


def produce(bootstrap: str, topic: str, partition: int, batch: bytes) -> tuple[int, int]:
    """Send a batch as it is, by Produce v7 with acks=all; the error code and the base offset."""
    batch = bytes(8) + batch[8:]  # The producer numbers records from 0.
    name = topic.encode()
    body = struct.pack(">hhih", 0, 7, 1, 4) + b"test"
    body += struct.pack(">hhi", -1, -1, 30_000)
    body += struct.pack(">ih", 1, len(name)) + name
    body += struct.pack(">iii", 1, partition, len(batch)) + batch
    host, _, port = bootstrap.rpartition(":")
    with socket.create_connection((host, int(port)), DEADLINE_S) as connection:
        connection.sendall(struct.pack(">i", len(body)) + body)
        response = connection.makefile("rb")
        (size,) = struct.unpack(">i", response.read(4))
        return struct.unpack_from(">hq", response.read(size), 4 + 4 + 2 + len(name) + 4 + 4)
