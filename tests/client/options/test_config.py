"""Tests of the options of clients: Java names, keyword arguments and bootstrap servers."""

import inspect

import pytest

from minikafka import AdminClient, Cluster, Consumer, Producer, ShareConsumer, sync
from minikafka.client.options.config import (
    FIXED_VALUES,
    OPTIONS,
    UNSUPPORTED,
    options_of,
    parse_servers,
    suggest_keywords,
)
from minikafka.client.options.security_options import is_security_name
from minikafka.serializers import json_serializer, utf8_deserializer, utf8_serializer

CLIENTS = (AdminClient, Cluster, Consumer, Producer)
BLOCKING_CLIENTS = (sync.AdminClient, sync.Cluster, sync.Consumer, sync.Producer)
TEST_OPTIONS = {"random", "wall_clock"}
"""Options for tests, which Kafka lacks."""
OWN_OPTIONS = {"check_timestamp_unit", "max_decompressed_bytes", "max_unacknowledged"}
"""Other options that Kafka lacks."""

JAVA_NAMES = """
    acks allow.auto.create.topics auto.commit.interval.ms auto.offset.reset batch.size
    bootstrap.servers buffer.memory check.crcs client.dns.lookup client.id client.rack
    compression.gzip.level compression.lz4.level compression.type compression.zstd.level
    connections.max.idle.ms default.api.timeout.ms delivery.timeout.ms enable.auto.commit
    enable.idempotence enable.metrics.push exclude.internal.topics fetch.max.bytes
    fetch.max.wait.ms fetch.min.bytes group.id group.instance.id group.protocol
    group.remote.assignor heartbeat.interval.ms interceptor.classes isolation.level
    key.deserializer key.serializer linger.ms max.block.ms
    max.in.flight.requests.per.connection max.partition.fetch.bytes max.poll.interval.ms
    max.poll.records max.request.size metadata.max.age.ms metadata.max.idle.ms
    metadata.recovery.rebootstrap.trigger.ms metadata.recovery.strategy metric.reporters
    metrics.num.samples metrics.recording.level metrics.sample.window.ms
    partition.assignment.strategy partitioner.adaptive.partitioning.enable
    partitioner.availability.timeout.ms partitioner.class partitioner.ignore.keys
    receive.buffer.bytes reconnect.backoff.max.ms reconnect.backoff.ms request.timeout.ms
    retries retry.backoff.max.ms retry.backoff.ms sasl.jaas.config sasl.mechanism
    security.protocol security.providers send.buffer.bytes session.timeout.ms
    socket.connection.setup.timeout.max.ms socket.connection.setup.timeout.ms
    ssl.keystore.location ssl.truststore.location transaction.timeout.ms
    transaction.two.phase.commit.enable transactional.id value.deserializer value.serializer
"""


def known(name: str) -> bool:
    """Whether a Java option is supported, or has an entry with a hint."""
    return name in OPTIONS or any(
        name == each or (each.endswith(".") and name.startswith(each)) for each in UNSUPPORTED
    )


@pytest.mark.parametrize("client", CLIENTS, ids=lambda each: each.__name__)
def test_every_option_has_a_java_name(client):
    named = {name for name, _ in OPTIONS.values()}
    parameters = inspect.signature(client).parameters.values()
    keywords = {each.name for each in parameters if each.kind is each.KEYWORD_ONLY}
    assert keywords - named - TEST_OPTIONS - OWN_OPTIONS == set()


def test_every_java_option_is_known():
    assert [
        name for name in JAVA_NAMES.split() if not known(name) and not is_security_name(name)
    ] == []
    assert [name for name in FIXED_VALUES if not known(name)] == []


