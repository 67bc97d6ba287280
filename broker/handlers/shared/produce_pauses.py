"""Produce requests that pause: when they may, and how they keep their batches meanwhile."""

from ....protocol.api.produce import ProduceRequest
from ....protocol.errors import ErrorCode
from ...replica.manager import Unserved
from ...requests.context import Context
from .topics import find_replica, find_topic


class ProducePauses:
    """The pauses of a request between its batches; a `slicing.Pausable`."""

    __slots__ = ("_context", "_has_paused", "_may_pause", "_request")

    def __init__(self, request: ProduceRequest, context: Context) -> None:
        self._request = request
        self._context = context
        self._may_pause: bool | None = None
        self._has_paused = False

    def may_pause(self) -> bool:
        """Whether the request may pause; the end of its first time slice decides that."""
        if self._may_pause is None:
            self._may_pause = _is_fully_checked(self._request, self._context)
        return self._may_pause

    def pause(self) -> None:
        """Copy the batches at the first pause."""
        if not self._has_paused:
            self._has_paused = True
            copy_batches(self._request)

    def resume(self) -> bool:
        """Return True: the remaining batches are appended even if the client has disconnected."""
        return True


def pauses_of(request: ProduceRequest, context: Context) -> ProducePauses | None:
    """Return None for a request with one batch, which cannot pause and need not be timed."""
    topics = request.topic_data
    if len(topics) == 1 and len(topics[0].partition_data) == 1:
        return None
    return ProducePauses(request, context)


def copy_batches(request: ProduceRequest) -> None:
    """Let a request outlast its event: its batches are views of a buffer that is used again."""
    for topic in request.topic_data:
        for data in topic.partition_data:
            data.records = data.records and memoryview(bytearray(data.records))


def _is_fully_checked(request: ProduceRequest, context: Context) -> bool:
    """Whether the checks before the first append have covered all batches of the request.

    The ACLs are not checked for an unknown topic id, and a transaction is not verified for a
    partition that this node does not lead. Either could become writable during a pause.
    """
    for topic in request.topic_data:
        found = find_topic(context.controller.image, topic.name, topic.topic_id)
        if found is ErrorCode.UNKNOWN_TOPIC_ID:
            return False
        if request.transactional_id is not None:
            for data in topic.partition_data:
                partition = find_replica(found, data.index, context.replicas)
                if isinstance(partition, Unserved) or not partition.is_leader:
                    return False
    return True
