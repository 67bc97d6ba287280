"""Topic lookup, and the bits of authorized operations (KIP-430)."""

from minikafka.broker.handlers.shared.topics import find_topic
from minikafka.broker.metadata.image import Image, TopicImage
from minikafka.broker.requests.permissions import FULL_ACCESS
from minikafka.protocol.acls import ResourceType
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.primitives import ZERO_UUID

TOPIC = TopicImage("orders", b"\x01" * 16, {})
IMAGE = Image(topics={"orders": TOPIC}, topic_names={TOPIC.topic_id: "orders"})


def test_a_topic_is_found_by_name_or_by_id() -> None:
    assert find_topic(IMAGE, "orders", ZERO_UUID) is TOPIC
    assert find_topic(IMAGE, "", TOPIC.topic_id) is TOPIC


def test_an_unknown_topic_has_an_error_by_name_or_id() -> None:
    assert find_topic(IMAGE, "gone", ZERO_UUID) is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert find_topic(IMAGE, "", b"\x02" * 16) is ErrorCode.UNKNOWN_TOPIC_ID
    assert find_topic(IMAGE, "", ZERO_UUID) is ErrorCode.UNKNOWN_TOPIC_ID


def test_an_id_takes_precedence_over_a_name() -> None:
    assert find_topic(IMAGE, "orders", b"\x02" * 16) is ErrorCode.UNKNOWN_TOPIC_ID


def test_the_bits_are_those_of_kafkas_operation_codes() -> None:
    assert bits(FULL_ACCESS.operations(ResourceType.TOPIC)) == [3, 4, 5, 6, 7, 8, 10, 11]
    assert bits(FULL_ACCESS.cluster_operations()) == [5, 7, 8, 9, 10, 11, 12]


def bits(field: int) -> list[int]:
    """Return the numbers of the bits that are set."""
    return [number for number in range(32) if field >> number & 1]
