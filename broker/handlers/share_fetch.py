"""ShareFetch: acknowledge records, then acquire others or wait for some (KIP-932).

`share/fetch.py` has the steps after the session is found.

Left out: `batch_size`. Kafka uses it to divide its state, which is kept by ranges here.
"""

import asyncio

from ...protocol.api.share_fetch import (
    BATCH_OPTIMIZED,
    RECORD_LIMIT,
    ShareFetchRequest,
    ShareFetchResponse,
)
from ...protocol.errors import ErrorCode, Refusal
from ..metadata.image import Image
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..share.fetch import ShareFetch
from ..share.sessions import MAX_UNKNOWN_PARTITIONS, ShareSession
from .shared.share_requests import ShareClient, find_session

MAX_REFUSAL_DELAY_MS = 500


def handle(
    exchange: Exchange, request: ShareFetchRequest, context: Context
) -> ShareFetchResponse | None:
    """Return an error of the whole request, or None if the response follows."""
    session = _refuse(request) or find_session(request, exchange.client_id, context)
    if isinstance(session, ShareSession):
        if _has_room(session, request, context.controller.image):
            client = ShareClient(exchange, session, context)
            ShareFetch(client, request, session, context.shares).start(request)
            return None
        context.shares.close_session(session)
        message = f"the session has more than {MAX_UNKNOWN_PARTITIONS} unknown partitions"
        session = Refusal(ErrorCode.SHARE_SESSION_LIMIT_REACHED, message)
    response = ShareFetchResponse(
        error_code=session.error_code,
        error_message=session.message,
        acquisition_lock_timeout_ms=0,
        responses=[],
    )
    if session.error_code is not ErrorCode.SHARE_SESSION_LIMIT_REACHED:
        return response
    # Clients try again at once.
    delay_ms = min(request.max_wait_ms, MAX_REFUSAL_DELAY_MS)
    exchange.answer_later(asyncio.sleep(delay_ms / 1000, response))
    return None


def _refuse(request: ShareFetchRequest) -> Refusal | None:
    if request.share_acquire_mode not in (BATCH_OPTIMIZED, RECORD_LIMIT):
        message = f"unknown share acquire mode {request.share_acquire_mode}"
        return Refusal(ErrorCode.INVALID_REQUEST, message)
    limits = request.max_wait_ms, request.min_bytes, request.max_bytes, request.max_records
    if request.is_renew_ack and any(limits):
        message = "with is_renew_ack, max_wait_ms, min_bytes, max_bytes and max_records must be 0"
        return Refusal(ErrorCode.INVALID_REQUEST, message)
    return None


def _has_room(session: ShareSession, request: ShareFetchRequest, image: Image) -> bool:
    """Return False if the request adds too many unknown partitions to those of its session."""
    unknown = {
        (topic.topic_id, each.partition_index)
        for topic in request.topics
        for each in topic.partitions
        if not image.has_partition(topic.topic_id, each.partition_index)
    }
    if unknown:
        unknown.update(key[1:] for key in session.partitions if not image.has_partition(*key[1:]))
    return len(unknown) <= MAX_UNKNOWN_PARTITIONS
