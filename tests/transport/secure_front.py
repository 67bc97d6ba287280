"""A listener with TLS and SASL in front of a plaintext broker, as strict as Apache Kafka's.

    async with SecureFront(broker.bootstrap_servers) as front:
        Producer(**front.options())

It answers the SASL requests and passes on all others; in responses, its port replaces the broker's.
"""

import asyncio
import contextlib
import os
import ssl
from struct import Struct

from minikafka.hosting.layout import HOST
from minikafka.protocol import sasl, scram
from minikafka.protocol.api.api_versions import ApiVersion, ApiVersionsResponse
from minikafka.protocol.api.produce import ProduceRequest
from minikafka.protocol.api.sasl_authenticate import (
    SaslAuthenticateRequest,
    SaslAuthenticateResponse,
)
from minikafka.protocol.api.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse
from minikafka.protocol.codec import decode
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.header import (
    decode_client_id,
    decode_request_start,
    has_flexible_request_header,
)
from minikafka.testing.ports import ReservedPorts

from ..support.certificates import authority_pem, server_context
from .scripted_broker import API_VERSIONS, PRODUCE, frame_of

HANDSHAKE, AUTHENTICATE = 17, 36
USER, PASSWORD, TOKEN = "billing", 'pä\\ss "wörd";', "the.token"
MECHANISMS = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER")
SIZE = Struct(">i")


class SecureFront:
    """Its attributes may be changed; they count from the next start or authentication on."""

    def __init__(self, broker: str, protocol: str = "SASL_SSL", **certificate) -> None:
        self.protocol = protocol
        self.tls = server_context(**certificate) if protocol.endswith("SSL") else None
        self.mechanisms = list(MECHANISMS) if protocol.startswith("SASL") else []
        self.password = PASSWORD
        self.lifetime_ms = 0
        self.salt = os.urandom(16)
        self.logins: list[bytes] = []
        """The first message of each authentication."""
        self.broker_port = int(broker.rpartition(":")[2])
        self._reserved = ReservedPorts(1)
        (self.port,) = self._reserved.numbers
        self.bootstrap_servers = f"{HOST}:{self.port}"
        self._tasks: set[asyncio.Task] = set()

    def options(self, mechanism: str = "SCRAM-SHA-512", **changed) -> dict:
        """Return the options of a client."""
        return {
            "bootstrap_servers": self.bootstrap_servers,
            "security_protocol": self.protocol,
            "ssl_cadata": authority_pem(),
            "sasl_mechanism": mechanism,
            "sasl_plain_username": USER,
            "sasl_plain_password": PASSWORD,
            "sasl_oauth_token_provider": lambda: TOKEN,
        } | changed

    async def __aenter__(self) -> SecureFront:
        self._server = await asyncio.start_server(self._accept, HOST, self.port, ssl=self.tls)
        return self

    async def __aexit__(self, *_) -> None:
        # asyncio leaks a socket that it has accepted if the server closes in the same iteration.
        for listener in self._server.sockets:
            asyncio.get_running_loop().remove_reader(listener)
        await asyncio.sleep(0)
        self._server.close()
        await self.hang_up()

    async def hang_up(self) -> None:
        """Close all connections."""
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    def _accept(self, reader, writer) -> None:
        if not self._server.is_serving():  # The handshake has outlasted it.
            writer.transport.abort()
            return
        task = asyncio.create_task(self._serve(reader, writer))
        self._tasks.add(task)
        task.add_done_callback(lambda _: (self._tasks.discard(task), writer.transport.abort()))

    async def _serve(self, reader, writer) -> None:
        from_broker, to_broker = await asyncio.open_connection(HOST, self.broker_port)
        session = _Session(self)
        with contextlib.suppress(EOFError, OSError, ssl.SSLError), contextlib.closing(to_broker):
            while frame := await _read_frame(reader):
                key, version, correlation_id = decode_request_start(memoryview(frame))
                if key in (HANDSHAKE, AUTHENTICATE):
                    writer.write(frame_of(session.answer(key, frame), version, correlation_id))
                    continue
                if key != API_VERSIONS and not session.is_valid:
                    return
                to_broker.write(SIZE.pack(len(frame)) + frame)
                if key != PRODUCE or _decode(ProduceRequest, frame).acks:
                    writer.write(self._changed(key, version, await _read_frame(from_broker)))

    def _changed(self, key: int, version: int, frame: bytes) -> bytes:
        if key == API_VERSIONS:
            response, _ = decode(ApiVersionsResponse, memoryview(frame), version, SIZE.size)
            response.api_keys += [
                ApiVersion(api_key=HANDSHAKE, min_version=0, max_version=1),
                ApiVersion(api_key=AUTHENTICATE, min_version=0, max_version=2),
            ]
            return frame_of(response, version, *SIZE.unpack_from(frame))
        theirs, ours = (HOST.encode() + SIZE.pack(each) for each in (self.broker_port, self.port))
        return SIZE.pack(len(frame)) + frame.replace(theirs, ours)


