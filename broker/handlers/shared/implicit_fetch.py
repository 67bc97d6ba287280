"""An optimisation: a fetch without a session repeats the answers for its idle partitions.

`replica/implicit_sessions.py` knows which partitions are idle. This module ties such a session to a
connection, and adds the idle partitions to a response.
"""

from collections.abc import Iterable
from functools import partial
from typing import Any

from ....protocol.api.fetch import (
    ANY_REPLICA_ID,
    FetchRequest,
    FetchResponse,
    FetchResponsePartition,
    FetchResponseTopic,
)
from ....protocol.codec import encode_element
from ...replica.fetch_sessions import FINAL_EPOCH, SessionPartition
from ...replica.implicit_sessions import ImplicitSession
from ...requests.context import Context
from ...requests.exchange import Exchange

MIN_PARTITIONS = 3
"""A fetch of fewer partitions gains too little from an implicit session."""


def applies(exchange: Exchange, request: FetchRequest) -> bool:
    """Return whether a consumer's request should use the implicit session of its connection."""
    return (
        request.session_epoch == FINAL_EPOCH
        and sum([len(topic.partitions) for topic in request.topics]) >= MIN_PARTITIONS
        # Such a client also reads from followers, which do not notify sessions of new records.
        and ANY_REPLICA_ID not in (request.replica_id, request.replica_state.replica_id)
        and not exchange.is_lost  # Nothing would close the session.
    )


def open_session(exchange: Exchange, request: FetchRequest, context: Context) -> ImplicitSession:
    """Return the connection's implicit session, with the partitions of this request."""
    client, sessions = exchange.session, context.implicit_sessions
    session = client.implicit_session
    if session is None:
        session = client.implicit_session = ImplicitSession()
        client.on_close[session] = partial(sessions.close, session)
    sessions.take(session)
    session.replace(request.topics, (exchange.version, request.isolation_level))
    return session


def with_idle_partitions(
    session: ImplicitSession,
    read: Iterable[tuple[SessionPartition, FetchResponsePartition]],
    version: int,
) -> list[FetchResponseTopic]:
    """Return the answers for all partitions: those just `read`, and the saved ones of the others.

    The session must have noted the new answers, so that it knows which partitions have settled.
    """
    answers: dict[SessionPartition, FetchResponsePartition | bytes] = {}
    for wanted, answer in read:
        if wanted in session.moved:
            answers[wanted] = answer
        else:
            answers[wanted] = wanted.idle_answer = encode_element(FetchResponse, answer, version)
    topics: list[FetchResponseTopic] = []
    partitions: list[Any] = []
    name = topic_id = None
    for wanted in session:
        if wanted.topic != name or wanted.topic_id != topic_id:
            name, topic_id, partitions = wanted.topic, wanted.topic_id, []
            topics.append(FetchResponseTopic(topic=name, topic_id=topic_id, partitions=partitions))
        partitions.append(answers[wanted] if wanted in answers else wanted.repeat_answer())
    return topics
