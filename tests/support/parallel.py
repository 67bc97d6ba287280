"""Which process runs which test file, when pytest-xdist runs several.

Simulations run first. They take all the processor time that they get, so the tests with real time
limits begin only when the last one has ended.

A heavy test keeps two cores busy with a cluster under load, a JVM or a browser. Two of them at a
time delay each other until nodes miss their heartbeats. So one process runs all heavy files, one
after the other, and then helps with the rest.

The other processes begin with the longest files. By itself, xdist begins with the files that have
the most tests, and the longest tests would run last, beside idle processes.
"""

import fcntl
from typing import BinaryIO

import pytest
from xdist.remote import Producer
from xdist.scheduler import LoadFileScheduling

SIMULATED = (
    "tests/damage/test_sweep.py",
    "tests/sim/test_world.py",
    "tests/queue_sim/",
    "tests/fuzz/",
    "tests/sim/",
)
HEAVY = (
    "tests/chaos/test_cluster.py",
    "tests/chaos/test_growth.py",
    "tests/chaos/test_streams.py",
    "tests/stored/test_upgrade.py",
    "tests/kafka/",
    "tests/ui/test_page.py",
    "tests/website/scenes/test_page.py",
    "tests/container/test_image.py",
    "tests/behaviour/test_page.py",
    "tests/compat/test_churn.py",
    "tests/compat/test_failover.py",
    "tests/compat/test_redeliver.py",
    "tests/compat/test_transactional_clients.py",
    "tests/cli/demo/test_demo.py",
)
LONGEST_FIRST = (
    *SIMULATED,
    *HEAVY,
    "tests/damage/",
    "tests/stored/",
    "tests/chaos/",
    "tests/hostile/",
    "tests/compat/",
    "tests/client/test_cancellation.py",
    "tests/broker/node/test_cluster_start.py",
    "tests/cli/node/test_cluster.py",
    "tests/cli/lab/test_lab.py",
    "tests/test_",
    "tests/tutorials/",
    "tests/ui/",
    "tests/production/",
    "tests/tasks/outbox/",
    "tests/testing/",
    "tests/tasks/",
)


def sort_by_duration(items: list[pytest.Item]) -> None:
    """Move the files with long tests to the start."""
    items.sort(key=_rank)


def _rank(item: pytest.Item) -> int:
    matches = (rank for rank, prefix in enumerate(LONGEST_FIRST) if item.nodeid.startswith(prefix))
    return next(matches, len(LONGEST_FIRST))


class SimulationsFirst:
    """The plugin with which a process waits for the simulations of the others.

    A process holds a shared lock on this file while it runs simulations.
    """

    def __init__(self) -> None:
        self._file: BinaryIO = open(__file__, "rb")  # noqa: SIM115 - open for the whole run
        fcntl.flock(self._file, fcntl.LOCK_SH)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_protocol(self, item: pytest.Item) -> None:
        if not self._file.closed and not item.nodeid.startswith(SIMULATED):
            fcntl.flock(self._file, fcntl.LOCK_EX)
            self._file.close()

    def pytest_sessionfinish(self) -> None:
        self._file.close()


class FilesInOrder(LoadFileScheduling):
    """Gives each process the next file, and all heavy files to one of them."""

    def __init__(self, config: pytest.Config, log: Producer) -> None:
        config.option.loadscopereorder = False
        super().__init__(config, log)

    def _split_scope(self, nodeid: str) -> str:
        """Return the name of the tests that run in the same process as this one."""
        return "heavy" if nodeid.startswith(HEAVY) else super()._split_scope(nodeid)
