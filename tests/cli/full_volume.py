"""Fills the volumes of real nodes, restarts them, and makes room; see `test_full_volume`.

unshare -rm python -m tests.cli.full_volume DIRECTORY NODES
"""

import subprocess
import sys
from contextlib import suppress
from pathlib import Path

from minikafka import KafkaError, NewTopic, TopicPartition
from minikafka.sync import AdminClient, Consumer, Producer
from minikafka.testing import Broker

from ..support.agreement import Cluster, create_topics

OPTIONS = ("-c", "log.retention.check.interval.ms=100")
VALUE = bytes(200_000)


def fill(servers: str, topic: str, volumes: list[Path]) -> None:
    """Write records until they are refused; another program takes the remaining space."""
    timeouts = {"delivery_timeout_ms": 2500, "request_timeout_ms": 2000}
    with Producer(bootstrap_servers=servers, **timeouts) as producer, suppress(KafkaError):
        while True:
            producer.send_and_wait(topic, VALUE)
    for volume in volumes:
        with (volume / "other").open("ab", buffering=0) as file, suppress(OSError):
            while True:
                file.write(bytes(4096))


def restart_and_read(kafka: Broker | Cluster) -> None:
    kafka.stop()
    kafka.start()
    options = {"bootstrap_servers": kafka.bootstrap_servers, "auto_offset_reset": "earliest"}
    with Consumer(**options) as consumer:
        consumer.assign([TopicPartition("small", 0)])
        assert consumer.getone(timeout_ms=30_000).value == b"kept"


def write(servers: str, value: bytes) -> None:
    with Producer(bootstrap_servers=servers, delivery_timeout_ms=60_000) as producer:
        producer.send_and_wait("small", value)


def main(directory: Path, nodes: int) -> None:
    volumes = [directory / f"node-{each}" for each in range(1, nodes + 1)]
    for volume in volumes:
        volume.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=4m", "none", volume], check=True)
    alone = nodes == 1
    kafka = (
        Broker(*OPTIONS, data_dir=volumes[0]) if alone else Cluster(*OPTIONS, data_dir=directory)
    )
    with kafka:
        servers = kafka.bootstrap_servers
        create_topics(servers, NewTopic("small", 1, nodes), NewTopic("large", 1, nodes))
        write(servers, b"kept")
        for make_room in (
            lambda admin: admin.delete_records({TopicPartition("large", 0): -1}),
            lambda admin: admin.delete_topics(["large"]),
        ):
            fill(servers, "large", volumes)
            restart_and_read(kafka)
            with AdminClient(bootstrap_servers=servers) as admin:
                make_room(admin)
            write(servers, VALUE)


if __name__ == "__main__":
    main(Path(sys.argv[1]), int(sys.argv[2]))