@pytest.mark.parametrize(
    ("config", "options"),
    [
        ({"acks": "all", "linger.ms": "5"}, {"acks": "all", "linger_ms": 5}),
        ({"acks": 1}, {"acks": 1}),
        ({"acks": "-1"}, {"acks": "all"}),
        ({"enable.idempotence": "False"}, {"enable_idempotence": False}),
        ({"enable.idempotence": True}, {"enable_idempotence": True}),
        ({"batch.size": 16384}, {"batch_size_bytes": 16384}),
        ({"request.required.acks": "0"}, {"acks": 0}),
        (
            {"key.serializer": "org.apache.kafka.common.serialization.StringSerializer"},
            {"key_serializer": utf8_serializer},
        ),
        (
            {"value.serializer": "org.apache.kafka.common.serialization.ByteArraySerializer"},
            {"value_serializer": None},
        ),
        ({"value.serializer": json_serializer}, {"value_serializer": json_serializer}),
        (
            {"partitioner.class": "org.apache.kafka.clients.producer.RoundRobinPartitioner"},
            {"partitioner": "round_robin"},
        ),
        ({"partitioner": "murmur2_random"}, {"partitioner": "murmur2"}),
        (
            {"security.protocol": "PLAINTEXT", "max.in.flight": 5},
            {"security_protocol": "PLAINTEXT"},
        ),
    ],
)
def test_options_of_a_producer_are_converted(config, options):
    assert options_of(Producer, config) == options
    Producer(**options)


@pytest.mark.parametrize(
    ("config", "options"),
    [
        ({"auto.offset.reset": "smallest"}, {"auto_offset_reset": "earliest"}),
        ({"fetch.wait.max.ms": "100"}, {"fetch_max_wait_ms": 100}),
        ({"key.deserializer": "StringDeserializer"}, {"key_deserializer": utf8_deserializer}),
        ({"check.crcs": "false"}, {"check_crcs": False}),
    ],
)
def test_options_of_a_consumer_are_converted(config, options):
    assert options_of(Consumer, config) == options
    Consumer(**options)


def test_assignors_can_have_short_names_or_java_class_names():
    def example(*, partition_assignment_strategy: list[str]) -> None: ...

    java = "org.apache.kafka.clients.consumer."
    config = {"partition.assignment.strategy": f"{java}RangeAssignor, cooperative-sticky"}
    options = {"partition_assignment_strategy": ["range", "cooperative-sticky"]}
    assert options_of(example, config) == options


@pytest.mark.parametrize(
    ("config", "sentence"),
    [
        ({"lingr.ms": 5}, "unknown option 'lingr.ms': did you mean linger.ms?"),
        ({"linger_ms": 5}, "unknown option 'linger_ms': did you mean linger.ms?"),
        ({"xyz": 5}, "unknown option 'xyz': correct its name, or remove it"),
        (
            {"transaction.two.phase.commit.enable": "true"},
            "option 'transaction.two.phase.commit.enable' is not supported: two-phase",
        ),
        ({"ssl.ca.location": "a"}, "ssl_cafile needs security_protocol"),
        ({"sasl.kerberos.service.name": "kafka"}, "Kerberos is not supported"),
        ({"retries": 3}, "option 'retries' is not supported: set delivery.timeout"),
        ({"group.id": "g"}, "Producer has no option 'group.id': remove it"),
        ({"linger.ms": "5s"}, "linger.ms='5s': invalid literal for int"),
        ({"linger.ms": True}, "linger.ms=True: must be an integer"),
        ({"enable.idempotence": "yes"}, "enable.idempotence='yes': must be true or false"),
        ({"key.serializer": "AvroSerializer"}, "key.serializer='AvroSerializer': must be one of"),
        ({"acks": "most"}, "acks='most': invalid literal"),
        (
            {"acks": 1, "request.required.acks": 1},
            "acks and request.required.acks are two names of one option",
        ),
    ],
)
def test_an_unknown_or_unsupported_option_is_an_error(config, sentence):
    with pytest.raises(ValueError, match=sentence):
        Producer.from_config(config)


@pytest.mark.parametrize("client", [*CLIENTS, *BLOCKING_CLIENTS])
def test_every_client_can_be_created_from_a_configuration(client):
    config = {"bootstrap.servers": "localhost:9092", "client.id": "me", "retry.backoff.ms": "50"}
    assert isinstance(client.from_config(config), client)
    with pytest.raises(ValueError, match=r"mean bootstrap\.servers"):
        client.from_config({"bootstrap.server": "localhost:9092"})


class Example:
    """A class with options."""

    @suggest_keywords
    def __init__(
        self, name: str, *, linger_ms: int = 5, acks: int = 1, check_crcs: bool = True
    ) -> None:
        self.linger_ms = linger_ms


