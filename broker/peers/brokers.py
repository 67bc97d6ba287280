"""Requests to other brokers, with several requests in flight on each connection.

A broker answers the requests of a connection in their order, and WriteTxnMarkers only when all
in-sync replicas have the markers. So each API has its own connection to a broker. Otherwise, one
slow replica would delay the first batches of all other transactions.

A connection is made when it is needed, and again after a failure. All requests that need it share
one attempt and its error, so that none waits for a silent broker more than once. `Brokers`
does not repeat a request without a response: only the caller knows whether that is useful.

A broker that hangs keeps its connections open. When another one has taken over its partitions, its
requests end without a response, so that the callers can turn to the new leader.

A machine that loses its power closes no connection either, and its broker may return on another
one. So a connection serves only the registration of the broker for which it was opened.

A single connection may also die in silence, which looks like a slow broker. So a request gets
USUAL_TIMEOUT_MS, and the whole time of its `Purpose` only after a slow or missing response.
"""

import asyncio
import logging
from collections.abc import Callable, Mapping
from typing import NamedTuple

from ...hosting.addresses import Address
from ...protocol.api import ApiKey, api_name
from ...protocol.errors import ErrorCode, KafkaError, error_class
from ...protocol.schema import schema_of
from ...transport.connection import Connection
from ...transport.connector import PLAINTEXT, Connector
from ...transport.errors import KafkaTimeout
from ..metadata.image import BrokerImage, TopicImage
from ..raft.messages import NO_NODE
from ..runtime.outcome import outcome
from ..runtime.patience import Patience
from ..runtime.refusal_log import RefusalLog

BrokerNotAvailable = error_class(ErrorCode.BROKER_NOT_AVAILABLE)
USUAL_TIMEOUT_MS = 7_000
"""A little more than a coordinator usually waits for its replicas."""
SLOWNESS_MEMORY_MS = 10_000
"""Time after a slow response in which further requests wait longer; it covers their retries."""

log = logging.getLogger("minikafka.coordinator")


class Purpose(NamedTuple):
    """What a set of connections is for, and how long its requests wait."""

    client_id: str
    """`{node_id}` stands for the id of this node."""
    connect_timeout_ms: int
    """For each round trip of a new connection."""
    response_timeout_ms: int
    on_failure: Callable[[int, object], None] | None = None
    """Gets the broker's id and the reason, in place of a warning in the log."""


COORDINATION = Purpose("broker-{node_id}-coordinators", 5_000, 30_000)
"""For groups and transactions; the time for a response is Kafka's request.timeout.ms."""


