"""The tier of this folder."""

import pytest


def pytest_itemcollected(item: pytest.Item) -> None:
    """These tests flood a node."""
    item.add_marker("slow")
