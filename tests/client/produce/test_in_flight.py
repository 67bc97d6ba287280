"""The counts of acknowledged and failed records."""

from minikafka import ErrorCode, Producer
from minikafka.client.produce.in_flight import InFlight

from ...support.waiting import until
from ...transport.scripted_broker import PRODUCE
from ..cluster import produce_with


async def test_a_failure_is_found_behind_a_record_that_waits_for_a_leader(cluster, scripted):
    cluster.leaders = {0: -1, 1: 1}
    scripted.handlers[PRODUCE] = produce_with(ErrorCode.INVALID_RECORD)
    in_flight = InFlight()
    async with Producer(bootstrap_servers=scripted.bootstrap_servers) as producer:
        for partition in (0, 1):
            in_flight.add(await producer.send("t", b"", partition=partition))
        await until(lambda: in_flight.unanswered_count == 1)
        in_flight.count_out_of_order()
        cluster.leaders[0] = 1
        assert (in_flight.acknowledged_count, in_flight.failed_count) == (0, 1)
        await in_flight.settle(0)
    assert (in_flight.acknowledged_count, in_flight.failed_count) == (1, 1)
