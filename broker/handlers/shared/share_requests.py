"""What ShareFetch and ShareAcknowledge have in common: the session, and the acknowledgements.

A request applies its acknowledgements when it arrives, and continues when they are replicated.
After CONFIRM_TIMEOUT_MS it reports REQUEST_TIMED_OUT for those that are not; they may still count.
"""

from abc import ABC, abstractmethod
from dataclasses import replace
from functools import partial
from typing import Any, TypeAlias

from ....protocol.api.share_acknowledge import RENEW, ShareAcknowledgeRequest
from ....protocol.api.share_fetch import CLOSE_EPOCH, OPEN_EPOCH, ShareFetchRequest
from ....protocol.errors import ErrorCode
from ...controller.features import finalized_version
from ...coordinator.registry import SHARE_VERSION
from ...replica.manager import Unserved
from ...replica.partition import NO_LEADER, Partition
from ...requests.context import Context
from ...requests.exchange import Exchange
from ...requests.permissions import READ, TOPIC
from ...share.partition import NO_LOCKS
from ...share.sessions import ShareSession
from ...share.state import SharePartitionKey
from ...share.window import Acknowledgement, Refusal
from .topics import LeaderHints, find_replica

CONFIRM_TIMEOUT_MS = 15_000
"""Maximum wait for the share coordinator: longer than its failover, shorter than the request
timeout of clients."""
MAX_MEMBER_ID_CHARACTERS = 36
_UNCONFIRMED = Refusal(ErrorCode.REQUEST_TIMED_OUT, "the share coordinator has not confirmed it")

Request: TypeAlias = ShareFetchRequest | ShareAcknowledgeRequest


def find_session(request: Request, client_id: str, context: Context) -> ShareSession | Refusal:
    """Open or continue the share session of a request."""
    group_id, member_id = request.group_id, request.member_id
    if not group_id or not member_id or len(member_id) > MAX_MEMBER_ID_CHARACTERS:
        limit = MAX_MEMBER_ID_CHARACTERS
        message = f"the request needs a group id, and a member id of at most {limit} characters"
        return Refusal(ErrorCode.INVALID_REQUEST, message)
    sessions = context.shares.sessions
    if request.share_session_epoch != OPEN_EPOCH:
        session = sessions.resume(group_id, member_id, request.share_session_epoch)
    elif not finalized_version(context.controller.image, SHARE_VERSION):
        message = "share groups need a newer release on all brokers"
        return Refusal(ErrorCode.UNSUPPORTED_VERSION, message)
    elif isinstance(request, ShareAcknowledgeRequest):
        return Refusal(ErrorCode.INVALID_SHARE_SESSION_EPOCH, "only ShareFetch opens a session")
    elif any(each.acknowledgement_batches for topic in request.topics for each in topic.partitions):
        return Refusal(ErrorCode.INVALID_REQUEST, "session epoch 0 allows no acknowledgements")
    else:
        session = sessions.open(group_id, member_id, client_id)
    return Refusal(session) if isinstance(session, ErrorCode) else session


class ShareRequest(ABC):
    """A request of a share session. It is its own `purgatory.Wait`, for its timeouts."""

    def __init__(self, exchange: Exchange, session: ShareSession, context: Context) -> None:
        self._exchange = exchange
        self._session = session
        self._context = context
        self._leader = context.shares
        self._ticket = self._leader.take_ticket()
        self._results: dict[SharePartitionKey, Refusal] = {}
        """The result of the acknowledgements of each partition."""
        self._unconfirmed = 0
        self._wait_number: int | None = None
        self._is_over = False

    def start(self, request: Request) -> None:
        """Apply the acknowledgements; `_acknowledged` follows when their results are known."""
        session, on_close = self._session, self._exchange.session.on_close
        on_close[session] = partial(self._leader.close_session, session)
        session.unbind = partial(on_close.pop, session, None)
        self._exchange.when_lost(self._end)
        self._context.replicas.check_lease()
        for key, batches in self._acknowledgements(request).items():
            self._results[key] = self._acknowledge(key, batches, request.is_renew_ack)
        if request.share_session_epoch == CLOSE_EPOCH or self._exchange.is_lost:
            self._leader.close_session(session)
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
        partition = self._find(key)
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

    def _find(self, key: SharePartitionKey) -> Partition | ErrorCode:
        """Return the partition, or an error if it is denied or not led by this node."""
        topic = self._context.controller.image.topic_by_id(key.topic_id)
        if topic is None:
            return ErrorCode.UNKNOWN_TOPIC_ID
        if error := self._exchange.session.access.refuse(READ, TOPIC, topic.name):
            return error
        partition = find_replica(topic, key.partition, self._context.replicas)
        if isinstance(partition, Unserved):
            return partition.error_code
        is_served = partition.is_leader and partition.topic_id == key.topic_id
        if not is_served or self._leader.is_stopped:
            return ErrorCode.NOT_LEADER_OR_FOLLOWER
        return partition

    def _respond(self, response: Any, endpoint_class: type[Any]) -> None:
        """Add the lock duration and the hints at other leaders (KIP-951), and send the response."""
        context, hints = self._context, LeaderHints(self._exchange, self._context)
        for topic in response.responses:
            for each in topic.partitions:
                errors = each.error_code, getattr(each, "acknowledge_error_code", 0)
                if ErrorCode.NOT_LEADER_OR_FOLLOWER in errors:
                    leader_id, epoch = hints.leader_of("", topic.topic_id, each.partition_index)
                    # A leader that was fenced or has no lease does not know its successor yet.
                    if leader_id not in (context.config.node_id, NO_LEADER):
                        each.current_leader = replace(
                            each.current_leader, leader_id=leader_id, leader_epoch=epoch
                        )
        response.node_endpoints = [
            endpoint_class(node_id=each.node_id, host=each.host, port=each.port)
            for each in hints.endpoints()
            if each.node_id != context.config.node_id
        ]
        config = context.live.of_group(self._session.group_id)
        response.acquisition_lock_timeout_ms = config.share_record_lock_duration_ms
        self._end()
        self._exchange.answer(response)

    def _end(self) -> None:
        """Stop all waiting: the response is ready, or the client has disconnected."""
        self._is_over, self._unconfirmed = True, 0
        self._exchange.cancel = None
        self._set_timeout(None)

    def _set_timeout(self, timeout_ms: int | None) -> None:
        """Call `finish` after this time instead of the earlier one; None for never."""
        replicas = self._context.replicas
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
        self._exchange.fail(error)
