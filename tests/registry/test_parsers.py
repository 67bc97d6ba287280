"""Slow work runs in child processes, and holds up no other request."""

import asyncio
import json

import pytest

from minikafka.registry import parsers

from ..support.registries import numbered

PATTERN = {"patternProperties": {"^(a+)+$": {"type": "string"}}}
ENDLESS = {
    "schemaType": "JSON",
    "schema": json.dumps(PATTERN | {"properties": {"a" * 60 + "b": {}}}),
}

pytestmark = pytest.mark.slow


@pytest.fixture
async def api(api):
    """A registry with real children, and a subject for which ENDLESS cannot be judged."""
    api.server.parsers = parsers.Parsers()
    api.server.store.put("slow", json.dumps(PATTERN), "JSON")
    yield api
    await api.server.parsers.close()


async def test_endless_comparisons_hold_up_no_look_up(api):
    api.server.store.put("a", numbered(1))
    line = "POST /subjects/slow/versions"
    slow = [asyncio.create_task(api(line, ENDLESS)) for _ in range(parsers.MAX_PROCESSES)]
    while not api.server.parsers._comparisons.locked():
        assert await api.register("a", f" {numbered(1)}") == 2
    assert await api.register("a", f"  {numbered(1)}") == 2
    assert all(each.cancel() for each in slow)
    await asyncio.wait(slow)


async def test_a_comparison_beyond_the_limit_refuses_only_its_schema(api, monkeypatch):
    monkeypatch.setattr(parsers, "MAX_CPU_S", 1.0)
    assert await api.code("POST /subjects/slow/versions", ENDLESS) == 42201
    monkeypatch.undo()
    assert await api.register("a", numbered(1)) == 2


async def test_a_killed_child_is_replaced_and_concurrent_versions_are_compared(api):
    await api.register("a", numbered(1))
    api.server.parsers._idle[0].kill()
    bodies = ({"schema": each} for each in ('"int"', '"string"'))
    codes = await asyncio.gather(*(api.code("POST /subjects/b/versions", each) for each in bodies))
    assert sorted(codes) == [200, 409]
