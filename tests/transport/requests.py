"""Requests for a scripted broker, and the errors in which they end."""

import pytest

import minikafka
from minikafka import AdminClient
from minikafka.protocol.api.metadata import (
    MetadataRequest,
    MetadataRequestTopic,
    MetadataResponse,
    MetadataResponseBroker,
)

from .secure_front import PASSWORD

LONG_MS = 60_000
FOR_EVER_MS = 3_600_000


def metadata_of(request: MetadataRequest) -> MetadataResponse:
    """Return a response with the topic names of the request as host names."""
    names = [topic.name or "" for topic in request.topics or []]
    brokers = [MetadataResponseBroker(node_id=1, host=name, port=1) for name in names]
    return MetadataResponse(brokers=brokers, topics=[])


def request_for(name: str) -> MetadataRequest:
    """Return a request; `metadata_of` returns `name` in the response."""
    return MetadataRequest(topics=[MetadataRequestTopic(name=name)])


async def error_of(**options) -> minikafka.KafkaError:
    """Return the error of a start, which must not wait for its timeout or show the password."""
    with pytest.raises(minikafka.KafkaError) as caught:
        await AdminClient(**options, request_timeout_ms=FOR_EVER_MS).start()
    assert PASSWORD[:2] not in repr(caught.value)
    return caught.value
