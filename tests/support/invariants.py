"""A plugin that fails each test during which a node breaks an invariant.

A test that breaks one on purpose calls `take_violations`.
"""

import re
from collections.abc import Generator, Iterator
from contextlib import suppress
from functools import wraps

import pytest

from minikafka.broker.runtime.invariants import LOG_PREFIX, violations
from minikafka.testing.broker import Broker


def take_violations() -> dict[str, str]:
    """Return the details of each broken invariant, and forget them."""
    taken = dict(violations)
    violations.clear()
    return taken


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown() -> Generator[None, object, object]:
    """Check after the fixtures have stopped their nodes."""
    try:
        return (yield)
    finally:
        if broken := take_violations():
            pytest.fail(f"broken invariants: {broken}", pytrace=False)


@pytest.fixture(autouse=True, scope="session")
def violations_in_logs() -> Iterator[None]:
    """Look for violations in the log of each `Broker`, when its process has exited."""
    wait = Broker.wait

    @wraps(wait)
    def wait_and_read(broker: Broker) -> int:
        has_run = broker._process is not None
        status = wait(broker)
        with suppress(OSError):
            if has_run and broker.log_file.is_file():
                violations.update(re.findall(rf"{LOG_PREFIX}(.*?) \((.*)\)", broker.log))
        return status

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Broker, "wait", wait_and_read)
        yield
