"""A broker on a real socket; the test defines its responses.

    async with ScriptedBroker({METADATA: lambda request: MetadataResponse(...)}) as broker: ...

A handler gets the decoded request and returns a response, the bytes of a whole frame, SILENCE (no
response) or HANG_UP (close the connection). Without a handler for ApiVersions, the broker returns
`versions`.
"""

import asyncio
from collections.abc import Callable
from struct import Struct
from types import TracebackType
from typing import Any

from minikafka.protocol.api import request_class, response_class
from minikafka.protocol.api.api_versions import ApiVersion, ApiVersionsResponse
from minikafka.protocol.codec import decode, encode
from minikafka.protocol.header import (
    decode_client_id,
    decode_request_start,
    encode_response,
    has_flexible_request_header,
    has_flexible_response_header,
)
from minikafka.protocol.schema import Array, schema_of
from minikafka.testing.ports import ReservedPorts

PRODUCE, FETCH, LIST_OFFSETS, METADATA, API_VERSIONS, INIT_PRODUCER_ID = 0, 1, 2, 3, 18, 22
SILENCE = object()
HANG_UP = object()
SIZE = Struct(">i")
TOPIC_NAMES = ("name", "topic", "topic_id")

type Handler = Callable[[Any], Any]


def all_versions() -> list[ApiVersion]:
    """Return all API versions for which minikafka has messages."""
    from minikafka.protocol.api import declared_apis

    versions: list[ApiVersion] = []
    for key in declared_apis():
        cls = request_class(key)
        assert cls is not None
        served = schema_of(cls).versions
        versions.append(ApiVersion(api_key=key, min_version=served.first, max_version=served.last))
    return versions


class ScriptedBroker:
    """Listens on a free port of 127.0.0.1, the same one after each start."""

    def __init__(self, handlers: dict[int, Handler] | None = None) -> None:
        self.handlers = handlers or {}
        self.versions = all_versions()
        self.requests: list[tuple[int, int, Any]] = []
        """All requests so far, as (API key, version, request)."""
        self._reserved = ReservedPorts(1)
        """Keeps the port free while the broker is stopped."""
        (self.port,) = self._reserved.numbers
        self._server: asyncio.Server | None = None
        self._is_stopped = False
        self._writers: list[asyncio.StreamWriter] = []

    async def __aenter__(self) -> ScriptedBroker:
        self._is_stopped = False
        self._server = await asyncio.start_server(self._serve, "127.0.0.1", self.port)
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        await self.stop()

    @property
    def bootstrap_servers(self) -> str:
        """The address for clients, as HOST:PORT."""
        return f"127.0.0.1:{self.port}"

    async def stop(self) -> None:
        """Stop the broker; another `async with` starts it again on the same port."""
        assert self._server is not None
        self._is_stopped = True
        self._server.close()
        self.hang_up()
        await asyncio.sleep(0)

    def hang_up(self) -> None:
        """Close all connections."""
        writers, self._writers = self._writers, []
        for writer in writers:
            writer.transport.abort()

    def requests_of(self, key: int) -> list[Any]:
        """Return all requests of one API so far."""
        return [request for api_key, _, request in self.requests if api_key == key]

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._writers.append(writer)
        if self._is_stopped:  # while this connection was opening
            self.hang_up()
        try:
            while True:
                (size,) = SIZE.unpack(await reader.readexactly(4))
                answer = await self._answer(memoryview(await reader.readexactly(size)))
                if answer is HANG_UP:
                    break
                if answer is not SILENCE:
                    writer.write(answer)
        except asyncio.IncompleteReadError, ConnectionError:
            pass
        finally:
            writer.close()

    async def _answer(self, frame: memoryview) -> Any:
        key, version, correlation_id = decode_request_start(frame)
        cls = request_class(key)
        assert cls is not None
        flexible = has_flexible_request_header(cls, version)
        _, position = decode_client_id(frame, flexible)
        request, _ = decode(cls, frame, version, position)
        if getattr(request, "client_software_name", "") == "confluent-kafka-python":
            return HANG_UP  # The client of another test, whose broker has had this port.
        self.requests.append((key, version, request))
        handler = self.handlers.get(key)
        if handler is None and key == API_VERSIONS:
            answer: Any = ApiVersionsResponse(error_code=0, api_keys=self.versions)
        else:
            assert handler is not None, f"no handler for API {key}"
            answer = handler(request)
            if asyncio.iscoroutine(answer):
                answer = await answer
        if answer is SILENCE or answer is HANG_UP or isinstance(answer, bytes):
            return answer
        if isinstance(answer, tuple):
            version, answer = answer
        return frame_of(answer, version, correlation_id)


def response_to(request: Any, **fields: Any) -> Any:
    """Return a response with a result for each topic and partition of the request.

    Each result has these fields; a function computes the value from the partition in the request.
    """
    cls = response_class(schema_of(type(request)).key)
    assert cls is not None
    topics_name, topic_class = _array_in(cls)
    partitions_name, partition_class = _array_in(topic_class)
    index_name = schema_of(partition_class).fields[0].name
    topics: list[Any] = []
    for topic in getattr(request, _array_in(type(request))[0]):
        names = {each: getattr(topic, each) for each in TOPIC_NAMES if hasattr(topic, each)}
        results: list[Any] = []
        for asked in getattr(topic, _array_in(type(topic))[0]):
            is_index = isinstance(asked, int)
            index = asked if is_index else getattr(asked, schema_of(type(asked)).fields[0].name)
            values = {key: each(asked) if callable(each) else each for key, each in fields.items()}
            results.append(partition_class(**{index_name: index, "error_code": 0} | values))
        topics.append(topic_class(**names, **{partitions_name: results}))
    return cls(**{topics_name: topics})


def _array_in(cls: type) -> tuple[str, Any]:
    """Return the name of the first array of a structure, and the class of its elements."""
    return next(
        (field.name, field.type.element)
        for field in schema_of(cls).fields
        if isinstance(field.type, Array)
    )


def frame_of(response: Any, version: int, correlation_id: int) -> bytes:
    """Return the bytes of a response frame."""
    flexible = has_flexible_response_header(type(response), version)
    return b"".join(encode_response(encode(response, version), correlation_id, flexible))
