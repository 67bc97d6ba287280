"""The nodes of a cluster stop at the same time."""

from pathlib import Path

import pytest

from minikafka.broker.node import cluster_member
from minikafka.protocol.api.create_topics import CreateTopicsRequest, CreateTopicsRequestTopic

from ...support.waiting import DEADLINE_S
from ..clusters import Cluster


async def test_no_node_gives_up_handing_over_its_partitions(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(cluster_member, "LEAVE_TIMEOUT_S", DEADLINE_S / 2)
    monkeypatch.setattr(cluster_member, "LEAVE_WITHOUT_CONTROLLER_S", DEADLINE_S / 2)
    nodes = Cluster(tmp_path)
    await nodes.start(1, 2, 3)
    topic = CreateTopicsRequestTopic(name="orders", num_partitions=9, replication_factor=3)
    answer = await nodes.call(1, CreateTopicsRequest(topics=[topic]), 7)
    assert answer.topics[0].error_code == 0
    await nodes.stop()
    assert "still leads partitions" not in caplog.text
