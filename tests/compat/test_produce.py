"""Each client reads what it and each other client produced, unchanged, in every codec."""

import time

import pytest
from confluent_kafka import Producer

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.records import iterate_batches, read_header

from ..support import effort
from ..support.adapters.client import NOW, Client, Refused, compressed, contents, record
from ..support.waiting import DEADLINE_S

LARGEST_BYTES = 900_000
TIME_MS = 1_700_000_000_123


def test_every_codec_round_trips(client, codec, topic):
    sent = [record(b"value %d " % index * 20, b"key %d" % index) for index in range(50)]
    client.send(topic, sent, settings=compressed(codec))
    assert contents(client.read(topic, len(sent))) == contents(sent)


@pytest.mark.long_except("minikafka-*", "*-minikafka")
def test_each_client_reads_what_each_other_wrote(writer, reader, topic):
    sent = [
        record(b"value" * 40, b"key"),
        record(None, b"key"),
        record(b"", b""),
        record(b"value", None, [("name", b"value"), ("empty", b"")]),
    ]
    codecs = [codec for codec in writer.codecs if codec in reader.codecs]
    for codec in codecs:
        writer.send(topic, sent, settings=compressed(codec))
    read = reader.read(topic, len(sent) * len(codecs))
    assert contents(read) == contents(sent * len(codecs))


@pytest.mark.parametrize(
    "wanted", effort.variants(["uncompressed", "gzip", "snappy", "lz4", "zstd"], "zstd")
)
def test_each_client_reads_what_the_broker_recompressed(
    client, shared_broker, anybody, topic, wanted
):
    anybody.create_topic(topic, configs={"compression.type": wanted})
    sent = [record(b"value %d" % number * 20, b"key %d" % number) for number in range(20)]
    for codec in ("none", "gzip"):
        client.send(topic, sent, settings=compressed(codec))
    data = (shared_broker.data_dir / f"{topic}-0" / f"{0:020d}.log").read_bytes()
    codecs = {read_header(batch).compression for batch in iterate_batches(data)}
    assert codecs == {["uncompressed", "gzip", "snappy", "lz4", "zstd"].index(wanted)}
    if wanted == "uncompressed" or wanted in client.codecs:
        assert contents(client.read(topic, 40)) == contents(sent * 2)


def test_keys_and_values_may_be_null_or_empty(client, topic):
    sent = [
        record(b"v", b"k"),
        record(b"v"),
        record(None, b"k"),
        record(b"", b"k"),
        record(b"v", b""),
    ]
    client.send(topic, sent)
    assert contents(client.read(topic, len(sent))) == contents(sent)


def test_headers_keep_their_order_and_may_be_empty(client, topic):
    sent = [record(b"v", b"k", [("b", b"1"), ("a", b""), ("b", b"2")]), record(b"w")]
    client.send(topic, sent)
    assert contents(client.read(topic, len(sent))) == contents(sent)


def test_a_header_may_be_null(client, topic):
    _need(client, "null headers")
    sent = [record(b"v", b"k", [("null", None)])]
    client.send(topic, sent)
    assert contents(client.read(topic, 1)) == contents(sent)


@pytest.mark.long_except("*-900000", "minikafka-*")
@pytest.mark.parametrize("size_bytes", [1, 1_000, 100_000, LARGEST_BYTES])
def test_records_of_every_size_round_trip(client, topic, size_bytes):
    sent = [record(b"x" * size_bytes)] * 3
    client.send(topic, sent)
    assert contents(client.read(topic, len(sent))) == contents(sent)


def test_a_record_keeps_the_time_that_its_producer_gave_it(client, topic):
    _need(client, "timestamps")
    sent = [record(b"%d" % index, timestamp=TIME_MS + index % 3) for index in range(9)]
    client.send(topic, sent)
    assert [each.timestamp for each in client.read(topic, 9)] == [one.timestamp for one in sent]


def test_a_record_without_a_time_gets_its_producers_clock(client, topic):
    before_ms = time.time_ns() // 1_000_000
    client.send(topic, [record(b"v")])
    (read,) = client.read(topic, 1)
    assert before_ms <= read.timestamp <= time.time_ns() // 1_000_000


