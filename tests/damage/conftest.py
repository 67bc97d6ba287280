"""The tier of this folder."""

import pytest


def pytest_itemcollected(item: pytest.Item) -> None:
    """These tests start many nodes."""
    item.add_marker("slow")
