"""Tests write records with old timestamps: retention must not delete them soon after the start."""

import asyncio
from pathlib import Path

import pytest

from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.replica.housekeeping import Housekeeping
from minikafka.testing.node import node as tested

from ...broker.in_process import SteppedLoop, run_stepped

INTERVAL_S = 600
STEP_S = 20


def test_the_first_check_of_retention_is_after_one_interval(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    checked_s: list[float] = []

    async def delete_old_segments(self: Housekeeping) -> None:
        checked_s.append(asyncio.get_running_loop().time())

    async def test(loop: SteppedLoop) -> None:
        options = {"data_dir": str(tmp_path), "log_retention_check_interval_ms": INTERVAL_S * 1000}
        free = {"listen": "127.0.0.1:0", "controller_listen": "127.0.0.1:0"}
        node = tested.TestedNode(BrokerConfig(**options, **free))
        began_s = loop.time()
        await node.start()
        while not checked_s and loop.time() < began_s + 2 * INTERVAL_S:
            loop.advance(STEP_S)
            has_run = asyncio.Event()
            loop.call_later(0, has_run.set)
            await has_run.wait()
        await node.stop()
        assert checked_s
        assert checked_s[0] >= began_s + INTERVAL_S

    monkeypatch.setattr(Housekeeping, "delete_old_segments", delete_old_segments)
    run_stepped(test)
