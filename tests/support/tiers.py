"""Which tests a run has, and which process runs them. CONTRIBUTING.md explains the markers.

Two heavy tests at a time would delay each other until nodes miss their heartbeats. So one process
of pytest-xdist begins with all of them, and the others take the remaining files.
"""

import re
import sys
from collections.abc import Generator
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

import pytest

SLOW_FIXTURES = {"broker", "shared_broker", "shared_ui", "kafka_session_broker"}
"""These start a node in a process of its own."""

SLOW_FILE = re.compile(r"^pytestmark = \[?\s*pytest\.mark\.(slow|heavy)\b", re.MULTILINE)


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Keep the quick tier from importing a file of slow tests, which may need the extra `dev`."""
    if config.getoption("markexpr") != "not slow" or collection_path.suffix != ".py":
        return None
    return True if SLOW_FILE.search(collection_path.read_text("utf-8")) else None


@pytest.hookimpl(wrapper=True)
def pytest_pycollect_makeitem() -> Generator[None, Any, Any]:
    """Apply `long_except` to the variants of a test, and refuse a pattern that matches none."""
    tests = yield
    if isinstance(tests, list) and tests and (marker := tests[0].get_closest_marker("long_except")):
        long_tests = set(tests)
        for pattern in marker.args:
            matches = {each for each in tests if fnmatchcase(each.callspec.id, pattern)}
            if not matches and not tests[0].config.getoption("long"):
                raise ValueError(f"{tests[0].originalname} has no variant {pattern!r}")
            long_tests -= matches
        for each in long_tests:
            each.add_marker("long")
    return tests


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(
    config: pytest.Config, items: list[pytest.Function]
) -> Generator[None]:
    """Add the markers that follow from others, before `-m` and pytest-xdist read them."""
    for item in items:
        is_heavy = item.get_closest_marker("heavy")
        if is_heavy or SLOW_FIXTURES.intersection(item.fixturenames):
            item.add_marker("slow")
        # The tests of a file share their node, so they usually stay in one process.
        if hasattr(config, "workerinput") and not item.get_closest_marker("independent"):
            item.add_marker(pytest.mark.xdist_group("heavy" if is_heavy else str(item.path)))
    if not config.getoption("long"):
        long_tests = {item for item in items if item.get_closest_marker("long")}
        config.hook.pytest_deselected(items=list(long_tests))
        items[:] = [item for item in items if item not in long_tests]
    yield
    items.sort(key=lambda item: not item.get_closest_marker("heavy"))


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Skip the tests of POSIX on Windows."""
    if sys.platform == "win32" and item.get_closest_marker("posix"):
        pytest.skip("it needs POSIX")
