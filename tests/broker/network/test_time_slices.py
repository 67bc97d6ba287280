"""A busy client does not stall the others. The clock moves only when the node handles a batch."""

import asyncio
import selectors
from collections import Counter
from dataclasses import replace

import pytest
import pytest_asyncio

from minikafka.broker.handlers.produce import ProduceWait
from minikafka.broker.log.log import Log
from minikafka.broker.network import server
from minikafka.broker.replica import appending
from minikafka.broker.runtime.time_slice import MAX_AT_ONCE_S, PARTITION_COST_BYTES, TIME_SLICE_S
from minikafka.broker.transaction.participation import Participation
from minikafka.protocol.api.api_versions import ApiVersionsRequest
from minikafka.protocol.api.fetch import FetchRequest, ReplicaState
from minikafka.protocol.api.produce import ProduceRequest, ProduceRequestPartition
from minikafka.protocol.api.share_fetch import ShareFetchRequestClaim
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.markers import Marker
from minikafka.testing.node.request_faults import DisconnectFault, FaultHooks

from ...support.parts import parts_of
from ...support.waiting import DEADLINE_S, until
from ..handlers.other_brokers import OTHER, change, register
from ..in_process import (
    LONG_WAIT_MS,
    SetClock,
    batch_of,
    fetch_request,
    produce_request,
    records_of,
    serving,
)
from ..share.member import FEW, Queue

pytestmark = pytest.mark.posix  # The default event loop of Windows reads sockets in the background.

VERSION = 12
PARTITIONS = 6
ALL = range(PARTITIONS)
SLOW_S = TIME_SLICE_S * 1.1
HALF_S = TIME_SLICE_S * 0.6
"""Two batches of this duration use up a slice."""


@pytest.fixture(scope="module")
def endless_time_slices():
    """Keep the real time slices, unlike all other files."""


class Work:
    """Gives appends and reads a duration, and notes in which iteration of the loop they happen."""

    def __init__(self):
        self.clock = SetClock()
        self.append_s = self.read_s = 0.0
        self.batches = []
        self.on_batch = lambda: None
        self._iteration = 0
        self._tick()

    def _tick(self):
        self._iteration += 1
        self.ticking = asyncio.get_running_loop().call_soon(self._tick)

    def note(self, topic, duration_s):
        if duration_s:
            self.clock.elapsed_s += 0 if topic == "quiet" else duration_s
            self.batches.append((self._iteration, topic))
            self.on_batch()

    def after(self, count, action):
        """Call `action` in the iteration that follows so many batches."""
        loop = asyncio.get_running_loop()
        self.on_batch = lambda: len(self.batches) == count and loop.call_soon(action)

    @property
    def runs(self):
        """The number of batches in each iteration that has any."""
        return list(Counter(iteration for iteration, _ in self.batches).values())

    @property
    def topics(self):
        return [topic for _, topic in self.batches]


@pytest_asyncio.fixture
async def work(monkeypatch):
    work, append, read = Work(), appending.append, Log.read

    def timed_append(partition, *arguments):
        work.note(partition.topic, work.append_s)
        return append(partition, *arguments)

    def timed_read(log, *arguments, **options):
        if records := read(log, *arguments, **options):
            work.note("", work.read_s)
        return records

    monkeypatch.setattr(appending, "append", timed_append)
    monkeypatch.setattr(Log, "read", timed_read)
    yield work
    work.ticking.cancel()


@pytest_asyncio.fixture
async def node(tmp_path, work):
    async with serving(tmp_path / "node", clock=work.clock, flush="os", **FEW) as node:
        await node.create("bulk", PARTITIONS)
        await node.create("quiet")
        yield node


async def connect(node, count):
    """Return clients, each with the node's side of its connection as `served`."""
    clients = [await node.connect() for _ in range(count)]
    for client in clients:
        await client.call(ApiVersionsRequest(), 0)
        connections = parts_of(node.node).server._connections
        (client.served,) = [each for each in connections if each.name == client.name]
    return clients


def send(client, *requests):
    """Return when the node can read the requests, without letting it run."""
    client.send_bytes(b"".join(client.frame(request, VERSION) for request in requests))
    with selectors.DefaultSelector() as selector:
        selector.register(client.served.descriptor, selectors.EVENT_READ)
        assert selector.select(DEADLINE_S)


def single(topic="bulk", index=0):
    return produce_request(topic, batch_of(), index=index)


