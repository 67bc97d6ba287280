"""Schema registries for tests, and calls of their API."""

import json
import ssl
from base64 import b64encode
from contextlib import asynccontextmanager
from typing import Any, NamedTuple
from urllib.error import HTTPError
from urllib.request import HTTPSHandler, ProxyHandler, Request, build_opener

from minikafka.hosting import http_server
from minikafka.registry import records
from minikafka.registry.parsers import Parsers
from minikafka.registry.schema import Reference, Schema, Version
from minikafka.registry.server import RegistryServer
from minikafka.registry.settings import Settings
from minikafka.registry.state import State
from minikafka.testing.kafka import Kafka

from .waiting import DEADLINE_S


def record(*fields: dict[str, Any], name: str = "Order", **more: Any) -> str:
    """Return an Avro record with these fields."""
    return json.dumps({"type": "record", "name": name, "fields": fields, **more})


def numbered(number: int) -> str:
    """Return an Avro schema that differs for each number; all can read each other's data."""
    return record({"name": f"field{number}", "type": "int", "default": 0})


class MemoryStore:
    """Stands for the store; changes still take their way through records."""

    def __init__(self) -> None:
        self.state = State()
        self.log: list[tuple[bytes, bytes | None]] = []

    async def read(self, timeout_s: float = 0) -> State:
        return self.state

    async def write(self, decide):
        changes, result = decide(self.state)
        for each in changes:
            self.add(*records.encode(each))
        return result

    def put(self, subject: str, text: str, kind: str = "AVRO", *references: Reference) -> int:
        """Store a text as it is, like another registry or an earlier release; return its id."""
        schema, number = Schema(kind, text, references), len(self.state.versions(subject)) + 1
        self.add(*records.encode(Version(subject, number, self.state.max_id + 1, "", schema)))
        return self.state.max_id

    def add(self, key: bytes, value: bytes | None) -> None:
        self.log.append((key, value))
        self.state.replay(key, value)


class Answer(NamedTuple):
    """The status of a response, and its JSON."""

    status: int
    body: Any

    @property
    def code(self) -> int:
        """The error code, whose first digits must be the status; 200 after a success."""
        code = self.body["error_code"] if self.status != 200 else 200
        assert str(code).startswith(str(self.status))
        return code


class Api:
    """Calls a server in this process."""

    def __init__(self, server: RegistryServer) -> None:
        self.server = server

    async def __call__(self, line: str, body: Any = None, headers: tuple[str, ...] = ()) -> Answer:
        data = body if isinstance(body, bytes) else json.dumps(body).encode()
        fields = (each.encode().partition(b": ") for each in headers)
        pairs = [(name.lower(), value) for name, _, value in fields]
        response = await self.server.respond(http_server.Request(*line.split(" "), pairs, data))
        return Answer(response.status, json.loads(b"".join(response.parts)))

    async def ok(self, line: str, body: Any = None) -> Any:
        answer = await self(line, body)
        assert answer.status == 200, answer
        return answer.body

    async def code(self, line: str, body: Any = None) -> int:
        return (await self(line, body)).code

    async def register(self, subject: str, schema: str, **more: Any) -> int:
        return (await self.ok(f"POST /subjects/{subject}/versions", {"schema": schema, **more}))[
            "id"
        ]


def call(url: str, line: str, body: Any = None, user: str = "", authority: str = "") -> Answer:
    """Send a request to a real registry; `user` is NAME:PASSWORD."""
    method, path = line.split(" ")
    headers = {"Authorization": f"Basic {b64encode(user.encode()).decode()}"} if user else {}
    data = None if body is None else json.dumps(body).encode()
    tls = [HTTPSHandler(context=ssl.create_default_context(cafile=authority))] if authority else []
    try:
        request = Request(url + path, data, headers, method=method)
        response = build_opener(ProxyHandler({}), *tls).open(request, timeout=DEADLINE_S)
    except HTTPError as error:
        response = error
    with response:
        return Answer(response.status, json.load(response))


@asynccontextmanager
async def registry_of(kafka: Kafka, **settings):
    server = RegistryServer(Settings(kafka.bootstrap_servers, **settings))
    server.parsers = Parsers(in_process=True)
    try:
        yield Api(server)
    finally:
        await server.stop()
