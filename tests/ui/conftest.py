"""Runs the server of the web UI in the event loop of a test."""

from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack
from typing import Any

import pytest

from minikafka.testing.broker import Broker
from minikafka.ui import groups, health, live, reading, records, topics

from ..support.waiting import DEADLINE_MS, DEADLINE_S
from .pages import Page, open_page


@pytest.fixture
async def open_ui() -> AsyncIterator[Callable[[str], Any]]:
    """Return `open_page` as a function whose servers stop after the test."""
    async with AsyncExitStack() as stack:
        yield lambda servers: stack.enter_async_context(open_page(servers))


@pytest.fixture
def patience(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let the server wait for busy nodes; users see a page without their values earlier."""
    for module in (health, reading, records):
        monkeypatch.setattr(module, "REQUEST_TIMEOUT_MS", DEADLINE_MS)
    for module, name in (
        *((each, "PART_TIMEOUT_S") for each in (groups, health, live, reading, topics)),
        *((each, "SHORT_TIMEOUT_S") for each in (health, reading)),
        (records, "MAX_READ_S"),
        (records, "SEARCH_S"),
    ):
        monkeypatch.setattr(module, name, DEADLINE_S)


@pytest.fixture
async def page(shared_broker: Broker, patience: None) -> AsyncIterator[Page]:
    """A page that shows the shared node."""
    async with open_page(shared_broker.bootstrap_servers) as page:
        yield page