def wide(topic="bulk", acks=-1, size_bytes=1, **options):
    """Return a request with one record for each partition, which begins with its index."""
    request = produce_request(topic, None, acks=acks)
    request.topic_data[0].partition_data = [
        ProduceRequestPartition(index=i, records=batch_of(b"%d" % i * size_bytes, **options))
        for i in ALL
    ]
    return request


def transactional():
    return replace(wide(transactional=True, producer=(7, 0, 0)), transactional_id="shop")


async def offsets(client, responses=1):
    answers = [await client.receive(ProduceRequest, VERSION) for _ in range(responses)]
    return [each.base_offset for a in answers for each in a.responses[0].partition_responses]


def wide_fetch(offsets=(0,) * PARTITIONS, leader_epoch=-1, **fields):
    request = fetch_request("bulk", 0, max_wait_ms=LONG_WAIT_MS, leader_epoch=leader_epoch)
    (asked,) = request.topics[0].partitions
    request.topics[0].partitions = [
        replace(asked, partition=index, fetch_offset=offset) for index, offset in enumerate(offsets)
    ]
    return replace(request, **{"max_bytes": 50 << 20} | fields)


def with_records(response):
    partitions = [each for topic in response.responses for each in topic.partitions]
    assert not response.error_code
    assert {each.error_code for each in partitions} == {0}
    return [each.partition_index for each in partitions if records_of(each)]


@pytest.mark.parametrize(
    ("append_s", "runs"), [(TIME_SLICE_S / 7, [6]), (HALF_S, [2, 2, 2]), (SLOW_S, [1] * 6)]
)
async def test_pipelined_requests_run_for_one_time_slice(node, work, append_s, runs):
    (client,) = await connect(node, 1)
    work.append_s = append_s
    send(client, *[single()] * 6)
    assert await offsets(client, 6) == [*range(6)]
    assert work.runs == runs


async def test_reads_of_a_socket_in_the_same_iteration_share_a_time_slice(node, work):
    """uvloop and TLS deliver several reads in a row."""
    (client,) = await connect(node, 1)
    connection = client.served
    work.append_s, frame = HALF_S, client.frame(single(), VERSION)
    for _ in range(3):
        connection.get_buffer(-1)[: len(frame)] = frame
        connection.buffer_updated(len(frame))
    assert work.runs == [2]
    assert await offsets(client, 3) == [0, 1, 2]


async def write_together(clients, work, append_s):
    work.append_s, work.batches = append_s, []
    for client in clients:
        send(client, single())
    for client in clients:
        await offsets(client)
    return work.runs


async def test_a_connection_is_busy_until_it_finishes_a_turn_in_time(node, work):
    clients = await connect(node, 3)
    assert await write_together(clients, work, SLOW_S) == [3]
    assert await write_together(clients, work, SLOW_S) == [1, 1, 1]
    assert await write_together(clients, work, HALF_S) == [1, 1, 1]
    await write_together(clients, work, HALF_S / 2)
    for _ in range(4):
        assert await write_together(clients, work, HALF_S) == [3]


async def test_a_quiet_client_does_not_wait_for_each_busy_one(node, work):
    quiet, *busy = await connect(node, 11)
    await write_together(busy, work, SLOW_S)
    work.after(1, lambda: send(quiet, single("quiet")))
    await write_together(busy, work, SLOW_S)
    assert work.topics.index("quiet") <= 3


async def test_many_connections_share_the_time_of_an_iteration(node, work):
    fitting = int(MAX_AT_ONCE_S / HALF_S) + 1
    clients = await connect(node, 2 * fitting + 4)
    runs = await write_together(clients, work, HALF_S)
    # Those that had to wait get as much time as the others had.
    assert runs == [fitting, fitting, 1, 1, 1, 1]
    assert await write_together(clients[:3], work, HALF_S) == [3]


async def test_no_connection_is_closed_for_the_memory_that_waiting_takes(node, work, monkeypatch):
    clients = await connect(node, 8)
    monkeypatch.setattr(server, "MAX_MEMORY_BYTES", 20 * len(clients[0].frame(single(), VERSION)))
    work.append_s = SLOW_S
    for client in clients:
        send(client, *[single()] * 5)
    assert sorted([each for client in clients for each in await offsets(client, 5)]) == [*range(40)]
    send(clients[0], wide(size_bytes=2000))
    assert await offsets(clients[0]) == [40, 0, 0, 0, 0, 0]


