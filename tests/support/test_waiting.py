"""The time limit of an async test."""

import asyncio

import pytest

from . import waiting


async def test_a_test_that_waits_forever_fails(monkeypatch):
    monkeypatch.setattr(waiting, "TEST_DEADLINE_S", 0.01)
    with pytest.raises(TimeoutError):
        await waiting.with_deadline(asyncio.Event().wait)()