@pytest.mark.parametrize("acks", [0, 1, "all"])
def test_records_arrive_with_any_acks(client, topic, acks):
    sent = [record(b"%d" % index) for index in range(20)]
    settings = {"acks": acks, "enable.idempotence": acks == "all"}
    client.send(topic, sent, settings=settings)
    assert contents(client.read(topic, len(sent))) == contents(sent)


def test_an_idempotent_producers_records_arrive_once_and_in_order(client, topic):
    sent = [record(b"%d" % index) for index in range(2_000)]
    client.send(topic, sent, settings={"enable.idempotence": True})
    assert contents(client.read(topic, len(sent))) == contents(sent)
    assert client.watermarks(topic) == (0, len(sent))


def test_each_partition_has_its_own_records(client, anybody, topic):
    anybody.create_topic(topic, partitions=3)
    for partition in range(3):
        client.send(topic, [record(b"%d" % partition)] * (partition + 1), partition)
    for partition in range(3):
        read = client.read(topic, partition + 1, partition)
        assert [each.offset for each in read] == list(range(partition + 1))
        assert {each.value for each in read} == {b"%d" % partition}


def test_a_batch_that_is_too_large_is_refused_by_name(client, anybody, topic):
    anybody.create_topic(topic, configs={"max.message.bytes": "1000"})
    with pytest.raises(Refused) as refused:
        client.send(topic, [record(b"x" * 2_000)])
    assert refused.value.error_code == ErrorCode.MESSAGE_TOO_LARGE
    client.send(topic, [record(b"small")])
    assert [each.value for each in client.read(topic, 1)] == [b"small"]


def test_a_compacted_topic_refuses_a_record_without_a_key(client, anybody, topic):
    anybody.create_topic(topic, configs={"cleanup.policy": "compact"})
    with pytest.raises(Refused) as refused:
        client.send(topic, [record(b"v")])
    # A client that is older than the error has no name for it.
    assert refused.value.error_code in (ErrorCode.INVALID_RECORD, ErrorCode.UNKNOWN_SERVER_ERROR)
    client.send(topic, [record(b"v", b"k")])
    assert [each.key for each in client.read(topic, 1)] == [b"k"]


def test_log_append_time_replaces_the_producers_time(client, anybody, topic):
    anybody.create_topic(topic, configs={"message.timestamp.type": "LogAppendTime"})
    before_ms = time.time_ns() // 1_000_000
    time_ms = NOW if "timestamps" in client.lacks else TIME_MS
    client.send(topic, [record(b"v", timestamp=time_ms), record(b"w", timestamp=time_ms)])
    read = client.read(topic, 2)
    assert all(before_ms <= each.timestamp <= time.time_ns() // 1_000_000 for each in read)


def _need(client: Client, ability: str) -> None:
    if ability in client.lacks:
        pytest.skip(f"{client.name} cannot produce {ability}")


@pytest.mark.parametrize("more", [{"enable.idempotence": True}, {"transactional.id": "first"}])
@pytest.mark.parametrize("has_deleted", [False, True])
def test_librdkafka_repeats_a_rejected_first_batch(
    shared_broker, anybody, topic, more, has_deleted
):
    anybody.create_topic(topic)
    if has_deleted:
        anybody.send(topic, [record(b"deleted")])
        anybody.delete_records(topic, 1)
    options = {"bootstrap.servers": shared_broker.bootstrap_servers, "batch.num.messages": 1}
    producer = Producer(options | more | {"log_level": 0})
    is_transactional = "transactional.id" in more
    if is_transactional:
        producer.init_transactions()
        producer.begin_transaction()
    sent = [b"%d" % number for number in range(4)]
    with shared_broker.faults.error("Produce", "NOT_ENOUGH_REPLICAS", count=1):
        for value in sent:
            producer.produce(topic, value)
        assert producer.flush(DEADLINE_S) == 0
    if is_transactional:
        producer.commit_transaction()
    assert [each.value for each in shared_broker.records(topic)] == sent
