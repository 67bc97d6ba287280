"""A simulated cluster behind the server of the scenes."""

from collections.abc import Iterator

import pytest

from .visitor import Visitor


@pytest.fixture
def visitor() -> Iterator[Visitor]:
    visitor = Visitor()
    yield visitor
    visitor.server.simulation.loop.end()
