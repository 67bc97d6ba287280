"""Clients get responses again after a snapshot that fails."""

from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from minikafka.broker.log.recovery import Confirmed
from minikafka.testing.json_server import BadInput
from minikafka.testing.node import clock, snapshots

from ...broker.in_process import serving
from ...support.parts import parts_of


async def test_a_broker_handles_requests_again_when_its_records_are_not_replicated(monkeypatch):
    monkeypatch.setattr(clock, "WRITE_TIMEOUT_S", 0.0)
    log = SimpleNamespace(log_end_offset=1)
    partition = SimpleNamespace(is_leader=True, high_watermark=0, log=log)
    context = SimpleNamespace(
        replicas=SimpleNamespace(partitions={"orders-0": partition}), controller=AsyncMock()
    )
    server = SimpleNamespace(context=context, hold_requests=AsyncMock(), resume=Mock())
    node = SimpleNamespace(server=server, holds=0, has_restored_groups=False)
    with pytest.raises(BadInput, match="replicas"):
        async with snapshots.held(node, replicated=True):
            pass
    server.resume.assert_called_once()


async def test_a_checkpoint_keeps_the_offsets_of_a_restored_log_that_is_not_open_yet(tmp_path):
    name, offsets = ("orders", 0), Confirmed(7, 7, 3)
    async with serving(tmp_path / "node") as served:
        checkpointer = parts_of(served.node).checkpointer
        checkpointer.save_now({name: offsets})
        await checkpointer.checkpoint()
        assert checkpointer._checkpoints.find(name) == offsets
