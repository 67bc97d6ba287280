"""What ShareFetch and ShareAcknowledge have in common: the session, and the acknowledgements.

A request applies its acknowledgements when it arrives, and continues when they are replicated.
After CONFIRM_TIMEOUT_MS it reports REQUEST_TIMED_OUT for those that are not; they may still count.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable
from functools import partial
from typing import Any, Protocol

from ...protocol.api.share_acknowledge import RENEW, ShareAcknowledgeRequest
from ...protocol.api.share_fetch import CLOSE_EPOCH, ShareFetchRequest
from ...protocol.errors import ErrorCode, Refusal
from ..log.files import CorruptLog, StorageError
from ..replica.partition import Partition
from .leader import ShareLeader
from .partition import NO_LOCKS, SharePartition
from .sessions import ShareSession
from .state import SharePartitionKey
from .window import Acknowledgement

CONFIRM_TIMEOUT_MS = 15_000
"""Maximum wait for the share coordinator: longer than its failover, shorter than the request
timeout of clients."""
_UNCONFIRMED = Refusal(ErrorCode.REQUEST_TIMED_OUT, "the share coordinator has not confirmed it")

Request = ShareFetchRequest | ShareAcknowledgeRequest


class Client(Protocol):
    """The sender of a request: its connection, its permissions and its limits."""

    @property
    def is_lost(self) -> bool:
        """Whether the client has disconnected."""
        ...

    @property
    def max_wait_ms(self) -> int:
        """The broker's limit for the wait of a fetch."""
        ...

    @property
    def max_bytes(self) -> int:
        """The broker's limit for the records of a fetch."""
        ...

    def watch(self, on_lost: Callable[[], None]) -> None:
        """Call `on_lost` and close the share session when the client disconnects."""

    def unwatch(self) -> None:
        """Forget `on_lost`; the share session still ends with the connection."""

    def unblock(self) -> None:
        """Let the connection's later requests run before this one's response is sent."""

    def find(self, key: SharePartitionKey) -> Partition | ErrorCode:
        """Return the partition, or an error if it is denied or not led by this node."""
        ...

    def unreadable(self, share: SharePartition, error: CorruptLog | StorageError) -> ErrorCode:
        """Report a failed read, and return its error code."""
        ...

    def respond(self, response: Any, endpoint_class: type[Any]) -> None:
        """Complete the response, and send it."""

    def fail(self, error: Exception) -> None:
        """Close the connection."""


class ShareRequest(ABC):
    """A request of a share session. It is its own `purgatory.Wait`, for its timeouts."""

    def __init__(self, client: Client, session: ShareSession, leader: ShareLeader) -> None:
        self._client = client
        self._session = session
        self._leader = leader
        self._ticket = self._leader.take_ticket()
        self._results: dict[SharePartitionKey, Refusal] = {}
        """The result of the acknowledgements of each partition."""
        self._unconfirmed = 0
        self._wait_number: int | None = None
        self._is_over = False

    def start(self, request: Request) -> None:
        """Apply the acknowledgements; `_acknowledged` follows when their results are known."""
        self._client.watch(self._end)
        self._leader.replicas.lease.check()
        for key, batches in self._acknowledgements(request).items():
            self._results[key] = self._acknowledge(key, batches, request.is_renew_ack)
        if request.share_session_epoch == CLOSE_EPOCH or self._client.is_lost:
            self._leader.close_session(self._session)
        if self._unconfirmed:
            self._set_timeout(CONFIRM_TIMEOUT_MS)
        else:
            self._acknowledged()

    def _acknowledgements(self, request: Request) -> dict[SharePartitionKey, list[Acknowledgement]]:
        found: dict[SharePartitionKey, list[Acknowledgement]] = {}
        for topic in request.topics:
            for each in topic.partitions:
                if each.acknowledgement_batches:
                    key = self._key(topic.topic_id, each.partition_index)
                    found.setdefault(key, []).extend(
                        (batch.first_offset, batch.last_offset, batch.acknowledge_types)
                        for batch in each.acknowledgement_batches
                    )
        return found

    def _acknowledge(
        self, key: SharePartitionKey, batches: list[Acknowledgement], may_renew: bool
    ) -> Refusal:
        partition = self._client.find(key)
        if isinstance(partition, ErrorCode):
            return Refusal(partition)
        if not may_renew and any(RENEW in types for _, _, types in batches):
            return Refusal(ErrorCode.INVALID_REQUEST, "a renewal needs is_renew_ack")
        share = self._leader.find(key)
        if share is None:
            return NO_LOCKS
        if refusal := share.acknowledge(self._session.member_id, batches):
            return refusal
        self._unconfirmed += 1
        share.confirm(partial(self._confirmed, key))
        return _UNCONFIRMED

    def _confirmed(self, key: SharePartitionKey, error: ErrorCode) -> None:
        if self._unconfirmed:
            self._results[key] = Refusal(error)
            self._unconfirmed -= 1
            if not self._unconfirmed:
                self._set_timeout(None)
                self._acknowledged()

    @abstractmethod
    def _acknowledged(self) -> None:
        """Continue after the acknowledgements; `_results` is final."""

    def _key(self, topic_id: bytes, index: int) -> SharePartitionKey:
        return SharePartitionKey(self._session.group_id, topic_id, index)

    def _respond(self, response: Any, endpoint_class: type[Any]) -> None:
        self._end()
        self._client.respond(response, endpoint_class)

    def _end(self) -> None:
        """Stop all waiting: the response is ready, or the client has disconnected."""
        self._is_over, self._unconfirmed = True, 0
        self._client.unwatch()
        self._set_timeout(None)

    def _set_timeout(self, timeout_ms: int | None) -> None:
        """Call `finish` after this time instead of the earlier one; None for never."""
        replicas = self._leader.replicas
        if self._wait_number is not None:
            replicas.cancel(self._wait_number)
        self._wait_number = None if timeout_ms is None else replicas.park(self, (), timeout_ms)

    def is_ready(self) -> bool:
        """Return False: the purgatory only keeps the timeout."""
        return False

    def finish(self) -> None:
        """Continue without the confirmations that are missing."""
        self._unconfirmed = 0
        self._acknowledged()

    def fail(self, error: Exception) -> None:
        """Close the connection because the response could not be created."""
        self._end()
        self._client.fail(error)
