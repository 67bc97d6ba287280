"""Responses to failed requests can be sent in all versions, and have the error."""

import pytest

from minikafka.broker.requests.error_response import ERROR_CODES, error_response
from minikafka.broker.requests.routes import APIS
from minikafka.protocol.api import api_name, request_class, response_class
from minikafka.protocol.codec import decode, encode, schema_of
from minikafka.protocol.errors import ErrorCode, Refusal
from minikafka.protocol.schema import Array

REQUESTS = [
    pytest.param(key, version, id=f"{api_name(key)}-v{version}")
    for key, (_, (first, last), *_) in APIS.items()
    for version in range(first, last + 1)
]


def sample(cls: type, version: int) -> object:
    """A message of this version with one element in each array."""
    made = cls()
    for field in schema_of(cls).fields:
        if version not in field.versions:
            continue
        if isinstance(field.type, Array):
            element = field.type.element
            value = sample(element, version) if isinstance(element, type) else element.zero or "a"
            if element is not None and not isinstance(element, type) and element.zero == 0:
                value = 7
            setattr(made, field.name, [value])
        elif field.name in ("name", "topic", "group_id", "key"):
            setattr(made, field.name, "a")
        elif field.name in ("index", "partition", "partition_index"):
            setattr(made, field.name, 7)
    return made


def errors(value: object) -> list[int]:
    """All error codes in a message."""
    if isinstance(value, list):
        return [code for each in value for code in errors(each)]
    if not hasattr(type(value), "__kafka__"):
        return []
    fields = {field.name: getattr(value, field.name) for field in schema_of(type(value)).fields}
    own = [fields[name] for name in ERROR_CODES if name in fields]
    return own + [code for each in fields.values() for code in errors(each)]


@pytest.mark.parametrize(("key", "version"), REQUESTS)
def test_every_response_has_the_error_and_can_be_sent(key, version):
    request = sample(request_class(key), version)
    failed = error_response(key, version, request, Refusal(ErrorCode.REQUEST_TIMED_OUT, "late"))
    sent = b"".join(map(bytes, encode(failed, version)))
    received, _ = decode(response_class(key), memoryview(sent), version)
    assert ErrorCode.REQUEST_TIMED_OUT in errors(received)


def test_each_partition_of_a_produce_request_has_the_error():
    request = sample(request_class(0), 9)
    (topic,) = error_response(0, 9, request, Refusal(ErrorCode.NOT_ENOUGH_REPLICAS, None)).responses
    (partition,) = topic.partition_responses
    assert (topic.name, partition.index) == ("a", 7)
    assert partition.error_code == ErrorCode.NOT_ENOUGH_REPLICAS
    assert partition.base_offset == -1
