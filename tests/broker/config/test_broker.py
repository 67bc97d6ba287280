"""Broker and topic options, and addresses."""

import pytest

from minikafka.broker.config.broker import BrokerConfig, parse_address
from minikafka.broker.config.options import ConfigError, option_rules
from minikafka.broker.config.topic import TopicConfig


def test_a_topic_inherits_options_that_it_does_not_set():
    broker = BrokerConfig.parse({"log.segment.bytes": "1000", "message.max.bytes": "2000"})
    topic = TopicConfig.of(broker, {"max.message.bytes": "3000"})
    assert (topic.segment_bytes, topic.max_message_bytes) == (1000, 3000)


@pytest.mark.parametrize(
    ("policy", "is_compacted"), [("delete", False), ("compact", True), ("compact,delete", True)]
)
def test_a_topic_is_compacted_according_to_its_policy(policy, is_compacted):
    assert TopicConfig(cleanup_policy=policy).is_compacted is is_compacted


@pytest.mark.parametrize(
    ("text", "address"),
    [
        ("127.0.0.1:9092", ("127.0.0.1", 9092)),
        ("[::1]:0", ("::1", 0)),
        ("localhost:65535", ("localhost", 65535)),
    ],
)
def test_an_address_is_host_and_port(text, address):
    assert parse_address(text, "listen") == address


@pytest.mark.parametrize("text", ["", "9092", ":9092", "host:", "host:x", "host:65536", "h:-1"])
def test_other_texts_are_not_addresses(text):
    with pytest.raises(ConfigError, match="'listen' must be HOST:PORT"):
        parse_address(text, "listen")


def test_an_address_with_a_protocol_is_refused_with_the_address_to_write():
    with pytest.raises(ConfigError, match=r"write '\[::1\]:9092', not 'PLAINTEXT://\[::1\]:9092'"):
        parse_address("PLAINTEXT://[::1]:9092", "listen")


def test_a_topic_overrides_single_options():
    broker = BrokerConfig(log_retention_ms=5, log_message_timestamp_type="LogAppendTime")
    topic = TopicConfig.of(broker, {"retention.ms": "9"})
    assert (topic.retention_ms, topic.message_timestamp_type) == (9, "LogAppendTime")


def test_without_overrides_both_have_the_same_defaults():
    assert TopicConfig.of(BrokerConfig(), {}) == TopicConfig()


@pytest.mark.parametrize(
    ("codec", "level", "refused"),
    [("gzip", 9, ("-2", "0", "10")), ("lz4", 17, ("0", "18")), ("zstd", -131072, ("23", "x"))],
)
def test_a_codec_has_kafkas_levels(codec, level, refused):
    name = f"compression.{codec}.level"
    broker = BrokerConfig.parse({name: str(level)})
    assert TopicConfig.of(broker, {"compression.type": codec}).compression_level == level
    assert TopicConfig.of(broker, {}).compression_level is None
    for text in refused:
        with pytest.raises(ConfigError, match=name):
            TopicConfig.of(BrokerConfig(), {name: text})


def test_a_topic_accepts_only_topic_options():
    with pytest.raises(ConfigError, match=r"log\.segment\.bytes"):
        TopicConfig.of(BrokerConfig(), {"log.segment.bytes": "1000"})


def test_a_node_without_options_is_safe_to_start():
    config = BrokerConfig.parse({})
    assert config == BrokerConfig()
    assert (config.listen, config.flush, config.insecure_listen) == (
        "127.0.0.1:9092",
        "fsync",
        False,
    )


def test_a_config_cannot_be_changed():
    with pytest.raises(AttributeError):
        BrokerConfig().flush = "os"  # type: ignore[misc] # that is the point


def test_addresses_of_other_nodes_are_parsed():
    config = BrokerConfig.parse({"voters": "1@a:1, 2@[::1]:2", "route": "2=b:3,3=c:4"})
    assert config.voter_addresses == {1: ("a", 1), 2: ("::1", 2)}
    assert config.routes == {2: ("b", 3), 3: ("c", 4)}
    assert BrokerConfig(join="a:1,b:2").join_addresses == [("a", 1), ("b", 2)]
    assert config.is_clustered
    assert not BrokerConfig().is_clustered
    assert BrokerConfig().voter_addresses == {}


def test_the_default_options_do_not_contradict_each_other():
    assert list(BrokerConfig().contradictions()) == []


@pytest.mark.parametrize(
    ("options", "first", "second"),
    [
        (
            {"socket_request_max_bytes": 1024},
            "message.max.bytes=1048588",
            "socket.request.max.bytes=1024",
        ),
        (
            {"group_min_session_timeout_ms": 7, "group_max_session_timeout_ms": 6},
            "group.min.session.timeout.ms=7",
            "group.max.session.timeout.ms=6",
        ),
        (
            {"broker_heartbeat_interval_ms": 6000},
            "broker.heartbeat.interval.ms=6000",
            "broker.session.timeout.ms=6000",
        ),
        (
            {"log_cleaner_min_compaction_lag_ms": 2, "log_cleaner_max_compaction_lag_ms": 1},
            "log.cleaner.min.compaction.lag.ms=2",
            "log.cleaner.max.compaction.lag.ms=1",
        ),
        (
            {"log_cleanup_policy": "compact", "log_cleaner_enable": False},
            "log.cleanup.policy=compact",
            "log.cleaner.enable=false",
        ),
    ],
)
def test_options_that_contradict_each_other_are_named(options, first, second):
    (sentence,) = BrokerConfig(**options).contradictions()
    assert first in sentence
    assert second in sentence


@pytest.mark.parametrize(
    ("texts", "retention_ms"),
    [
        ({"log.retention.hours": "2"}, 7_200_000),
        ({"log.retention.hours": "2", "log.retention.minutes": "3"}, 180_000),
        ({"log.retention.ms": "4", "log.retention.minutes": "3"}, 4),
        ({"log.retention.hours": "-1"}, -1),
    ],
)
def test_the_finest_of_several_units_counts(texts, retention_ms):
    assert BrokerConfig.parse(texts).log_retention_ms == retention_ms


def test_the_age_of_segments_may_be_in_hours():
    assert BrokerConfig.parse({"log.roll.hours": "1"}).log_roll_ms == 3_600_000
    with pytest.raises(ConfigError, match=r"'log\.roll\.hours'.*integer"):
        BrokerConfig.parse({"log.roll.hours": "0"})


@pytest.mark.parametrize(
    ("policy", "deletes_old", "allows_requests"),
    [
        ("delete", True, True),
        ("compact", False, False),
        ("compact,delete", True, True),
        ("", False, True),
    ],
)
def test_the_cleanup_policy_decides_whether_records_can_be_deleted(
    policy, deletes_old, allows_requests
):
    config = TopicConfig(cleanup_policy=policy)
    assert (config.allows_deletion, config.allows_delete_records) == (deletes_old, allows_requests)


def test_kafkas_interval_for_the_expiry_of_producers_is_accepted():
    rule = option_rules(BrokerConfig)["producer.id.expiration.check.interval.ms"]
    assert "log.flush.offset.checkpoint.interval.ms" in rule.no_effect
