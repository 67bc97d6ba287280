"""What a broker reports of a log whose last leader epoch is newer than the partition's."""

from types import SimpleNamespace

import pytest

from minikafka.broker.node.leaderless import _end_with_future_epoch
from minikafka.broker.replica.epochs import LeaderEpochs


@pytest.mark.parametrize(
    ("high_watermark", "reported"),
    [
        pytest.param(0, (-1, -1), id="shorter than an empty log"),
        pytest.param(8, (1, 7), id="shorter than each replica that was in sync"),
        pytest.param(9, (65, 10), id="the cluster has lost metadata"),
    ],
)
def test_a_future_epoch_counts_only_if_a_checkpoint_confirms_it(high_watermark, reported):
    replica = SimpleNamespace(
        leader_epoch=2,
        epochs=LeaderEpochs([(1, 0), (65, 8)]),
        log=SimpleNamespace(log_end_offset=10),
        elections=SimpleNamespace(loaded_high_watermark=high_watermark),
    )
    assert _end_with_future_epoch(replica, 65) == reported