async def test_without_memory_the_next_read_waits_for_the_turn(node, work, monkeypatch):
    (client,) = await connect(node, 1)
    monkeypatch.setattr(parts_of(node.node).server.scheduler, "has_room", lambda _: False)
    work.append_s, frames = SLOW_S, 2 * client.frame(single(), VERSION)
    client.served.get_buffer(-1)[: len(frames)] = frames
    client.served.buffer_updated(len(frames))
    assert (work.runs, client.served.flow.is_paused) == ([2], True)
    send(client, single())
    assert await offsets(client, 3) == [0, 1, 2]


@pytest.mark.parametrize("is_transactional", [False, True])
async def test_a_produce_request_pauses_between_partitions(
    node, work, monkeypatch, is_transactional
):
    def admit(self, transactional_id, producer, partitions, is_adding, done):
        asyncio.get_running_loop().call_soon(done, dict.fromkeys(partitions, ErrorCode.NONE))

    monkeypatch.setattr(Participation, "ensure", admit)
    request = wide(transactional=is_transactional, producer=(7, 0, 0))
    request.transactional_id = "shop" if is_transactional else None
    (client,) = await connect(node, 1)
    work.append_s = HALF_S
    shared = parts_of(node.node).server.buffers.shared
    work.after(1, lambda: shared.__setitem__(slice(None), bytes(len(shared))))  # As any read may.
    send(client, request, single(index=PARTITIONS - 1))
    assert await offsets(client, 2) == [0] * PARTITIONS + [1]
    assert work.runs[:2] == [2, 2]
    for index in ALL:
        assert (await node.records("bulk", 0, index))[0].value == b"%d" % index


async def paused_produce(node, work):
    (client,) = await connect(node, 1)
    work.append_s = SLOW_S
    paused = asyncio.Event()
    work.on_batch = paused.set
    send(client, wide(acks=0))
    await paused.wait()
    assert len(work.batches) < PARTITIONS
    return client


async def test_the_batches_of_each_turn_are_written_in_that_turn(node, work):
    await paused_produce(node, work)
    assert sum(node.partition("bulk", index).high_watermark for index in ALL) == len(work.batches)


async def test_a_paused_produce_request_outlasts_its_connection(node, work):
    (await paused_produce(node, work)).served.abort()
    await until(lambda: node.partition("bulk", PARTITIONS - 1).high_watermark == 1)
    assert work.runs == [1] * PARTITIONS


async def test_a_server_that_stops_finishes_a_paused_request(node, work):
    await paused_produce(node, work)
    await parts_of(node.node).server.hold_requests()
    assert [node.partition("bulk", index).high_watermark for index in ALL] == [1] * PARTITIONS


async def test_a_server_that_aborts_drops_a_paused_request(node, work):
    await paused_produce(node, work)
    appended = len(work.batches)
    parts_of(node.node).server.abort()
    await node.stop()
    assert len(work.batches) == appended


async def test_an_exception_in_a_later_turn_closes_the_connection(node, work):
    errors = []
    asyncio.get_running_loop().set_exception_handler(lambda _, c: errors.append(c["exception"]))
    client = await paused_produce(node, work)
    work.on_batch = lambda: 1 / 0
    assert await client.closed_by_peer() == b""
    assert [*map(type, errors)] == [ZeroDivisionError]


async def error_codes(client):
    topics = (await client.receive(ProduceRequest, VERSION)).responses
    return [each.error_code for topic in topics for each in topic.partition_responses]


async def test_a_server_that_stops_pauses_no_further_request(node, work, monkeypatch):
    """A coordinator may answer after the server has waited for its handlers."""
    answers = []
    monkeypatch.setattr(Participation, "ensure", lambda *arguments: answers.append(arguments[-1]))
    (client,) = await connect(node, 1)
    work.append_s = SLOW_S
    send(client, transactional())
    await until(lambda: answers)
    await parts_of(node.node).server.stop_reading()
    answers[0]({("bulk", index): ErrorCode.NONE for index in ALL})
    assert work.runs == [PARTITIONS]


async def test_a_topic_id_that_was_unknown_to_the_acls_gets_no_batch(node, work):
    topic_id, request = node.partition("quiet").topic_id, wide()
    request.topic_data[0].topic_id = node.partition("bulk").topic_id
    request.topic_data += produce_request("", batch_of(), topic_id=topic_id).topic_data
    names = parts_of(node.node).controller.image.topic_names
    del names[topic_id]
    work.append_s = SLOW_S
    work.after(1, lambda: names.update({topic_id: "quiet"}))
    (answer,) = (await node.call(request, 13)).responses[1].partition_responses
    assert answer.error_code == ErrorCode.UNKNOWN_TOPIC_ID


