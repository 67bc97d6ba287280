"""Turns off logging, as for all simulations."""

import pytest

from ..sim.quiet import quiet as quiet


def pytest_itemcollected(item: pytest.Item) -> None:
    """These tests simulate clusters."""
    item.add_marker("heavy")
