"""The tier of this folder."""

import pytest


def pytest_itemcollected(item: pytest.Item) -> None:
    """These tests start real nodes."""
    item.add_marker("slow")