async def test_a_topic_that_is_deleted_during_a_pause_gets_no_further_batch(node, work):
    (client,) = await connect(node, 1)
    topics = parts_of(node.node).controller.image.topics
    topic, work.append_s = topics["bulk"], SLOW_S
    work.after(1, lambda: topics.pop("bulk"))  # Its partitions are closed later.
    send(client, wide())
    assert await error_codes(client) == [0] + [ErrorCode.UNKNOWN_TOPIC_OR_PARTITION] * 5
    topics["bulk"] = topic


async def admitted_client(node, work, indexes):
    for index in indexes:
        node.partition("bulk", index).producers.admit((7, 0), None)
    work.append_s = SLOW_S
    return (await connect(node, 1))[0]


async def test_a_partition_that_gets_its_leader_does_not_fail_a_transaction(node, work):
    client, last = await admitted_client(node, work, ALL[:-1]), node.partition("bulk", ALL[-1])
    last.suspend(True)
    work.after(1, lambda: last.suspend(False))
    send(client, transactional())
    assert await error_codes(client) == [0] * 5 + [ErrorCode.NOT_LEADER_OR_FOLLOWER]


async def test_a_transaction_that_ends_during_a_pause_is_not_opened_again(node, work):
    client, last = await admitted_client(node, work, ALL), node.partition("bulk", ALL[-1])
    work.after(1, lambda: appending.append_marker(last, (7, 0), Marker(False, 0), 0))
    send(client, transactional())
    assert await error_codes(client) == [0] * 5 + [ErrorCode.INVALID_TXN_STATE]
    assert not last.producers.unstable


async def test_the_batches_of_earlier_turns_are_not_acknowledged_without_a_lease(node, work):
    (client,) = await connect(node, 1)
    work.append_s = SLOW_S
    work.after(1, lambda: parts_of(node.node).replicas.lease.renew(0))
    send(client, wide())
    assert await error_codes(client) == [ErrorCode.NOT_LEADER_OR_FOLLOWER] * PARTITIONS


async def test_the_next_request_does_not_wait_for_the_response_to_a_paused_one(
    node, work, monkeypatch
):
    monkeypatch.setattr(ProduceWait, "is_ready", lambda _: False)
    (client,) = await connect(node, 1)
    work.append_s = SLOW_S
    send(client, replace(wide(), timeout_ms=LONG_WAIT_MS), single("quiet"))
    await until(lambda: "quiet" in work.topics)
    assert work.topics.index("quiet") == PARTITIONS


async def test_no_request_runs_after_one_whose_response_a_fault_drops(node, work, monkeypatch):
    monkeypatch.setattr(ProduceWait, "is_ready", lambda _: False)
    fault = DisconnectFault(api="Produce", when="after", count=1)
    FaultHooks.of(parts_of(node.node).server).add(fault)
    (client,) = await connect(node, 1)
    work.append_s = SLOW_S
    send(client, replace(wide(), timeout_ms=100), single("quiet"))
    assert await client.closed_by_peer() == b""
    assert work.topics == ["bulk"] * PARTITIONS


async def test_a_paused_fetch_notices_the_end_of_the_lease_before_its_timer(node, work):
    await node.call(wide(), VERSION)
    work.read_s = SLOW_S
    work.after(1, lambda: setattr(parts_of(node.node).replicas.lease, "end_s", 0))
    answers = (await node.call(wide_fetch(), VERSION)).responses[0].partitions
    assert [each.error_code for each in answers] == [0] + [ErrorCode.NOT_LEADER_OR_FOLLOWER] * 5


@pytest.mark.parametrize("session_epoch", [-1, 0])
async def test_a_fetch_reads_in_turns_and_misses_no_change(node, work, session_epoch):
    producer, consumer = await connect(node, 2)
    await node.call(wide(), VERSION)
    work.read_s = SLOW_S
    work.after(1, lambda: send(producer, single()))
    first = await consumer.call(
        wide_fetch([1, 0, 0, 0, 0, 0], session_epoch=session_epoch), VERSION
    )
    assert with_records(first) == [1, 2, 3, 4, 5]
    assert work.runs == [1] * 5
    request = wide_fetch([1] * PARTITIONS)
    if first.session_id:
        request.session_id, request.session_epoch = first.session_id, 1
        del request.topics[0].partitions[0]
    assert with_records(await consumer.call(request, VERSION)) == [0]


