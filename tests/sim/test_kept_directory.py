"""A topic is deleted and created again, while Windows refuses to remove its directory."""

import errno
import logging
from random import Random

import pytest

from minikafka.client.admin import AdminClient, NewTopic
from minikafka.client.producer import Producer

from ..support.parts import parts_of
from .cluster import DATA_DIR, SimulatedCluster
from .crash import Way, crash
from .windows_disk import WindowsDisk, WslDisk

DIRECTORY = f"{DATA_DIR}/orders-0"
SEGMENT = f"{DIRECTORY}/{0:020}.log"


class OneNode(SimulatedCluster):
    """A node on a Windows drive, where another program holds the path `blocked`."""

    check_every_s = 0.05

    def __init__(self, disk: WslDisk, blocked: str) -> None:
        super().__init__(Random(1))
        self.add_machine(Random(1))
        self.machine(1).disk = disk
        disk.blocked = {blocked: errno.EACCES}
        self.ends: list[str] = []
        self.machine(1).on_end = lambda _, reason: self.ends.append(reason)

    def run(self, test) -> None:
        async def client() -> None:
            await self.restart()
            await test(self)
            self._check_while_waiting()

        self.run_client(client())

    async def restart(self) -> None:
        if self.machine(1).is_on:
            blocked = self.disk.blocked
            await self.shut_down(self.machine(1))
            self.disk.blocked = blocked  # The next process gets a copy of the disk.
        self.machine(1).start()
        await self.until(lambda: self.machine(1).is_ready)

    @property
    def disk(self) -> WslDisk:
        return self.machine(1).disk

    @property
    def parts(self):
        return parts_of(self.machine(1).node)

    async def create(self) -> None:
        async with AdminClient(bootstrap_servers=self.bootstrap, random=Random(1)) as admin:
            await admin.create_topics([NewTopic("orders", 1, configs={"segment.bytes": "200"})])

    async def delete(self) -> None:
        async with AdminClient(bootstrap_servers=self.bootstrap, random=Random(1)) as admin:
            await admin.delete_topics(["orders"])

    async def send(self, count: int = 1) -> list[int]:
        """Return the offsets of new records."""
        options = {"random": Random(1), "wall_clock": lambda: self.now_ms / 1000}
        async with Producer(bootstrap_servers=self.bootstrap, **options) as producer:
            return [(await producer.send_and_wait("orders", b"a")).offset for _ in range(count)]

    async def fill(self) -> None:
        """Create the topic with five records, which the checkpoints confirm."""
        await self.create()
        await self.send(5)
        await self.restart()

    def _check_while_waiting(self) -> None:
        assert not self.ends + self.disk.violations


@pytest.mark.parametrize("drive", [WindowsDisk, WslDisk])
def test_an_empty_directory_is_used_again_or_removed_without_a_warning(drive, caplog):
    async def test(node: OneNode) -> None:
        await node.fill()
        await node.delete()
        await node.restart()
        assert node.disk.listdir(DIRECTORY) == []
        await node.create()
        assert await node.send() == [0]
        await node.delete()
        node.disk.blocked.clear()
        await node.restart()
        assert not [name for name in node.disk.listdir(DATA_DIR) if "orders" in name]

    caplog.set_level(logging.WARNING)
    OneNode(drive(), DIRECTORY).run(test)
    assert "orders-0" not in caplog.text


def test_a_new_topic_waits_for_a_blocked_file_of_the_old_one():
    async def test(node: OneNode) -> None:
        await node.fill()
        await node.delete()
        await node.restart()
        await node.create()
        assert ("orders", 0) in node.parts.replicas.unserved
        await node.restart()
        assert ("orders", 0) in node.parts.replicas.unserved
        node.disk.blocked.clear()
        assert await node.send() == [0]

    OneNode(WindowsDisk(), SEGMENT).run(test)


@pytest.mark.slow
@pytest.mark.long_except("*-WindowsDisk")
@pytest.mark.parametrize("drive", [WindowsDisk, WslDisk])
@pytest.mark.parametrize("blocked", [DIRECTORY, SEGMENT], ids=["directory", "segment"])
def test_a_new_topic_has_no_old_records_after_a_kill_at_any_step(drive, blocked):
    kills, old_ids = [], []

    async def record(node: OneNode) -> None:
        await node.fill()
        old_ids.append(node.parts.controller.image.topics["orders"].topic_id)
        node.disk.on_operation = lambda: kills.append(crash(node.disk, Way.KILLED, Random(1)))
        await node.delete()
        await node.create()

    async def check(node: OneNode) -> None:
        topic = node.parts.controller.image.topics.get("orders")
        if topic is None:
            await node.create()
        node.disk.blocked.pop(SEGMENT, None)
        assert await node.send() == [5 if topic and topic.topic_id in old_ids else 0]

    OneNode(drive(), blocked).run(record)
    assert len(kills) > 20
    for killed in kills:
        OneNode(killed, blocked).run(check)