class Brokers:
    """Sends requests to other brokers; `address_of` returns None for an unknown one."""

    def __init__(
        self,
        node_id: int,
        address_of: Callable[[int], Address | None],
        loop: asyncio.AbstractEventLoop,
        connector: Connector = PLAINTEXT,
        purpose: Purpose = COORDINATION,
        registered: Mapping[int, BrokerImage] | None = None,
    ) -> None:
        """`registered` is the table of brokers in the metadata image."""
        self._registered: Mapping[int, BrokerImage] = {} if registered is None else registered
        self._client_id = purpose.client_id.format(node_id=node_id)
        self._purpose = purpose
        self._connector = connector
        self._address_of = address_of
        self._loop = loop
        self._connections: dict[tuple[int, type], asyncio.Task[Connection]] = {}
        """The last attempt to connect, by broker id and class of the requests."""
        self._epochs: dict[tuple[int, type], int | None] = {}
        """The broker's epoch at the time of each of these attempts."""
        self._patience: dict[tuple[int, type], Patience] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self._waiting: dict[asyncio.Timeout, Callable[[], bool]] = {}
        """The timeouts with which `leaders_changed` ends requests, and the `is_leader` of each."""
        self._failures = RefusalLog(loop.time)

    def send[T](
        self,
        broker_id: int,
        request: object,
        response_class: type[T],
        done: Callable[[T | None], None],
        is_leader: Callable[[], bool],
        version: int | None = None,
    ) -> None:
        """Send a request; `done` gets the response, or None if there was none.

        `is_leader` returns whether the broker still leads the partitions of the request; see
        `leaders_changed`. Without `version`, the newest one that both brokers know is used.
        """
        task = self._loop.create_task(
            self._send(broker_id, request, response_class, done, is_leader, version)
        )
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    def ask[T](
        self,
        broker_id: int,
        request: object,
        response_class: type[T],
        is_leader: Callable[[], bool] = lambda: True,
        version: int | None = None,
    ) -> asyncio.Future[T | None]:
        """Like `send`, for coroutines. Cancelling the future does not end the request."""
        return outcome(
            lambda done: self.send(broker_id, request, response_class, done, is_leader, version)
        )

    def ask_leader[T](
        self, topic: TopicImage, index: int, request: object, response_class: type[T]
    ) -> asyncio.Future[T | None]:
        """Ask the current leader of a partition, and wait only while it leads."""
        leader = topic.partitions[index].leader
        return self.ask(
            leader, request, response_class, lambda: topic.partitions[index].leader == leader
        )

    def leaders_changed(self) -> None:
        """Stop waiting for brokers that no longer lead the partitions of their requests.

        Call it after each change of the cluster's metadata.
        """
        for wait, is_leader in list(self._waiting.items()):
            if not is_leader():
                del self._waiting[wait]
                wait.reschedule(self._loop.time())

    async def stop(self) -> None:
        """Drop the requests that wait for a response, and close all connections."""
        tasks = [*self._tasks, *self._connections.values()]
        for task in tasks:
            task.cancel()
        if tasks:
            await asyncio.wait(tasks)
        for connection in map(_open_connection, self._connections.values()):
            if connection is not None:
                connection.abort("this node stops")

    async def _send[T](
        self,
        broker_id: int,
        request: object,
        response_class: type[T],
        done: Callable[[T | None], None],
        is_leader: Callable[[], bool],
        version: int | None,
    ) -> None:
        purpose = self._purpose
        response, wait = None, asyncio.timeout(None)
        self._waiting[wait] = is_leader
        try:
            async with wait:
                response = await self._request(broker_id, request, response_class, version)
        except (KafkaError, TimeoutError) as error:
            replaced = f"leadership has changed during the wait for broker {broker_id}"
            reason = error if isinstance(error, KafkaError) else replaced
            if purpose.on_failure is not None:
                purpose.on_failure(broker_id, reason)
            else:
                name = api_name(schema_of(type(request)).key)
                # After a change of the leader, the caller simply asks the new one.
                level = logging.WARNING if is_leader() else logging.INFO
                kind = broker_id, level
                self._failures.warn(log, kind, "%s failed: %s", name, reason, level=level)
        finally:
            self._waiting.pop(wait, None)
        done(response)

    async def _request[T](
        self, broker_id: int, request: object, response_class: type[T], version: int | None
    ) -> T:
        key = broker_id, type(request)
        connection = await self._connect(*key)
        patience = self._patience.setdefault(key, Patience(USUAL_TIMEOUT_MS, SLOWNESS_MEMORY_MS))
        began_ms, timeout_ms = self._loop.time() * 1000, self._purpose.response_timeout_ms
        if schema_of(type(request)).key != ApiKey.PRODUCE:  # Its retry may store records twice.
            timeout_ms = min(timeout_ms, patience.limit_ms(timeout_ms, began_ms))
        try:
            response = await connection.request(request, response_class, timeout_ms, version)
        except KafkaTimeout:  # Other errors, as of the requests behind this one, say nothing.
            patience.note(began_ms, self._loop.time() * 1000)
            raise
        patience.note(began_ms, self._loop.time() * 1000)
        return response

    async def _connect(self, broker_id: int, request_class: type) -> Connection:
        """Return the connection for an API; if there is none, open it, or wait until it is open."""
        key = broker_id, request_class
        attempt, broker = self._connections.get(key), self._registered.get(broker_id)
        epoch = None if broker is None else broker.epoch
        connection = _open_connection(attempt) if attempt is not None and attempt.done() else None
        if connection is not None and self._epochs[key] != epoch:
            connection.abort("the broker has restarted")
        if attempt is None or (attempt.done() and _open_connection(attempt) is None):
            self._epochs[key] = epoch
            attempt = self._connections[key] = self._loop.create_task(self._open(broker_id))
            # It may fail when no request waits for it any more. Asyncio would log its exception.
            attempt.add_done_callback(_open_connection)
        await asyncio.wait([attempt])  # Unlike `await attempt`, this does not cancel the attempt.
        return attempt.result()

    async def _open(self, broker_id: int) -> Connection:
        if broker_id == NO_NODE:
            raise BrokerNotAvailable("a partition that it needs has no leader at the moment")
        address = self._address_of(broker_id)
        if address is None:
            raise BrokerNotAvailable(f"the address of broker {broker_id} is unknown")
        return await self._connector.connect_peer(
            broker_id,
            *address,
            client_id=self._client_id,
            timeout_ms=self._purpose.connect_timeout_ms,
        )


def _open_connection(attempt: asyncio.Task[Connection]) -> Connection | None:
    """Return the connection of a finished attempt; None if it has failed or is closed."""
    if attempt.cancelled() or attempt.exception() is not None:
        return None
    connection = attempt.result()
    return None if connection.is_closed else connection
