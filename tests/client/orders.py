"""A topic with numbered records and its group, in the cluster of the fixture `servers`."""

import uuid

import pytest

from minikafka import NewTopic, sync

from ..support.waiting import DEADLINE_MS

WARNING = "because the program has not confirmed them"


@pytest.fixture
def servers(shared_broker) -> str:
    return shared_broker.bootstrap_servers


class Orders:
    """A new topic with numbered records, and a group of the same name."""

    def __init__(self, servers: str, admin: sync.AdminClient) -> None:
        self.servers, self.admin, self.name = servers, admin, uuid.uuid4().hex
        self.options = {"bootstrap_servers": servers, "group_id": self.name}
        self.options |= {"fetch_max_wait_ms": 10, "default_api_timeout_ms": DEADLINE_MS}
        self.count = 0
        admin.create_topics([NewTopic(self.name, 2)])

    def write(self, count: int, partitions: int = 2) -> None:
        with sync.Producer(bootstrap_servers=self.servers, batch_size_bytes=150) as producer:
            for number in range(self.count, self.count + count):
                producer.send(self.name, b"%d" % number, partition=number % partitions)
        self.count += count

    def committed(self) -> dict[int, int]:
        offsets = self.admin.list_group_offsets(self.name)
        return {name.partition: each.offset for name, each in offsets.items() if each.offset}


@pytest.fixture
def orders(servers):
    with sync.AdminClient(bootstrap_servers=servers) as admin:
        yield Orders(servers, admin)
