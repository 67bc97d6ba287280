"""Which jobs count as finished in a partition that has the offsets from 10 to below 20."""

from unittest import mock

import pytest

from minikafka import OffsetAndMetadata, TopicPartition
from minikafka.client.network.requests import LATEST
from minikafka.tasks.progress import progress_of

P0 = TopicPartition("t", 0)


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
        pytest.param(12, 12, 0, id="committed"),
        pytest.param(20, 20, 0, id="all committed"),
        pytest.param(21, 10, 0, id="the log has lost records"),
    ],
)
async def test_the_progress_for_a_start_and_a_lag_or_for_a_commit(stored, start, finished_count):
    admin = mock.AsyncMock()
    admin.describe_topics.return_value = [mock.Mock(partitions=[0])]
    admin.list_offsets.side_effect = lambda asked: {
        P0: mock.Mock(offset=20 if asked[P0] == LATEST else 10)
    }
    admin.list_share_group_offsets.return_value = {P0: stored}
    admin.list_group_offsets.return_value = {P0: OffsetAndMetadata(stored, "")}
    found = await progress_of(admin, "g", "t", is_share=isinstance(stored, tuple))
    assert found == {P0: (10, start, 20, finished_count)}
