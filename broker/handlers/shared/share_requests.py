"""Connects ShareFetch and ShareAcknowledge to `share/request.py`: the session, and the client."""

import logging
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any

from ....protocol.api.share_acknowledge import ShareAcknowledgeRequest
from ....protocol.api.share_fetch import OPEN_EPOCH
from ....protocol.errors import ErrorCode, Refusal
from ...log.files import CorruptLog, StorageError
from ...replica.manager import Unserved
from ...replica.partition import NO_LEADER, Partition
from ...requests.context import Context
from ...requests.exchange import Exchange
from ...requests.permissions import READ, TOPIC
from ...share.partition import SharePartition
from ...share.request import Request
from ...share.sessions import ShareSession
from ...share.state import SharePartitionKey
from .fetch_responses import MAX_WAIT_MS
from .topics import LeaderHints, find_replica, unreadable

MAX_MEMBER_ID_CHARACTERS = 36

log = logging.getLogger("minikafka.share")


def find_session(
    request: Request, client_id: str, context: Context, *, only_accepts: bool = False
) -> ShareSession | Refusal:
    """Open or continue the share session of a request."""
    group_id, member_id = request.group_id, request.member_id
    if not group_id or not member_id or len(member_id) > MAX_MEMBER_ID_CHARACTERS:
        limit = MAX_MEMBER_ID_CHARACTERS
        message = f"the request needs a group id, and a member id of at most {limit} characters"
        return Refusal(ErrorCode.INVALID_REQUEST, message)
    sessions = context.shares.sessions
    if request.share_session_epoch != OPEN_EPOCH:
        epoch = request.share_session_epoch
        session = sessions.resume(group_id, member_id, epoch, only_accepts=only_accepts)
    elif isinstance(request, ShareAcknowledgeRequest):
        return Refusal(ErrorCode.INVALID_SHARE_SESSION_EPOCH, "only ShareFetch opens a session")
    elif any(each.acknowledgement_batches for topic in request.topics for each in topic.partitions):
        return Refusal(ErrorCode.INVALID_REQUEST, "session epoch 0 allows no acknowledgements")
    else:
        session = sessions.open(group_id, member_id, client_id)
    return Refusal(session) if isinstance(session, ErrorCode) else session


class ShareClient:
    """The `Client` of a request that has arrived over a connection."""

    max_wait_ms = MAX_WAIT_MS

    def __init__(self, exchange: Exchange, session: ShareSession, context: Context) -> None:
        self._exchange = exchange
        self._session = session
        self._context = context
        self._leader = context.shares

    @property
    def is_lost(self) -> bool:
        """Whether the client has disconnected."""
        return self._exchange.is_lost

    @property
    def max_bytes(self) -> int:
        """The current value of fetch.max.bytes."""
        return self._context.config.fetch_max_bytes

    def watch(self, on_lost: Callable[[], None]) -> None:
        """Call `on_lost` and close the share session when the client disconnects."""
        session, on_close = self._session, self._exchange.session.on_close
        on_close[session] = partial(self._leader.close_session, session)
        session.unbind = partial(on_close.pop, session, None)
        self._exchange.when_lost(on_lost)

    def unwatch(self) -> None:
        """Forget `on_lost`."""
        self._exchange.cancel = None

    def unblock(self) -> None:
        """Let the connection's later requests run before this one's response is sent."""
        if not self._exchange.memory_bytes:  # Only the memory of a blocking request is counted.
            self._exchange.session.end_share_fetch = self._session.end_fetch
            self._exchange.unblock()

    def find(self, key: SharePartitionKey) -> Partition | ErrorCode:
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

    def unreadable(self, share: SharePartition, error: CorruptLog | StorageError) -> ErrorCode:
        """Log and count a failed read, and return its error code."""
        message = "cannot read %s for a share group: %s"
        self._context.refusals.warn(log, share.key, message, share.partition, error)
        share.partition.counters.failed_fetches += 1
        return unreadable(share.partition, error)

    def respond(self, response: Any, endpoint_class: type[Any]) -> None:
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
        self._exchange.answer(response)

    def fail(self, error: Exception) -> None:
        """Close the connection because the response could not be created."""
        self._exchange.fail(error)
