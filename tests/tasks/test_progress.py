"""Which jobs count as finished in a partition that has the offsets from 10 to below 20."""

from unittest import mock

import pytest

from minikafka import OffsetAndMetadata, TopicPartition
from minikafka.client.network.requests import LATEST
from minikafka.tasks.progress import progress_of
from minikafka.worker.partitions.finished import Finished, Span, encode_finished

P0 = TopicPartition("t", 0)
EPOCH_ENDS = {1: 15, 3: -1}
"""The present epoch is 2. It needs no request, and nor does a commit without an epoch."""


def commit(offset: int, epoch: int = -1, finished: int = 0) -> OffsetAndMetadata:
    listed = Finished(b"i" * 16, 0, (Span(epoch, offset, offset + finished),), (offset,))
    return OffsetAndMetadata(offset, encode_finished(listed, offset, "g", 0), epoch)


@pytest.fixture(autouse=True)
def leader(monkeypatch):
    async def epoch_end_offsets(network, epochs, timeout_ms):
        return {name: EPOCH_ENDS[epoch] for name, epoch in epochs.items()}

    monkeypatch.setattr("minikafka.tasks.progress.epoch_end_offsets", epoch_end_offsets)


@pytest.mark.parametrize(
    ("stored", "start", "finished_count"),
    [
        pytest.param((None, None), 10, 0, id="new group"),
        pytest.param((12, 5), 12, 3, id="some above the start"),
        pytest.param((10, 7), 10, 3, id="the first one runs"),
        pytest.param((12, None), 12, 0, id="unknown lag"),
        pytest.param((10, 0), 20, 0, id="the start trails"),
        pytest.param((9, 0), 10, 0, id="deleted"),
        pytest.param((12, 9), 12, 0, id="a job has arrived"),
        pytest.param((21, 1), 20, 0, id="and has finished"),
        pytest.param(commit(12), 12, 0, id="committed"),
        pytest.param(commit(20), 20, 0, id="all committed"),
        pytest.param(commit(21), 10, 0, id="the log has lost records"),
        pytest.param(commit(18, epoch=2), 18, 0, id="the present epoch"),
        pytest.param(commit(15, epoch=1), 15, 0, id="the end of an earlier epoch"),
        pytest.param(commit(14, epoch=1, finished=1), 14, 1, id="within an earlier epoch"),
        pytest.param(commit(16, epoch=1, finished=1), 15, 0, id="new jobs at lost offsets"),
        pytest.param(commit(21, epoch=1), 15, 0, id="fewer new jobs than lost ones"),
        pytest.param(commit(12, epoch=3), 10, 0, id="an unknown epoch"),
    ],
)
async def test_the_progress_for_a_start_and_a_lag_or_for_a_commit(stored, start, finished_count):
    admin = mock.AsyncMock(_require_running=mock.Mock())
    admin.describe_topics.return_value = [mock.Mock(partitions=[0])]
    admin.list_offsets.side_effect = lambda asked: {
        P0: mock.Mock(offset=20 if asked[P0] == LATEST else 10, leader_epoch=2)
    }
    admin.list_share_group_offsets.return_value = {P0: stored}
    admin.list_group_offsets.return_value = {P0: stored}
    found = await progress_of(admin, "g", "t", is_share=not isinstance(stored, OffsetAndMetadata))
    assert found == {P0: (10, start, 20, finished_count)}