class _Session:
    def __init__(self, front: SecureFront) -> None:
        self._front = front
        self._end_s = 0.0 if front.mechanisms else float("inf")
        self._mechanism = ""
        self._scram: scram.ScramServer | None = None

    @property
    def is_valid(self) -> bool:
        return asyncio.get_running_loop().time() < self._end_s

    def answer(self, key: int, frame: bytes):
        front = self._front
        if key == HANDSHAKE:
            if not front.mechanisms:
                return SaslHandshakeResponse(error_code=ErrorCode.ILLEGAL_SASL_STATE, mechanisms=[])
            self._mechanism = _decode(SaslHandshakeRequest, frame).mechanism
            self._scram, self._end_s = None, 0.0
            is_known = self._mechanism in front.mechanisms
            code = 0 if is_known else ErrorCode.UNSUPPORTED_SASL_MECHANISM
            return SaslHandshakeResponse(error_code=code, mechanisms=front.mechanisms)
        try:
            message = self._step(bytes(_decode(SaslAuthenticateRequest, frame).auth_bytes))
        except sasl.SaslError:
            code = ErrorCode.SASL_AUTHENTICATION_FAILED
            return SaslAuthenticateResponse(error_code=code, auth_bytes=b"")
        return SaslAuthenticateResponse(
            error_code=0, auth_bytes=message, session_lifetime_ms=front.lifetime_ms
        )

    def _step(self, message: bytes) -> bytes:
        front, mechanism, answer = self._front, self._mechanism, b""
        if self._scram is not None:
            answer = self._scram.verify(message)
        else:
            front.logins.append(message)
            if mechanism in scram.HASHES:
                self._scram = scram.ScramServer(mechanism, "server")
                self._scram.read_first(message)
                salting = front.salt, scram.MIN_ITERATIONS
                salted = scram.salt_password(mechanism, front.password, *salting)
                return self._scram.challenge(scram.credential_of(mechanism, salted, *salting))
            if mechanism == "OAUTHBEARER" and f"Bearer {TOKEN}\x01".encode() not in message:
                return b'{"status":"invalid_token"}'
            if mechanism == "PLAIN" and sasl.read_plain_message(message) != (USER, front.password):
                raise sasl.SaslError
        self._end_s = asyncio.get_running_loop().time() + (front.lifetime_ms / 1000 or float("inf"))
        return answer


async def _read_frame(reader: asyncio.StreamReader) -> bytes:
    (size,) = SIZE.unpack(await reader.readexactly(SIZE.size))
    return await reader.readexactly(size) if 0 < size < 100 << 20 else b""


def _decode(request_class: type, frame: bytes):
    view = memoryview(frame)
    version = decode_request_start(view).api_version
    _, position = decode_client_id(view, has_flexible_request_header(request_class, version))
    return decode(request_class, view, version, position)[0]
