"""Changes of options: checks, operations, and the records that they write."""

import copy

import pytest

from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.controller.alterations import Alteration, OptionChange, alter_configs
from minikafka.broker.controller.command import CommandResult
from minikafka.broker.metadata.image import BrokerImage, Image, TopicImage
from minikafka.broker.metadata.records import BrokerConfigsChanged, TopicConfigsChanged
from minikafka.protocol.api.describe_configs import ConfigResourceType
from minikafka.protocol.api.incremental_alter_configs import AlterConfigOperation
from minikafka.protocol.errors import ErrorCode

TOPIC, BROKER = ConfigResourceType.TOPIC, ConfigResourceType.BROKER
SET, DELETE, APPEND, SUBTRACT = AlterConfigOperation
ORDERS = b"\x01" * 16

type Change = tuple[str, int, str | None]


def image_of(configs: dict[str, str] | None = None) -> Image:
    """A cluster with the topic "orders", and brokers 1 and 3."""
    image = Image()
    image.brokers = {each: BrokerImage(each, each) for each in (1, 3)}
    image.topics["orders"] = TopicImage("orders", ORDERS, configs or {})
    image.topic_names[ORDERS] = "orders"
    return image


def altered(
    image: Image, kind: int, name: str, *changes: Change, replaces: bool = False
) -> CommandResult:
    """What becomes of these changes; the image stays as it is."""
    before = copy.deepcopy(image)
    alteration = Alteration(kind, name, [OptionChange(*each) for each in changes], replaces)
    decision = alter_configs(image, BrokerConfig(), alteration)
    assert image == before
    return decision


def changes_of(decision: CommandResult) -> dict[str, str | None]:
    """What the one record changes."""
    assert decision.error_code is ErrorCode.NONE, decision
    (record,) = decision.records
    return record.changes


def test_a_change_of_a_topic_is_one_record() -> None:
    image = image_of({"segment.bytes": "100", "retention.ms": "1"})
    changes: list[Change] = [("retention.ms", SET, "7"), ("segment.bytes", DELETE, None)]
    decision = altered(image, TOPIC, "orders", *changes)
    expected = {"retention.ms": "7", "segment.bytes": None}
    assert decision == CommandResult([TopicConfigsChanged(topic_id=ORDERS, changes=expected)])


@pytest.mark.parametrize("name", ["", "1", "3"])
def test_a_change_of_one_broker_or_all_is_one_record(name: str) -> None:
    decision = altered(image_of(), BROKER, name, ("log.retention.ms", SET, "7"))
    expected = {"log.retention.ms": "7"}
    assert decision == CommandResult([BrokerConfigsChanged(broker=name, changes=expected)])


def test_a_change_without_effect_writes_no_record() -> None:
    image = image_of({"retention.ms": "7"})
    changes: list[Change] = [("retention.ms", SET, "7"), ("segment.ms", DELETE, None)]
    assert altered(image, TOPIC, "orders", *changes) == CommandResult([])
    assert altered(image, TOPIC, "orders", ("unheard.of", DELETE, None)) == CommandResult([])


def test_replacing_takes_away_what_is_not_named() -> None:
    image = image_of({"retention.ms": "7", "segment.bytes": "100"})
    change = ("retention.ms", SET, "8")
    decision = altered(image, TOPIC, "orders", change, replaces=True)
    assert changes_of(decision) == {"retention.ms": "8", "segment.bytes": None}
    decision = altered(image, TOPIC, "orders", replaces=True)
    assert changes_of(decision) == {"retention.ms": None, "segment.bytes": None}


@pytest.mark.parametrize(
    ("before", "operation", "value", "after"),
    [
        (None, APPEND, "compact", "delete,compact"),
        ("compact", APPEND, "delete", "compact,delete"),
        ("compact", APPEND, "compact,delete", "compact,delete"),
        ("compact,delete", SUBTRACT, "delete", "compact"),
        (None, SUBTRACT, "delete", ""),
        ("", APPEND, "compact", "compact"),
        ("compact,delete", SUBTRACT, "nothing like it", None),
    ],
)
def test_lists_are_added_to_and_taken_from(
    before: str | None, operation: int, value: str, after: str | None
) -> None:
    image = image_of({} if before is None else {"cleanup.policy": before})
    decision = altered(image, TOPIC, "orders", ("cleanup.policy", operation, value))
    if after is None:
        assert decision == CommandResult([])
    else:
        assert changes_of(decision) == {"cleanup.policy": after}


