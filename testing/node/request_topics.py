"""Finds out whether a request names a topic, for the faults that select one."""

from typing import Any, Final

from ...broker.handlers.fetch import FIRST_VERSION_WITH_TOPIC_IDS
from ...broker.replica.fetch_sessions import FetchSession
from ...broker.requests.context import Context
from ...broker.requests.exchange import Exchange
from ...protocol.api.fetch import FetchRequest
from ...protocol.primitives import ZERO_UUID

TOPIC_FIELDS: Final = {
    "Produce": ("topic_data", "name"),
    "Fetch": ("topics", "topic"),
    "ListOffsets": ("topics", "name"),
    "Metadata": ("topics", "name"),
    "OffsetCommit": ("topics", "name"),
    "TxnOffsetCommit": ("topics", "name"),
    "CreateTopics": ("topics", "name"),
}
"""For each API, the field with its list of topics, and the field with the name of each."""


def names_topic(api: str, topic: str, exchange: Exchange, request: Any, context: Context) -> bool:
    """Return whether a request of one of the TOPIC_FIELDS names the topic, also by its id."""
    list_field, name_field = TOPIC_FIELDS[api]
    entries: list[Any] = [*(getattr(request, list_field) or ())]
    if isinstance(request, FetchRequest):
        entries += _session_of(exchange, request, context)
    names = context.controller.image.topic_names
    return any(
        topic == (getattr(each, name_field) or names.get(getattr(each, "topic_id", ZERO_UUID)))
        for each in entries
    )


def _session_of(
    exchange: Exchange, request: FetchRequest, context: Context
) -> FetchSession | tuple[()]:
    """Return the partitions that a fetch includes without listing them again (KIP-227)."""
    uses_topic_ids = exchange.version >= FIRST_VERSION_WITH_TOPIC_IDS
    session = context.fetch_sessions.find(
        request.session_id, request.session_epoch, uses_topic_ids, exchange.session.principal
    )
    return session if isinstance(session, FetchSession) else ()
