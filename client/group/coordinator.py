"""Finds the coordinator of a group or a transactional id, and sends requests to it.

A request is repeated after the errors that its table in `network.reactions` marks as retriable.
After a lost connection, or without a response, the coordinator is looked up again first.

So the coordinator may execute a request twice. That is harmless for commits, queries and deletions.
It is not for joining a group: `driver` calls `find`, and sends the request itself.
"""

import inspect
from collections.abc import Callable, Iterable
from typing import Final

from ...protocol.api import api_name
from ...protocol.api.find_coordinator import (
    GROUP,
    SHARE_GROUP,
    TRANSACTION,
    FindCoordinatorRequest,
    FindCoordinatorResponse,
)
from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.schema import schema_of
from ..errors import KafkaTimeout, is_cut_short, named, reason_of
from ..network.metadata import error_code_of
from ..network.network import ANY_NODE, CONNECT_MS, UNKNOWN_TOPIC_GRACE_MS, Network
from ..network.reactions import FIND_COORDINATOR, Reaction, Reactions

_FIRST_VERSION_WITH_KEY_LIST: Final = 4
_KINDS: Final = {GROUP: "group", TRANSACTION: "transactional id", SHARE_GROUP: "share partition"}


class Coordinator:
    """The coordinator of the group `key`, or of a transactional id with `key_type` TRANSACTION."""

    def __init__(self, network: Network, key: str, key_type: int = GROUP) -> None:
        """Use a started network; the coordinator is looked up at the first request."""
        self.key = key
        self.subject = f"{_KINDS[key_type]} {key!r}"
        """The group or transactional id in messages, such as "group 'billing'"."""
        self._key_type = key_type
        self._network = network
        self._node_id: int | None = None

    @property
    def node_id(self) -> int | None:
        """Return the last known coordinator; None if it has to be looked up."""
        return self._node_id if self._node_id in self._network.metadata.brokers else None

    @property
    def is_unreachable(self) -> bool:
        """Whether the client has no connection at all, or has failed to connect to this node."""
        node_id, network = self.node_id, self._network
        has_failed = node_id is not None and network.connection_error(node_id) is not None
        return has_failed or not network.is_connected

    def forget(self) -> None:
        """Look the coordinator up again before the next request: it moved, or cannot be reached."""
        self._node_id = None
        self._network.request_refresh()

    async def find(self, timeout_ms: int) -> int:
        """Return the coordinator's node id; raises KafkaTimeout or a non-retriable error."""
        deadline_ms = self._network.now_ms() + timeout_ms
        problem = ""
        while (node_id := self.node_id) is None:
            left_ms = deadline_ms - self._network.now_ms()
            if left_ms <= 0:
                raise KafkaTimeout(
                    f"no coordinator found for {self.subject} within {timeout_ms} ms; "
                    f"the last error: {problem or 'no broker answered'}"
                )
            attempt_ms = self._left_ms(deadline_ms)
            try:
                problem = await self._find_once(attempt_ms)
            except KafkaError as error:
                if not error.retriable:
                    raise
                if not problem or not is_cut_short(error, attempt_ms):
                    problem = named(error)
                self._network.retry_log.note("FindCoordinator", self.subject, error)
            if self.node_id is None:
                await self._pause(deadline_ms)
        return node_id

    async def request[T](
        self,
        request: object,
        response_class: type[T],
        timeout_ms: int,
        codes_of: Callable[[T], Iterable[int]],
        reactions: Reactions,
        max_version: int | None = None,
        backoff_ms: int | None = None,
    ) -> T:
        """Send a request, and repeat it while its response has a retriable error code.

        `backoff_ms` is the pause before a repetition, by default `retry_backoff_ms`.

        `request` may be a plain or async function that makes the request for a version. The caller
        handles the other error codes, and UNKNOWN_TOPIC_OR_PARTITION after UNKNOWN_TOPIC_GRACE_MS.
        Raises KafkaTimeout, which names the last error, or an error of the connection that is not
        retriable.
        """
        start_ms = self._network.now_ms()
        deadline_ms = start_ms + timeout_ms
        grace_end_ms = start_ms + UNKNOWN_TOPIC_GRACE_MS
        reason: KafkaError | None = None
        while True:
            left_ms = self._left_ms(deadline_ms)
            try:
                answer = await self._send(request, response_class, left_ms, max_version)
                retried = (each for each in codes_of(answer) if reactions[each].asks_again)
                code = error_code_of(next(retried, ErrorCode.NONE))
                is_unknown = code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
                if not code or (is_unknown and self._network.now_ms() >= grace_end_ms):
                    return answer
                error, reaction = KafkaError.of(code), reactions[code]
            except KafkaError as failure:
                if not failure.retriable:
                    raise
                error, reaction = failure, Reaction.FIND_COORDINATOR
            if reaction is Reaction.FIND_COORDINATOR:
                self.forget()
            reason = reason_of(reason, error, left_ms)
            api = api_name(schema_of(response_class).key)
            self._network.retry_log.note(api, self.subject, error)
            if self._network.now_ms() >= deadline_ms:
                raise KafkaTimeout(
                    f"no successful response from the coordinator of {self.subject} within "
                    f"{timeout_ms} ms; the last error: {named(reason)}"
                ) from error
            await self._pause(deadline_ms, backoff_ms)

    async def _send[T](
        self, request: object, response_class: type[T], timeout_ms: int, max_version: int | None
    ) -> T:
        """Send the request to the coordinator once."""
        deadline_ms = self._network.now_ms() + timeout_ms
        node_id = await self.find(timeout_ms)
        left_ms = self._left_ms(deadline_ms)
        connection = await self._network.connection(node_id, min(left_ms, CONNECT_MS))
        version = connection.version_of(response_class, max_version)
        asked = request(version) if callable(request) else request
        if inspect.isawaitable(asked):
            asked = await asked
        left_ms = self._left_ms(deadline_ms)
        with self._network.watch(connection):
            return await connection.request(asked, response_class, left_ms, version)

    def _left_ms(self, deadline_ms: int) -> int:
        """Return the timeout of one request: a silent broker must not use up all the time."""
        left_ms = max(deadline_ms - self._network.now_ms(), 1)
        return min(left_ms, self._network.settings.request_timeout_ms)

    async def _find_once(self, timeout_ms: int) -> str:
        """Send FindCoordinator to any broker once; return the reason if there is no result yet."""
        connection = await self._network.connection(ANY_NODE, timeout_ms)
        version = connection.version_of(FindCoordinatorRequest)
        request = FindCoordinatorRequest(key_type=self._key_type)
        if version < _FIRST_VERSION_WITH_KEY_LIST:
            request.key = self.key
        else:
            request.coordinator_keys = [self.key]
        with self._network.watch(connection):
            response = await connection.request(
                request, FindCoordinatorResponse, timeout_ms, version
            )
        for found in response.coordinators or [response]:
            if found.error_code:
                error = KafkaError.of(found.error_code, found.error_message or None)
                if not FIND_COORDINATOR[error.code].asks_again:
                    raise KafkaError.of(found.error_code, f"{self.subject}: {error}")
                return str(error)
            self._node_id = found.node_id
        if self.node_id is None:
            self._network.request_refresh()
        return f"broker {self._node_id} is not known yet"

    async def _pause(self, deadline_ms: int, backoff_ms: int | None = None) -> None:
        pause_ms = self._network.settings.retry_backoff_ms if backoff_ms is None else backoff_ms
        await self._network.changed.wait(min(deadline_ms, self._network.now_ms() + pause_ms))
