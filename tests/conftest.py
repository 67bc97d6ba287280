"""Fixtures that many tests share."""

import functools
import gc
import inspect
import logging
import os
import signal
import warnings
from collections.abc import Generator, Iterator
from pathlib import Path
from typing import Any

import pytest

from minikafka import NewTopic
from minikafka.client.network import retry_log
from minikafka.sync import AdminClient, Producer
from minikafka.testing.broker import Broker

from .support import effort
from .support.parallel import FilesInOrder, SimulationsFirst, sort_by_duration
from .support.quick import MARKER, QuickRun, passed_in_quick_run, shortened
from .support.waiting import with_deadline

DEFAULT_LEVELS = {"": logging.WARNING, "minikafka": 0, "minikafka.client": 0}

collect_ignore = ["ecosystem"]
"""pytest runs this folder only if the command line names it, as `make ecosystem` does."""


def pytest_addoption(parser: pytest.Parser) -> None:
    """Declare the options that choose the tests and their effort."""
    parser.addoption("--quick", action="store_true", help="leave out tests that start a process")
    parser.addoption("--all-examples", action="store_true", help="do not shorten a quick run")
    parser.addoption("--after-quick", action="store_true", help="leave out what such a run passed")
    parser.addoption("--full", action="store_true", help="all variants and all random examples")
    parser.addoption("--long", action="store_true", help="--full, a new seed, and no time limit")


def pytest_configure(config: pytest.Config) -> None:
    """Set up a quick run, and let SIGINT work in a background job of a shell and its children."""
    config.addinivalue_line("markers", f"{MARKER}: --quick does not try this test")
    config.addinivalue_line("markers", "long: a variant that only --full and --long run")
    config.addinivalue_line("markers", "long_except(*ids): all other variants are long")
    effort.is_long = config.getoption("long")
    effort.is_full = effort.is_long or config.getoption("full")
    if config.getoption("quick"):
        config.pluginmanager.register(QuickRun(has_all_examples=config.getoption("all_examples")))
    if hasattr(config, "workerinput"):
        config.pluginmanager.register(SimulationsFirst())
    signal.signal(signal.SIGINT, signal.default_int_handler)


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Print how to repeat a long run."""
    if effort.is_long:
        terminalreporter.write_line(f"MINIKAFKA_SEED={effort.seed()}")


def pytest_pycollect_makemodule(module_path: Path) -> None:
    """Configure Hypothesis before the first module that uses it is imported."""
    if b"hypothesis" in module_path.read_bytes():
        configure_hypothesis()


@functools.cache
def configure_hypothesis() -> None:
    """Let no test fail because the machine is busy: an example may take any time.

    The examples are the same in each run, except in `make sequences`, which tries new ones.
    So Hypothesis must not mix in the constants of our modules: which of them are imported depends
    on the other tests of the process. It would also parse them all, for several seconds.

    With HYPOTHESIS_SHRINK=0, as in CI, Hypothesis reports the first failing example: the search for
    a smaller one takes up to five minutes for each failure.
    """
    from hypothesis import HealthCheck, Phase, settings  # Most runs of a single file do without.
    from hypothesis.internal.conjecture import providers

    if not effort.has_chosen_examples():
        providers.is_local_module_file = lambda _: False

    phases = set(Phase)
    if os.environ.get("HYPOTHESIS_SHRINK") == "0":
        phases -= {Phase.shrink, Phase.explain}
    settings.register_profile(
        "any machine",
        deadline=None,
        derandomize=not effort.has_chosen_examples(),
        suppress_health_check=[HealthCheck.too_slow],
        phases=phases,
    )
    settings.load_profile("any machine")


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


@pytest.hookimpl(wrapper=True)
def pytest_pycollect_makeitem() -> Generator[None, object, object]:
    """Mark the long variants of a test function, before the command line selects among them."""
    made = yield
    if isinstance(made, list) and made and isinstance(made[0], pytest.Function):
        effort.mark_long_variants(made)
    return made


@pytest.hookimpl(trylast=True)  # after Hypothesis has marked its tests
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Leave out the tests that this run does not want, and begin with the longest."""
    done = passed_in_quick_run(config) if config.getoption("after_quick") else set[str]()
    wanted = [
        item
        for item in items
        if item.nodeid not in done and (effort.is_full or not item.get_closest_marker("long"))
    ]
    if effort.is_quick:
        wanted = shortened(wanted)
    config.hook.pytest_deselected(items=[*set(items) - set(wanted)])
    items[:] = wanted
    if not effort.has_chosen_examples():
        effort.reduce_examples(items)
    sort_by_duration(items)


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: Any) -> FilesInOrder | None:
    """Let `--dist loadfile` keep the order of the files."""
    return FilesInOrder(config, log) if config.getoption("dist") == "loadfile" else None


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


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_call(item: pytest.Item) -> None:
    """Let no async test wait forever."""
    is_async = isinstance(item, pytest.Function) and inspect.iscoroutinefunction(item.obj)
    if is_async and not effort.is_long and not item.get_closest_marker("hypothesis"):
        item.obj = with_deadline(item.obj)


@pytest.fixture(autouse=True)
def default_log_levels() -> None:
    """Undo the levels that commands and the chapters set in this process."""
    for name, level in DEFAULT_LEVELS.items():
        if (logger := logging.getLogger(name)).level != level:  # Setting one visits all loggers.
            logger.setLevel(level)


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
