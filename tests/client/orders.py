"""A topic with numbered records and its group, in the cluster of the fixture `servers`."""

import asyncio
import inspect
import uuid

import pytest

from minikafka import Consumer, NewTopic, sync

from ..support.waiting import DEADLINE_MS

WARNING = "because the program has not acknowledged"
NO_TIMER = {"auto_commit_interval_ms": 10**7}
"""For tests of what is not committed yet: a slow run could outlast the usual interval."""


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


class Driven:
    """An asyncio consumer behind the methods of a blocking one, so that one test covers both."""

    def __init__(self, runner: asyncio.Runner, wrapped) -> None:
        self._runner, self._wrapped = runner, wrapped

    def __getattr__(self, name: str):
        def call(*args, **kwargs):
            result = getattr(self._wrapped, name)(*args, **kwargs)
            if inspect.isawaitable(result):
                return self._runner.get_loop().run_until_complete(result)
            return Driven(self._runner, result) if hasattr(result, "__anext__") else result

        return call

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *error) -> None:
        self.__getattr__("__aexit__")(*error)

    def __iter__(self):
        return self.__getattr__("__aiter__")() if hasattr(self._wrapped, "start") else self

    def __next__(self):
        try:
            return self.__getattr__("__anext__")()
        except StopAsyncIteration:
            raise StopIteration from None


@pytest.fixture(params=["blocking", "asyncio"])
def new(request, orders):
    """Creates a consumer of the orders, with numbers as values."""
    with asyncio.Runner() as runner:

        def create(**options):
            options = orders.options | {"value_deserializer": int} | options
            if request.param == "blocking":
                return sync.Consumer(orders.name, **options)
            return Driven(runner, Consumer(orders.name, **options))

        yield create