def test_a_known_keyword_is_accepted():
    assert Example("x", linger_ms=7).linger_ms == 7


@pytest.mark.parametrize(
    ("wrong", "sentence"),
    [
        ("linger", "Example has no option 'linger': did you mean linger_ms?"),
        ("xyz", "Example has no option 'xyz': options are linger_ms, acks, check_crcs"),
    ],
)
def test_an_unknown_keyword_is_refused_with_a_hint(wrong, sentence):
    with pytest.raises(TypeError) as caught:
        Example("x", **{wrong: 1})
    assert str(caught.value) == sentence


@pytest.mark.parametrize(
    ("option", "error", "sentence"),
    [
        ({"linger_ms": "5"}, TypeError, "Example: linger_ms must be an integer, not '5'"),
        ({"linger_ms": 0.5}, TypeError, "Example: linger_ms must be an integer, not 0.5"),
        ({"linger_ms": None}, TypeError, "Example: linger_ms must be an integer, not None"),
        ({"acks": True}, TypeError, "Example: acks must be an integer, not True"),
        ({"acks": -1}, ValueError, "Example: acks must be 0 or more, not -1"),
        ({"check_crcs": 1}, TypeError, "Example: check_crcs must be True or False, not 1"),
    ],
)
def test_a_value_of_the_wrong_type_is_refused(option, error, sentence):
    with pytest.raises(error) as caught:
        Example("x", **option)
    assert str(caught.value) == sentence


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("localhost:9092", (("localhost", 9092),)),
        ("a:1, b:2", (("a", 1), ("b", 2))),
        (["a:1", "b"], (("a", 1), ("b", 9092))),
        ("[::1]:9093", (("::1", 9093),)),
        ("[::1]", (("::1", 9092),)),
        ("a.:1, ", (("a.", 1),)),
        ("PLAINTEXT://a:1,PLAINTEXT://[::1]:2", (("a", 1), ("::1", 2))),
    ],
)
def test_servers_are_converted_to_pairs(text, expected):
    assert parse_servers(text) == expected


@pytest.mark.parametrize("text", ["", "a:", ":1", "a:x", "a:0", "a:70000", ","])
def test_an_invalid_address_is_refused(text):
    with pytest.raises(ValueError, match="is not HOST:PORT"):
        parse_servers(text)


@pytest.mark.parametrize("share_consumer", [ShareConsumer, sync.ShareConsumer])
@pytest.mark.parametrize(
    ("option", "value"), [("auto.offset.reset", "earliest"), ("isolation.level", "read_committed")]
)
def test_a_share_consumer_names_the_group_config_for_an_option(share_consumer, option, value):
    with pytest.raises(TypeError, match=f"share.{option}"):
        share_consumer(group_id="g", **{option.replace(".", "_"): value})
    with pytest.raises(ValueError, match=f"share.{option}"):
        share_consumer.from_config({"group.id": "g", option: value})


@pytest.mark.parametrize(
    ("client_class", "name", "advised", "unrelated"),
    [
        (Consumer, "consumer_timeout_ms", "until_end", "session_timeout_ms"),
        (Consumer, "rebalance_timeout_ms", "max_poll_interval_ms", "request_timeout_ms"),
        (Consumer, "linger_ms", "group_id", "mean"),
        (Consumer, "retries", "group_id", "delivery_timeout_ms"),
        (Consumer, "topic", r"Consumer\(", "allow_auto_create_topics"),
        (Consumer, "topics", r"Consumer\(", "allow_auto_create_topics"),
        (Producer, "api_version", "API versions", "bootstrap_servers"),
        (Producer, "retries", "delivery_timeout_ms", "bootstrap_servers"),
        (Producer, "max_request_size", "max_request_bytes", "bootstrap_servers"),
        (Producer, "kafka_client", "acks", "mean"),
    ],
)
def test_a_keyword_of_another_client_gets_its_equivalent(client_class, name, advised, unrelated):
    with pytest.raises(TypeError, match=advised) as raised:
        client_class(**{name: 1})
    assert unrelated not in str(raised.value)
