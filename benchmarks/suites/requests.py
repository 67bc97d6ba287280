"""Requests on raw sockets, beside a minimal program that does only the unavoidable work.

No client library limits these requests. The minimal program shows what the machine allows in
Python: it receives a request, computes its checksum and writes it to a file, or answers it with
`sendfile`. The suite `acls` runs without TLS, and with an ACL that allows the client to write.
"""

import socket
import tempfile
from collections.abc import Generator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from typing import Final

from minikafka.broker.config.broker import STANDARD_AUTHORIZER
from minikafka.protocol.acls import Acl, AclOperation, ResourceType
from minikafka.protocol.api.fetch import FetchRequest, FetchResponse
from minikafka.sync import AdminClient

from .. import pipeline, wire
from ..cluster import Cluster
from ..jobs import minimal
from ..librdkafka import throughput
from ..process import Meter, Python, child
from ..suite import Case, Effort, Rounds, Suite
from ..targets import KAFKA, MINIKAFKA, Target

MINIMAL: Final = Target("minimal program", None)
WITH_ACLS: Final = replace(
    MINIKAFKA,
    name="with ACLs",
    options={
        **MINIKAFKA.options,
        "authorizer.class.name": STANDARD_AUTHORIZER,
        "allow.everyone.if.no.acl.found": "true",  # So that the client may create its ACL.
    },
)
LARGE_BATCH_RECORDS: Final = 1_000
SECONDS: Final = 0.5
MANY_PARTITIONS: Final = 1_000


@contextmanager
def _minimal(server: minimal.Server) -> Generator[tuple[socket.socket, Meter]]:
    with (
        tempfile.TemporaryDirectory(prefix="benchmarks-") as directory,
        child(Python(), minimal.serve, server, directory) as running,
        wire.open_socket(wire.Address(*running.receive())) as opened,
    ):
        yield opened, Meter([running.pid])


def _pump(
    record_bytes: int, records: int, burst: int, cluster: Cluster, effort: Effort
) -> tuple[Meter, int]:
    """Pipeline requests with one batch to a new topic; return the meter and their number."""
    batch, seconds = wire.make_batch(record_bytes, records), effort.seconds(SECONDS)
    if cluster.target is MINIMAL:
        frame = wire.encode(wire.produce_request("minimal", batch), wire.LAST_VERSION_BY_NAME)
        with _minimal(minimal.write) as (opened, meter), meter:
            return meter, pipeline.pump(opened, frame, burst, seconds)
    with cluster.topic() as topic, cluster.connect() as connection:
        if cluster.target.options == WITH_ACLS.options:
            with AdminClient(bootstrap_servers=cluster.bootstrap) as admin:
                acl = Acl("User:ANONYMOUS", AclOperation.ALL, ResourceType.TOPIC, topic)
                admin.create_acls([acl])
        request = wire.produce_request(topic, batch)
        with cluster.meter() as meter:
            sent = pipeline.pump(connection.socket, connection.frame(request), burst, seconds)
        (last,) = connection.produce(request).responses[0].partition_responses
    if last.base_offset != sent * records:
        raise wire.BrokerError(f"{last.base_offset} of {sent * records} records were accepted")
    return meter, sent


def _one_record(cluster: Cluster, effort: Effort) -> Rounds:
    while True:
        meter, sent = _pump(100, 1, 500, cluster, effort)
        yield {"requests/s": sent / meter.seconds, "broker CPU, µs per request": meter.cpu_us(sent)}


def _batches(records: int, burst: int, cluster: Cluster, effort: Effort) -> Rounds:
    while True:
        meter, sent = _pump(1024, records, burst, cluster, effort)
        yield throughput(meter, sent * records * 1024)


def _fetches(cluster: Cluster, effort: Effort) -> Rounds:
    while cluster.target is MINIMAL:
        with _minimal(minimal.sendfile) as (opened, meter), meter:
            size_bytes = pipeline.drain(opened, [wire.SIZE.pack(0)], effort.seconds(SECONDS))
        yield throughput(meter, size_bytes)
    batch, count = wire.make_batch(1024, LARGE_BATCH_RECORDS), effort.count(128)
    with cluster.topic() as topic, cluster.connect() as connection:
        cluster.fill(topic, batch, count)
        offsets = range(0, count * LARGE_BATCH_RECORDS, LARGE_BATCH_RECORDS)
        frames = [connection.frame(wire.fetch_request(topic, at, len(batch))) for at in offsets]
        while True:
            with cluster.meter() as meter:
                size_bytes = pipeline.drain(connection.socket, frames, effort.seconds(SECONDS))
            if size_bytes < len(batch):
                raise wire.BrokerError(f"the fetches of {topic} returned no batch")
            yield throughput(meter, size_bytes)


def _small_fetches(cluster: Cluster, effort: Effort) -> Rounds:
    """Fetch batches of one record, for which the broker's check of each batch costs the most."""
    batch, count = wire.make_batch(130), effort.count(5_000)
    with cluster.topic() as topic, cluster.connect() as connection:
        cluster.fill(topic, batch, count)
        frame = connection.frame(wire.fetch_request(topic, 0, count * len(batch)))
        while True:
            with cluster.meter() as meter:
                size_bytes = pipeline.drain(connection.socket, [frame], effort.seconds(SECONDS))
            yield throughput(meter, size_bytes)


def _many_partitions(cluster: Cluster, effort: Effort) -> Rounds:
    """Write a record to each partition in one request; poll the end of all in a fetch session."""
    partitions = range(effort.count(MANY_PARTITIONS))
    with cluster.topic(len(partitions)) as topic, cluster.connect() as connection:
        request = wire.produce_request(topic, wire.make_batch(100), partitions)
        frame, seconds = connection.frame(request), effort.seconds(SECONDS)
        while True:
            with cluster.meter() as writes:
                sent = pipeline.pump(connection.socket, frame, 1, seconds)
            end = connection.produce(request).responses[0].partition_responses[0].base_offset + 1
            poll = wire.fetch_request(topic, end, 1 << 20, partitions)
            poll.max_wait_ms, poll.session_epoch = 2, 0
            session_id = connection.ask(poll, FetchResponse).session_id
            poll = FetchRequest(max_wait_ms=2, min_bytes=1, session_id=session_id, topics=[])
            poll.session_epoch = 0
            with cluster.meter() as polls:
                while polls.elapsed_s() < seconds:
                    poll.session_epoch += 1
                    wire.check(connection.ask(poll, FetchResponse), "fetch in a session")
            yield {
                "write to all: broker CPU, µs per partition": writes.cpu_us(sent * len(partitions)),
                "idle fetch in a session: broker CPU, µs": polls.cpu_us(poll.session_epoch),
            }


REQUESTS: Final = Suite(
    "requests",
    [MINIKAFKA, KAFKA, MINIMAL],
    [
        Case("produce one record, pipelined", _one_record, is_goal=True),
        Case("produce batches of 16 KB, pipelined", partial(_batches, 15, 8), warm_up_s=1),
        Case("produce batches of 1 MB", partial(_batches, LARGE_BATCH_RECORDS, 1), warm_up_s=1),
        Case("fetch batches of 1 MB", _fetches),
        Case("fetch batches of 200 B", _small_fetches, without=[MINIMAL]),
        Case("1,000 partitions", _many_partitions, without=[MINIMAL]),
    ],
)
ACLS: Final = Suite(
    "acls", [WITH_ACLS, MINIKAFKA], [Case("produce one record, pipelined", _one_record)]
)
