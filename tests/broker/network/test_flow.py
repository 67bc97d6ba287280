"""When a connection has to let the others run."""

from unittest.mock import Mock

from minikafka.broker.network.flow import MAX_RUN, Flow
from minikafka.broker.network.timeouts import Timeouts


def test_a_request_that_lets_later_ones_run_counts_as_one_pipelined_request() -> None:
    scheduler = Mock(is_holding=False)
    scheduler.context.replicas.is_full = False
    receiver = Mock(is_stalled=False, has_held_frames=False, held_bytes=0)
    flow = Flow(scheduler, Mock(), receiver, Timeouts(0.0), on_memory=Mock())
    flow.open(Mock(is_closing=lambda: False), Mock(size_bytes=0, memory_bytes=0), Mock())
    for _ in range(MAX_RUN):
        assert not flow.is_paused
        exchange = Mock()
        exchange.route.api.scheduling.is_pipelined = False
        flow.begin(exchange)
        flow.unblock(exchange)
    assert flow.is_paused
    scheduler.add_turn.assert_called_once()
