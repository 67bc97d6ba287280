"""How long a very large response makes another client wait, which writes a record every ms."""

import signal
import time
from contextlib import ExitStack
from typing import Final

from minikafka.protocol.api.fetch import FetchRequest, FetchResponse
from minikafka.protocol.api.find_coordinator import TRANSACTION
from minikafka.protocol.api.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from minikafka.protocol.api.list_transactions import (
    ListTransactionsRequest,
    ListTransactionsResponse,
)
from minikafka.protocol.batch import iterate_batches, read_header
from minikafka.tests.support.aged import aborted_transactions

from .. import wire
from ..cluster import Cluster
from ..suite import Case, Effort, Rounds, Suite
from ..targets import KAFKA, MINIKAFKA

CONNECTIONS: Final = 50
READ_COMMITTED: Final = 1


def _waits(cluster: Cluster, *requests: object) -> Rounds:
    """The responses are not decoded, because that would delay the thread of the other client."""
    with cluster.topic() as topic, cluster.connect() as large, cluster.connect() as other:
        frames = [large.frame(request) for request in requests]
        record = wire.produce_request(topic, wire.make_batch(100))
        other.produce(record)
        while True:
            with other.repeating(record, 0.001) as latencies_s:
                wire.wait_until(latencies_s.__len__, "the other client")
                with cluster.meter() as meter:
                    for frame in frames:
                        large.socket.sendall(frame)
                        wire.receive_frame(large.socket)
            yield {
                "longest wait of another client, ms": max(latencies_s) * 1000,
                "time to get everything, ms": meter.seconds * 1000,
                "broker CPU, ms": meter.cpu_s * 1000,
            }


def _transactional_ids(cluster: Cluster, effort: Effort) -> Rounds:
    count = effort.count(20_000)
    missing = [f"transactional-id-{number}" for number in range(count)]
    with ExitStack() as stack:
        connections = [stack.enter_context(cluster.connect()) for _ in range(CONNECTIONS)]
        connections[0].await_coordinator(TRANSACTION)
        version = connections[0].version_of(InitProducerIdRequest)

        def register() -> bool:
            """Register ids until one fails, as it does while the coordinator loads."""
            has_failed = False
            while missing and not has_failed:
                sent = [(each, missing.pop()) for each in connections[: len(missing)]]
                for connection, name in sent:
                    init = InitProducerIdRequest(transactional_id=name, transaction_timeout_ms=1000)
                    connection.socket.sendall(wire.encode(init, version))
                for connection, name in sent:
                    if connection.answer(InitProducerIdResponse, version).error_code:
                        missing.append(name)
                        has_failed = True
            return not missing

        wire.wait_until(register, "the transactional ids")
        response = connections[0].ask(ListTransactionsRequest(), ListTransactionsResponse)
    if (listed := len(response.transaction_states)) < count:
        raise wire.BrokerError(f"{listed} of {count} transactional ids are listed")
    yield from _waits(cluster, ListTransactionsRequest())


def _aborts(cluster: Cluster, effort: Effort) -> Rounds:
    """So many real transactions would take minutes: the broker recovers them from a written log."""
    count = effort.count(100_000)
    with cluster.topic() as topic:
        cluster.fill(topic, wire.make_batch(100))
        cluster.stop(1, signal.SIGKILL)
        (segment,) = cluster.nodes[1].directory.glob(f"data/**/{topic}-0/*.log")
        with segment.open("ab") as file:
            file.writelines(aborted_transactions(count, 1, int(time.time() * 1000)))
        cluster.start()
        with cluster.connect() as connection:
            fetches = _fetches(connection, topic, count)
        yield from _waits(cluster, *fetches)


def _fetches(connection: wire.Connection, topic: str, aborts: int) -> list[FetchRequest]:
    """Return the requests that read a partition: a broker may end a response early."""
    fetches: list[FetchRequest] = []
    aborted: set[int] = set()
    offset, end_offset = 0, 1 + 2 * aborts

    def has_reached_end() -> bool:
        nonlocal offset
        request = wire.fetch_request(topic, offset, 50 << 20)
        request.isolation_level = READ_COMMITTED
        (partition,) = connection.ask(request, FetchResponse).responses[0].partitions
        if partition.last_stable_offset == end_offset:
            fetches.append(request)
            aborted.update(each.first_offset for each in partition.aborted_transactions or ())
            *_, last = iterate_batches(partition.records)
            offset = read_header(last).next_offset
        return offset == end_offset

    wire.wait_until(has_reached_end, "the recovery of the aborts")
    if len(aborted) != aborts:
        raise wire.BrokerError(f"{len(aborted)} of {aborts} aborted transactions are listed")
    return fetches


WAITS: Final = Suite(
    "waits",
    [MINIKAFKA, KAFKA],
    [
        Case("list of 20,000 transactional ids", _transactional_ids, is_goal=True),
        Case("`read_committed` fetch of 18 MB, 100,000 aborts", _aborts, 8, is_goal=True),
    ],
)
