"""Keeps the logs of simulated nodes out of a test's output."""

import logging
from collections.abc import Iterator

import pytest


@pytest.fixture(autouse=True)
def quiet() -> Iterator[None]:
    """Turn off logging during a test."""
    logging.disable(logging.CRITICAL)
    yield
    logging.disable(logging.NOTSET)
