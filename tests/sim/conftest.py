"""Turns off logging, because thousands of simulated starts would fill the output."""

import pytest

from .quiet import quiet as quiet


def pytest_itemcollected(item: pytest.Item) -> None:
    """These tests simulate clusters."""
    item.add_marker("heavy")