REFUSED: list[tuple[int, str, list[Change], ErrorCode, str]] = [
    (TOPIC, "unknown", [], ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ""),
    (TOPIC, "a/b", [], ErrorCode.INVALID_TOPIC_EXCEPTION, "letters"),
    (TOPIC, "orders", [("retention.ms", SET, "x")], ErrorCode.INVALID_CONFIG, "from -1 to"),
    (TOPIC, "orders", [("retention.md", SET, "1")], ErrorCode.INVALID_CONFIG, "'retention.ms'"),
    (TOPIC, "orders", [("log.retention.ms", SET, "1")], ErrorCode.INVALID_CONFIG, "unknown"),
    (TOPIC, "orders", [("retention.ms", SET, None)], ErrorCode.INVALID_REQUEST, "no value"),
    (TOPIC, "orders", [("retention.ms", 4, "1")], ErrorCode.INVALID_REQUEST, "operation 4"),
    (
        TOPIC,
        "orders",
        [("retention.ms", SET, "1")] * 2,
        ErrorCode.INVALID_REQUEST,
        "more than once",
    ),
    (TOPIC, "orders", [("retention.ms", APPEND, "1")], ErrorCode.INVALID_CONFIG, "not a list"),
    (TOPIC, "orders", [("unheard.of", SUBTRACT, "1")], ErrorCode.INVALID_CONFIG, "unknown"),
    (TOPIC, "orders", [("cleanup.policy", APPEND, "x")], ErrorCode.INVALID_CONFIG, "'x'"),
    (TOPIC, "", [("retention.ms", SET, "1")], ErrorCode.INVALID_REQUEST, "for all brokers"),
    (
        TOPIC,
        "orders",
        [("min.compaction.lag.ms", SET, "5"), ("max.compaction.lag.ms", SET, "4")],
        ErrorCode.INVALID_CONFIG,
        "min.compaction.lag.ms=5 is larger than max.compaction.lag.ms=4",
    ),
    (BROKER, "1", [("log.retention.hours", SET, "1")], ErrorCode.INVALID_REQUEST, "cannot be"),
    (BROKER, "", [("listeners", SET, "PLAINTEXT://a:1")], ErrorCode.INVALID_REQUEST, "cannot be"),
    (BROKER, "2", [], ErrorCode.INVALID_REQUEST, "brokers: 1, 3"),
    (BROKER, "one", [], ErrorCode.INVALID_REQUEST, "brokers: 1, 3"),
    (BROKER, "1", [("node.id", SET, "2")], ErrorCode.INVALID_REQUEST, "cannot be changed"),
    (BROKER, "", [("flush", SET, "os")], ErrorCode.INVALID_REQUEST, "cannot be changed"),
    (BROKER, "1", [("max.connections", SET, "0")], ErrorCode.INVALID_CONFIG, "from 1 to"),
    (BROKER, "1", [("max.conections", SET, "1")], ErrorCode.INVALID_CONFIG, "max.connections"),
    (ConfigResourceType.BROKER_LOGGER, "1", [], ErrorCode.INVALID_REQUEST, "type 8"),
    (ConfigResourceType.CLIENT_METRICS, "a", [], ErrorCode.INVALID_REQUEST, "type 16"),
    (ConfigResourceType.GROUP, "", [], ErrorCode.INVALID_REQUEST, "empty"),
    (ConfigResourceType.CLIENT_METRICS, "a", [], ErrorCode.INVALID_REQUEST, "type 16"),
    (0, "", [], ErrorCode.INVALID_REQUEST, "type 0"),
]


@pytest.mark.parametrize(("kind", "name", "changes", "error_code", "sentence"), REFUSED)
def test_each_refusal_has_its_error_and_nothing_is_written(
    kind: int, name: str, changes: list[Change], error_code: ErrorCode, sentence: str
) -> None:
    decision = altered(image_of(), kind, name, *changes)
    assert (decision.error_code, decision.records) == (error_code, [])
    assert sentence in (decision.message or "")


def test_one_wrong_option_refuses_all_of_the_resource() -> None:
    changes: list[Change] = [("segment.bytes", SET, "100"), ("retention.ms", SET, "x")]
    assert altered(image_of(), TOPIC, "orders", *changes).records == []


def test_options_of_a_newer_version_can_be_deleted() -> None:
    image = image_of({"colour": "red"})
    assert changes_of(altered(image, TOPIC, "orders", ("colour", DELETE, None))) == {"colour": None}
    assert changes_of(altered(image, TOPIC, "orders", ("retention.ms", SET, "1")))
