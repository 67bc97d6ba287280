"""Each kind of buffer is refused, or another client reads exactly its bytes."""

import array
import ctypes
import mmap
import pickle

import confluent_kafka
import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from hypothesis.extra import numpy as np_st

from minikafka import NewTopic
from minikafka.client.produce.partitioner import murmur2
from minikafka.protocol.errors import MessageTooLarge
from minikafka.sync import AdminClient, Producer

from ...support import effort
from ...support.waiting import DEADLINE_S

pytestmark = pytest.mark.slow

TOPIC = "buffers"
PARTITION_COUNT = 3


class Point(ctypes.Structure):
    _fields_ = (("Offset", ctypes.c_int32), ("w", ctypes.c_int32))


def mapped(data: bytes) -> mmap.mmap:
    memory = mmap.mmap(-1, len(data))
    memory.write(data)
    return memory


def buffers_of(data: bytes) -> list[object]:
    """Return buffers of many types that have these eight bytes."""
    return [
        *(kind(data) for kind in (bytearray, memoryview, np.bytes_, pickle.PickleBuffer, mapped)),
        *(array.array(code, data) for code in "BhId"),
        *(kind.from_buffer_copy(data) for kind in (Point, ctypes.c_int16 * 4)),
        memoryview(data).cast("H", (2, 2)),
        memoryview(data[::-1])[::-1],
    ]


ARRAYS = np_st.arrays(
    st.sampled_from(["?", "u1", ">i2", "i8", "f2", "f8", "c16", "S3", "i2,f4"]).map(np.dtype),
    np_st.array_shapes(min_side=0, max_side=4),
).flatmap(lambda numbers: st.sampled_from([numbers, numbers.T, numbers[::2]]))
SERIALIZERS = {"none": None, "plain": lambda data: data}


@pytest.fixture(scope="module")
def reader(shared_broker):
    with AdminClient(bootstrap_servers=shared_broker.bootstrap_servers) as admin:
        admin.create_topics([NewTopic(TOPIC, PARTITION_COUNT, 1)])
    options = {"bootstrap.servers": shared_broker.bootstrap_servers, "group.id": TOPIC}
    consumer = confluent_kafka.Consumer(options | {"enable.auto.commit": False})
    consumer.assign(
        [confluent_kafka.TopicPartition(TOPIC, each, 0) for each in range(PARTITION_COUNT)]
    )
    yield consumer
    consumer.close()


@pytest.fixture(scope="module", params=SERIALIZERS)
def producer(request, shared_broker):
    options = dict.fromkeys(("key_serializer", "value_serializer"), SERIALIZERS[request.param])
    with Producer(bootstrap_servers=shared_broker.bootstrap_servers, **options) as producer:
        yield producer


@settings(max_examples=effort.scaled(50))
@given(data=st.binary(min_size=8, max_size=8), numbers=ARRAYS)
def test_a_buffer_is_read_back_exactly(reader, producer, data, numbers):
    for buffers, expected in (buffers_of(data), data), ([numbers], numbers.tobytes()):
        for each in buffers:
            producer.send(TOPIC, each, each, {"h": each})
        producer.flush()
        for _ in buffers:
            read = reader.poll(DEADLINE_S)
            assert (read.key(), read.value()) == (expected, expected)
            assert read.headers() == [("h", expected)]
            assert read.partition() == (murmur2(expected) & 0x7FFFFFFF) % PARTITION_COUNT


@pytest.mark.parametrize(
    "data",
    [
        np.str_("apples"),
        np.array(["apples"]),
        ctypes.create_unicode_buffer("apples"),
        np.array([b"an object"], dtype=object),
        np.zeros(1, dtype="i4,O"),
        np.int64(7),
        np.bool_(False),
        np.datetime64("2020-01-01"),
        np.array(["2020-01-01"], dtype="datetime64[D]"),
    ],
    ids=lambda data: type(data).__name__,
)
def test_text_objects_and_single_numbers_are_refused(producer, data):
    for record in {"value": data}, {"key": data}, {"headers": {"h": data}}:
        with pytest.raises(TypeError):
            producer.send("buffers-other", **record)
        with pytest.raises(TypeError):
            producer.send_later("buffers-other", **record, delay_s=60)


def test_the_size_limit_counts_bytes(producer):
    with pytest.raises(MessageTooLarge):
        producer.send("buffers-other", array.array("d", bytes(2 << 20)))


def test_an_empty_string_is_an_empty_value(reader, producer):
    producer.send_and_wait(TOPIC, "")
    assert reader.poll(DEADLINE_S).value() == b""
