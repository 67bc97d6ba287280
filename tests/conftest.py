"""Fixtures that many tests share."""

import gc
import logging
import math
import signal
import sys
import warnings
from collections.abc import Callable, Generator, Iterator
from pathlib import Path

import pytest
from hypothesis import settings

from minikafka import NewTopic
from minikafka.broker.network import flow, scheduler
from minikafka.broker.node import node_process
from minikafka.broker.replica import manager
from minikafka.broker.runtime.time_slice import TimeSlice
from minikafka.client.network import retry_log
from minikafka.hosting.layout import HOST
from minikafka.hosting.system.sockets import new_loop, new_node_loop, raise_descriptor_limit
from minikafka.sync import AdminClient, Producer
from minikafka.testing.broker import Broker
from minikafka.testing.ports import ReservedPorts

from .support import effort, invariants, tiers

DEFAULT_LEVELS = {"": logging.WARNING, "minikafka": 0, "minikafka.client": 0}

collect_ignore = ["ecosystem"]
"""pytest runs this folder only if the command line names it, as `make ecosystem` does."""


def pytest_addoption(parser: pytest.Parser) -> None:
    """Declare the option for the long tier."""
    parser.addoption("--long", action="store_true", help="also the long tests, and all examples")


@pytest.hookimpl(tryfirst=True)  # before Hypothesis applies --hypothesis-profile
def pytest_configure(config: pytest.Config) -> None:
    """Set up the tiers, and let SIGINT work in a background job of a shell and its children."""
    effort.register_profiles()
    settings.load_profile("long" if config.getoption("long") else "short")
    config.pluginmanager.register(tiers)
    config.pluginmanager.register(invariants)
    signal.signal(signal.SIGINT, signal.default_int_handler)
    raise_descriptor_limit()  # Nodes also run in this process, and macOS starts with 256.


if sys.platform == "win32":

    def pytest_asyncio_loop_factories(item: pytest.Item) -> dict[str, Callable[[], object]]:
        """Use the loop of nodes, except for the registry, which starts processes."""
        return {"windows": new_loop if item.path.parent.name == "registry" else new_node_loop}


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Let the garbage collector ignore the modules and tests, which exist until the end."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.enable()
        gc.freeze()
        gc.set_threshold(10_000)  # With the default of 700, it takes a tenth of a run.


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_protocol(
    item: pytest.Item, nextitem: pytest.Item | None
) -> Generator[None, object, object]:
    """Collect the garbage of each file at its end, and let the collector ignore what remains.

    Files whose tests leave the sockets of other clients to it are marked to ignore ResourceWarning.
    """
    result = yield
    if nextitem is None or nextitem.path != item.path:
        marks = item.iter_markers("filterwarnings")
        with warnings.catch_warnings():
            if any("ignore::ResourceWarning" in mark.args for mark in marks):
                warnings.simplefilter("ignore", ResourceWarning)
            gc.collect()
        gc.freeze()
        silence_open_clients()
    return result


def silence_open_clients() -> None:
    """Keep the clients that a file has left open out of the logs of later tests.

    An outbox's courier, for example, may connect just after its test has closed the senders. Its
    client would then warn every minute that the broker is gone.
    """
    process = retry_log._process()
    with process.lock:
        for each in list(process.logs):
            each._log = lambda event: None
            each.close()


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Collect garbage before a state machine of Hypothesis, which parses its own source.

    CPython's parser fails if a finalizer logs a traceback meanwhile, which parses source too.
    """
    if item.name == "runTest":
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", ResourceWarning)
            gc.collect()


@pytest.fixture(autouse=True)
def default_log_levels() -> None:
    """Undo the levels that commands and the chapters set in this process."""
    for name, level in DEFAULT_LEVELS.items():
        if (logger := logging.getLogger(name)).level != level:  # Setting one visits all loggers.
            logger.setLevel(level)


@pytest.fixture(autouse=True, scope="module")
def endless_time_slices() -> Iterator[None]:
    """Let the nodes in this process handle requests in the same order, however busy the machine is.

    Nodes in processes of their own keep their time slices.
    """
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(flow, "TIME_SLICE_S", math.inf)
        patch.setattr(scheduler, "TIME_SLICE_S", math.inf)
        patch.setattr(manager, "MAX_AT_ONCE_S", math.inf)
        patch.setattr(TimeSlice.__init__, "__defaults__", (math.inf,))
        yield


@pytest.fixture(autouse=True, scope="session")
def own_collector() -> Iterator[None]:
    """Keep a `minikafka serve` in this process from changing the garbage collector for good."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(node_process, "shorten_collections", lambda: None)
        yield


@pytest.fixture
def closed_address() -> Iterator[str]:
    """HOST:PORT at which connections are refused.

    A socket that is bound but does not listen would not do, because macOS then gives no answer.
    """
    reserved = ReservedPorts(1)
    yield f"{HOST}:{reserved.numbers[0]}"  # noqa: PT022 - keeps the reservation during the test


@pytest.fixture
def broker(tmp_path: Path) -> Iterator[Broker]:
    """A node of this test alone, with default options."""
    with Broker(data_dir=tmp_path / "node-1") as node:
        yield node


@pytest.fixture(scope="module")
def shared_broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Broker]:
    """A node for the tests of one file that only need some broker and topics of their own.

    Files do not share it: which of them run in one process varies, and their names could collide.
    It deletes no records, because some tests write old timestamps.
    """
    data_dir = tmp_path_factory.mktemp("shared") / "node-1"
    with Broker("-c", "log.retention.check.interval.ms=86400000", data_dir=data_dir) as node:
        yield node


@pytest.fixture
def orders(broker: Broker) -> Broker:
    """A node with some records in each partition of `orders`."""
    with AdminClient(bootstrap_servers=broker.bootstrap_servers) as admin:
        admin.create_topics([NewTopic("orders", 3, 1)])
    with Producer(bootstrap_servers=broker.bootstrap_servers) as producer:
        for number in range(30):
            producer.send("orders", b"order %d" % number, partition=number % 3)
    return broker
