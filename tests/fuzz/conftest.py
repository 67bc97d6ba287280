"""The tier of this folder."""

import pytest


def pytest_itemcollected(item: pytest.Item) -> None:
    """These tests try thousands of inputs."""
    item.add_marker("heavy")
