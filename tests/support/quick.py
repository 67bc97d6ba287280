"""`pytest --quick` runs the tests that start no process, with fewer variants and random examples.

No list says which tests start one. A test that tries to start a process, itself or in a fixture,
ends there with an exception and counts as "left out". If the exception does not end the test,
because a thread or a handler has caught it, the test fails and asks for the marker
`starts_process`.

CI runs each test once, in two steps: `--quick --all-examples` shortens nothing and notes the tests
that it has run, and `--after-quick` runs the others.
"""

import multiprocessing.util
import os
import subprocess
import warnings
from collections import Counter
from collections.abc import Callable, Generator
from typing import Any

import pytest

from minikafka.testing import directories

from . import effort
from .parallel import SIMULATED

MARKER = "starts_process"
LEFT_OUT = "left out"
PASSED_KEY = "minikafka/passed-in-quick-run"
REASON = "it starts a process"
VARIANT_STRIDE = 3
SLOW = (
    *SIMULATED,
    "tests/broker/controller/test_brokers_quorum.py",
    "tests/broker/coordinator/test_age.py",
    "tests/broker/log/test_cleaner_crash.py",
    "tests/broker/metrics/test_consumer_lag.py",
    "tests/broker/node/test_cluster_start.py",
    "tests/broker/node/test_damage.py",
    "tests/broker/node/test_new_leader.py",
    "tests/broker/raft/test_driver.py",
    "tests/broker/replica/test_age.py",
    "tests/broker/requests/test_gate.py",
    "tests/broker/requests/test_permissions.py",
    "tests/broker/share/test_failover.py",
    "tests/broker/transaction/test_failover.py",
    "tests/damage/",
    "tests/hostile/",
    "tests/protocol/test_api_oracle.py",
    "tests/test_tidy.py",
    "tests/tutorials/test_pictures.py",
)
"""These start no process, but have tests that take seconds."""
STARTERS = (
    (os, "fork"),
    (os, "forkpty"),
    (os, "posix_spawn"),
    (os, "system"),
    (subprocess.Popen, "_execute_child"),
    (multiprocessing.util, "spawnv_passfds"),
)
"""The functions that start a process. An audit hook would slow down all tests."""
ADVICE = (
    "this test tried to start a process ({command}), and went on after --quick had refused: "
    f"mark it with @pytest.mark.{MARKER}, or test the same without a process"
)


class ProcessRefused(pytest.skip.Exception):
    """Ends a test that starts a process. `except Exception` does not catch it."""


class QuickRun:
    """The plugin that refuses processes while a test runs; imports may start some."""

    def __init__(self, *, has_all_examples: bool = False) -> None:
        self._has_all_examples = has_all_examples
        self._passed: list[str] = []
        self._is_testing = False
        self._refused: str | None = None
        self._patches = pytest.MonkeyPatch()

    def pytest_configure(self, config: pytest.Config) -> None:
        effort.is_quick = not self._has_all_examples
        # A test that is left out has no chance to close what it has opened.
        config.addinivalue_line("filterwarnings", "ignore::ResourceWarning")
        # In memory if possible: a disk is slow to flush and to delete the files of all tests.
        self._patches.setenv("PYTEST_DEBUG_TEMPROOT", str(directories.process_directory()))
        for owner, name in STARTERS:
            self._patches.setattr(owner, name, self._guarded(getattr(owner, name)))

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.when == "call" and report.passed:
            self._passed.append(report.nodeid)

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        if self._has_all_examples and not hasattr(session.config, "workerinput"):
            session.config.cache.set(PASSED_KEY, self._passed)

    def pytest_unconfigure(self) -> None:
        self._patches.undo()
        warnings.simplefilter("ignore", ResourceWarning)  # pytest collects the garbage after this.

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self) -> Generator[None, object, object]:
        self._is_testing = True
        try:
            return (yield)
        finally:
            self._is_testing = False

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        if item.get_closest_marker(MARKER):
            raise ProcessRefused(REASON)

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        command, self._refused = self._refused, None
        is_left_out = call.excinfo is not None and _is_refusal(call.excinfo.value)
        if is_left_out:  # A plain skip: pytest would take its time to describe another error.
            call.excinfo = pytest.CallInfo.from_call(lambda: pytest.skip(REASON), call.when).excinfo
        report = yield
        if command is not None and not is_left_out:
            report.outcome, report.longrepr = "failed", ADVICE.format(command=command)
        return report

    @pytest.hookimpl(tryfirst=True)
    def pytest_report_teststatus(self, report: pytest.TestReport) -> tuple[str, str, str] | None:
        if report.skipped and REASON in str(report.longrepr):
            return LEFT_OUT, "-", LEFT_OUT.upper()
        return None

    def _guarded(self, start: Callable[..., Any]) -> Callable[..., Any]:
        def guarded(*arguments: Any, **options: Any) -> Any:
            if not self._is_testing:
                return start(*arguments, **options)
            self._refused = f"{start.__qualname__}{arguments[:2]}"
            raise ProcessRefused(REASON)

        return guarded


def shortened(items: list[pytest.Item]) -> list[pytest.Item]:
    """Return the tests of a quick run: no slow files, and each third variant of a test."""
    variant_counts, kept = Counter[str](), list[pytest.Item]()
    for item in items:
        test = item.nodeid.partition("[")[0]
        if variant_counts[test] % VARIANT_STRIDE == 0 and not test.startswith(SLOW):
            kept.append(item)
        variant_counts[test] += 1
    return kept


def passed_in_quick_run(config: pytest.Config) -> set[str]:
    """Return the ids of the tests that have passed in the last run with `--all-examples`."""
    return set(config.cache.get(PASSED_KEY, []))


def _is_refusal(error: BaseException | None) -> bool:
    """Whether this is a refusal, contains one, or was raised in the clean-up after one."""
    if isinstance(error, BaseExceptionGroup) and any(map(_is_refusal, error.exceptions)):
        return True
    return error is not None and (
        isinstance(error, ProcessRefused) or _is_refusal(error.__context__)
    )
