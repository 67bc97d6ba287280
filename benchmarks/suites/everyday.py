"""Ordinary programs with default options: the blocking client beside other blocking clients."""

from typing import Final

from ..cluster import Cluster
from ..jobs import everyday
from ..jobs.everyday import Job, Program
from ..librdkafka import SMALL_BATCH_BYTES, CheckedProducer
from ..process import DEADLINE_S, call, child, paused
from ..suite import Case, Effort, Rounds, Suite
from ..targets import CLIENTS

PARTITIONS: Final = 3
BUFFER_BYTES: Final = 32 << 20
TARGETS: Final = [each for each in CLIENTS if each.library in everyday.LIBRARIES]


def _case(name: str, program: Program, records: int, *, is_batched: bool = True) -> Case:
    def measure(cluster: Cluster, effort: Effort) -> Rounds:
        target, count = cluster.target, effort.count(records)
        with cluster.topic(PARTITIONS) as source, cluster.topic(PARTITIONS) as sink:
            if program in (everyday.read, everyday.read_typed, everyday.transform):
                _fill(cluster, source, count, is_batched)
            job = Job(target.library, cluster.bootstrap, source, sink, count)
            while True:
                yield call(target.python, everyday.run, program, job)

    return Case(name, measure, warm_up_s=None)


def _fill(cluster: Cluster, topic: str, records: int, is_batched: bool) -> None:
    limit = {"batch.size": SMALL_BATCH_BYTES} if is_batched else {"batch.num.messages": 1}
    with CheckedProducer(cluster, limit | {"linger.ms": 1_000}) as producer:
        producer.client.list_topics(topic, DEADLINE_S)
        for number in range(records):
            value = everyday.TO_JSON(everyday.order_of(number))
            producer.client.produce(topic, value, everyday.key_of(number))
        producer.flush()


def _full_buffer(cluster: Cluster, effort: Effort) -> Rounds:
    python, size_bytes = cluster.target.python, max(effort.count(BUFFER_BYTES), 2 << 20)
    with (
        cluster.topic() as topic,
        child(python, everyday.fill_buffer, cluster.bootstrap, topic, size_bytes) as producer,
    ):
        producer.receive()
        with paused(cluster.pids):
            producer.pipe.send("paused")
            figures = producer.receive()
    yield figures


SUITE: Final = Suite(
    "everyday",
    TARGETS,
    [
        _case("`for record in consumer`, JSON", everyday.read, 50_000),
        _case("the same, one record in each batch", everyday.read, 6_000, is_batched=False),
        _case("`send`, JSON", everyday.send, 50_000),
        _case("the same, UUIDs as keys", everyday.send_with_uuids, 50_000),
        _case("`for record in consumer`, typed values", everyday.read_typed, 50_000),
        _case("`send`, typed values", everyday.send_typed, 50_000),
        _case("read, transform and write", everyday.transform, 20_000),
        _case("`send(…).result()`", everyday.send_and_wait, 250),
        Case("a full buffer of 32 MiB (one round)", _full_buffer, None, without=TARGETS[1:]),
    ],
    touches_memory=False,
    compared_with="confluent-kafka",
)
