"""ShareAcknowledge: accept, release, reject or renew records; respond when that is replicated."""

from ...protocol.api.share_acknowledge import (
    ACCEPT,
    ShareAcknowledgeRequest,
    ShareAcknowledgeResponse,
    ShareAcknowledgeResponseNodeEndpoint,
    ShareAcknowledgeResponsePartition,
    ShareAcknowledgeResponseTopic,
)
from ...protocol.errors import Refusal
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..share.request import ShareRequest
from .shared.share_requests import ShareClient, find_session


def handle(
    exchange: Exchange, request: ShareAcknowledgeRequest, context: Context
) -> ShareAcknowledgeResponse | None:
    """Return an error of the whole request, or None if the response follows."""
    # A large request blocks its connection until the response, so it must not wait for a fetch.
    only_accepts = not exchange.memory_bytes and _types_in(request) == {ACCEPT}
    session = find_session(request, exchange.client_id, context, only_accepts=only_accepts)
    if isinstance(session, Refusal):
        return ShareAcknowledgeResponse(
            error_code=session.error_code, error_message=session.message, responses=[]
        )
    client = ShareClient(exchange, session, context)
    ShareAcknowledge(client, session, context.shares).start(request)
    return None


def _types_in(request: ShareAcknowledgeRequest) -> set[int]:
    return {
        kind
        for topic in request.topics
        for partition in topic.partitions
        for batch in partition.acknowledgement_batches
        for kind in batch.acknowledge_types
    }


class ShareAcknowledge(ShareRequest):
    """A request that only acknowledges."""

    def _acknowledged(self) -> None:
        topics: dict[bytes, list[ShareAcknowledgeResponsePartition]] = {}
        for key, (error_code, message) in self._results.items():
            result = ShareAcknowledgeResponsePartition(
                partition_index=key.partition, error_code=error_code, error_message=message
            )
            topics.setdefault(key.topic_id, []).append(result)
        responses = [
            ShareAcknowledgeResponseTopic(topic_id=topic_id, partitions=partitions)
            for topic_id, partitions in topics.items()
        ]
        response = ShareAcknowledgeResponse(error_code=0, responses=responses)
        self._respond(response, ShareAcknowledgeResponseNodeEndpoint)
        if self._session.interrupt is not None:  # The response waits for that of a fetch.
            self._client.unblock()
