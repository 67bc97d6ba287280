"""Replaces disks, adds a node and removes it by the manual, on a secured cluster under load."""

import json
import shutil
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

from minikafka import TopicPartition
from minikafka.sync import AdminClient, Consumer, Producer

from ..support.waiting import DEADLINE_MS, block_until
from .machines import (
    ADMIN,
    BLOCK,
    OPERATIONS,
    PAGE,
    TROUBLESHOOTING,
    Machines,
    new_machines,
    section,
)

PARTITIONS = [TopicPartition("payments", index) for index in range(4)]


def commands(title: str, page: str = PAGE) -> list[str]:
    return [text for _, _, text in BLOCK.findall(section(title, page))]


def set_up_three_of_four(machines: Machines) -> None:
    machines.follow_text(section("The node"), machines.roots)
    machines.follow("Prepare the machines")
    for root in machines.roots[:3]:
        machines.run(*commands("Start with three nodes"), root)
    machines.follow_text(section("Set up")[section("Set up").index("```sh\nexport") :])
    machines.run(f"minikafka topic create payments --partitions {len(PARTITIONS)}")


@contextmanager
def checked_load(config: dict[str, str]) -> Iterator[None]:
    """Write numbers during the block; afterwards, each must be stored once."""

    def write() -> int:
        count = 0
        with Producer.from_config(config) as producer:
            while not is_over.wait(0.01):
                producer.send_and_wait("payments", b"%d" % count, partition=count % len(PARTITIONS))
                count += 1
        return count

    is_over = threading.Event()
    with ThreadPoolExecutor() as threads:
        writing = threads.submit(write)
        try:
            yield
        finally:
            is_over.set()
    count = writing.result()
    with Consumer.from_config(config | {"auto.offset.reset": "earliest"}) as consumer:
        consumer.assign(PARTITIONS)
        assert sum(consumer.end_offsets(PARTITIONS).values()) == count > 0
        assert {int(consumer.getone(DEADLINE_MS).value) for _ in range(count)} == {*range(count)}


def replace_disk(machines: Machines, root: Path) -> None:
    start, wait = commands("Replace a disk", TROUBLESHOOTING)
    machines.kill("minikafka", root)
    shutil.rmtree(root / "var/lib/minikafka")
    (root / "var/lib/minikafka/lost+found").mkdir(parents=True)
    machines.run(start.replace("10.0.0.2", root.name))
    block_until((root / ADMIN).exists, machines.logs)  # The reader waits for `ready`.
    machines.run(wait)


@pytest.mark.long
def test_no_acknowledged_record_or_job_is_lost(tmp_path):
    def info() -> dict:
        return json.loads(machines.run("minikafka cluster-info --wait 60 -o json"))

    def brokers_with_replicas() -> set[int]:
        with AdminClient.from_config(config) as admin:
            return {r for t in admin.describe_topics() for p in t.partitions for r in p.replicas}

    _, add, spread, remove = commands("Add or remove a broker", OPERATIONS)
    with new_machines(tmp_path, 4) as machines:
        set_up_three_of_four(machines)
        config = machines.settings(ADMIN)
        config["ssl.ca.location"] = machines.settings()["ssl.ca.location"]
        script = (machines.first / "root/distribute").read_text()
        with checked_load(config):
            for root in machines.roots[1], machines.first:
                machines.wait_for()
                replace_disk(machines, root)

            machines.run(add)
            block_until(lambda: len(info()["brokers"]) == 4, machines.logs)
            machines.run(spread)
            assert brokers_with_replicas() == {1, 2, 3, 4}
            machines.wait_for()

            machines.run(remove)
            assert brokers_with_replicas() == {1, 2, 3}
            assert (len(info()["brokers"]), info()["down"], info()["warnings"]) == (3, [], [])
            assert (machines.first / "root/distribute").read_text() == script
            machines.wait_for()
