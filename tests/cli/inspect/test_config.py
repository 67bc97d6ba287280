"""`minikafka config`: the options, their meanings, and the differences from Kafka."""

import json

from minikafka.broker.config.broker import BrokerConfig, CoarseTimes
from minikafka.broker.config.group import GroupConfig
from minikafka.broker.config.options import option_rules
from minikafka.broker.config.topic import TopicConfig
from minikafka.cli.inspect.config import DIFFERENCES

from ...support.commands import Command


def test_every_option_is_listed_and_explained(minikafka: Command) -> None:
    rows = [json.loads(line) for line in minikafka("config", "list", "-o", "json").out.splitlines()]
    expected = [
        (name, scope)
        for scope, config_class in (
            ("node", BrokerConfig),
            ("node", CoarseTimes),
            ("topic", TopicConfig),
            ("group", GroupConfig),
        )
        for name in option_rules(config_class)
    ]
    assert [(row["option"], row["of"]) for row in rows] == expected
    for name, scope in expected:
        outcome = minikafka("config", "explain", name)
        assert outcome.status == 0
        assert f"{name} ({scope} option): " in outcome.out


def test_an_option_is_explained_line_by_line(minikafka: Command) -> None:
    title, *facts = minikafka("config", "explain", "log.segment.bytes").out.splitlines()
    assert (
        title
        == "log.segment.bytes (node option): maximum size of a segment before a new one is started"
    )
    assert {fact[:16].strip(): fact[16:] for fact in facts} == {
        "type": "whole number",
        "values": "14 to 2147483647",
        "default": "1073741824",
        "set by": "minikafka serve -c log.segment.bytes=VALUE, MINIKAFKA_LOG_SEGMENT_BYTES, a file"
        "; on a running node also by minikafka config broker",
        "overridden by": "a topic's segment.bytes",
        "kafka": "at least 1 MiB, since Kafka 4.0",
        "here": "at least 14 bytes",
        "why": "tests and tutorials use small segments",
    }


def test_an_option_of_nodes_and_topics_is_explained_for_both(minikafka: Command) -> None:
    lines = minikafka("config", "explain", "compression.type", "-o", "json").out.splitlines()
    node, topic = map(json.loads, lines)
    assert (node["of"], node["default"]) == ("node", "producer")
    assert node["overridden_by"] == "a topic's compression.type"
    assert (topic["of"], topic["default"]) == ("topic", "the node's compression.type")


def test_the_differences_name_existing_options() -> None:
    known = {*option_rules(BrokerConfig), *option_rules(TopicConfig), *option_rules(GroupConfig)}
    named = [name for difference in DIFFERENCES for name in difference.options]
    assert set(named) <= known
    assert len(named) == len(set(named))


def test_the_differences_of_an_option_are_its_own(minikafka: Command) -> None:
    (line,) = minikafka("config", "explain", "max.connections", "-o", "json").out.splitlines()
    assert json.loads(line)["here"] == "10,000"