async def test_each_turn_makes_progress_even_if_it_begins_late(node, monkeypatch):
    monkeypatch.setattr("minikafka.broker.runtime.time_slice.TimeSlice.is_over", True)
    await node.call(wide(), VERSION)
    assert with_records(await node.call(wide_fetch(), VERSION)) == [*ALL]


async def test_a_fetch_pauses_only_when_it_has_min_bytes(node, work):
    await node.call(wide(), VERSION)
    work.read_s = SLOW_S
    response = await node.call(wide_fetch(min_bytes=4 * len(batch_of(b"0"))), VERSION)
    assert with_records(response) == [*ALL]
    assert work.runs == [4, 1, 1]


async def test_the_next_request_of_its_session_finishes_a_paused_fetch(node, work):
    first, second = await connect(node, 2)
    await node.call(wide(), VERSION)
    session_id = (await first.call(wide_fetch(session_epoch=0), VERSION)).session_id
    work.read_s = SLOW_S
    work.after(1, lambda: send(second, wide_fetch(session_id=session_id, session_epoch=2)))
    send(first, wide_fetch(session_id=session_id, session_epoch=1))
    for client in first, second:
        assert with_records(await client.receive(FetchRequest, VERSION)) == [*ALL]
    assert with_records(await first.call(wide_fetch(), VERSION)) == [*ALL]


async def test_many_waiting_consumers_are_woken_in_several_iterations(node, work):
    consumers = await connect(node, 5)
    for number, consumer in enumerate(consumers):
        request = wide_fetch([0])
        request.topics[0].partitions[0].partition_max_bytes -= number  # Equal reads are shared.
        send(consumer, request)
    await until(lambda: len(parts_of(node.node).replicas._purgatory) == len(consumers))
    work.read_s = MAX_AT_ONCE_S * 0.6
    await node.call(single(), VERSION)
    for consumer in consumers:
        assert with_records(await consumer.receive(FetchRequest, VERSION)) == [0]
    assert work.runs == [2, 2, 1]


LARGE_BYTES = PARTITION_COST_BYTES * PARTITIONS // 2
ENDS = [(SLOW_S, LARGE_BYTES, 2), (SLOW_S, 1, PARTITIONS), (0, LARGE_BYTES, PARTITIONS)]
"""The duration of a read, the size of a record, and the number of partitions in the response."""


@pytest.mark.parametrize(("read_s", "size_bytes", "count"), ENDS)
async def test_a_large_response_to_a_follower_ends_in_time(node, work, read_s, size_bytes, count):
    await node.call(wide(size_bytes=size_bytes), VERSION)
    register(node)
    for index in ALL:
        change(
            node,
            "bulk",
            index,
            replicas=[*node.partition("bulk", index).replicas, OTHER],
            leader_epoch=1,
        )
    await until(lambda: all(OTHER in node.partition("bulk", index).replicas for index in ALL))
    work.read_s = read_s
    follower = ReplicaState(replica_id=OTHER, replica_epoch=1000 + OTHER)
    request = wide_fetch(leader_epoch=node.partition("bulk").leader_epoch, replica_state=follower)
    request.topics[0].topic_id = node.partition("bulk").topic_id
    response = await node.call(request, 15)
    assert with_records(response) == [*range(count)]
    assert len(response.responses[0].partitions) == count


@pytest.mark.parametrize(
    ("read_s", "size_bytes", "count", "min_bytes"),
    [*((*each, 1) for each in ENDS), (SLOW_S, LARGE_BYTES, 3, 3 * LARGE_BYTES)],
)
async def test_a_large_share_fetch_ends_in_time(node, work, read_s, size_bytes, count, min_bytes):
    member = await (await Queue.create(node, PARTITIONS)).member("a")
    await member.fetch()
    await node.call(wide("jobs", size_bytes=size_bytes), VERSION)
    work.read_s = read_s
    for start in range(0, PARTITIONS, count):
        response = await member.client.call(member.fetch_request(min_bytes=min_bytes))
        assert with_records(response) == [*range(start, start + count)]


async def test_a_share_fetch_gets_all_records_that_it_claims(node, work):
    member = await (await Queue.create(node, PARTITIONS)).member("a")
    await member.fetch()
    await node.call(wide("jobs", size_bytes=LARGE_BYTES), VERSION)
    work.read_s = SLOW_S
    claims = [
        ShareFetchRequestClaim(topic_id=member.topic_id, partition_index=index, offsets=[0])
        for index in ALL
    ]
    assert with_records(await member.client.call(member.fetch_request(claims=claims))) == [*ALL]
