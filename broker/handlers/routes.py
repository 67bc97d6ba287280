"""The APIs that the broker supports: for each version, a decoder, a handler and an encoder.

    SERVED_VERSIONS   the supported versions, which ApiVersions returns
    find_route        finds the `Route` of a request
    FORWARDED         the APIs that only the active controller can handle (KIP-590)
    CHAPTERS          the APIs that `minikafka serve --chapter N` supports

`SERVED_VERSIONS` contains a version only if its handler implements all of it. Handlers and messages
are imported, and their codecs compiled, at the first request, so that a node starts quickly.

**Forwarding.** Any broker accepts a request for the active controller:

    client -> any broker -> Forward -> active controller: decodes, handles, encodes
    client <- that broker, once it has applied the change <- Forwarded

The controller handles the request as if the client had sent it there (`ForwardedExchange`). The
response waits until the client's broker has applied the change, for at most 15 s, so that the
client finds a new topic there. Without an active controller the broker tries again for a while. As
in Kafka, a request may therefore run twice: the client learns that the topic it creates exists.
After the timeout the handler runs on this broker and returns NOT_CONTROLLER for each part; clients
then retry.

**Chapters.** The broker of a chapter of the tutorials neither advertises nor serves the APIs of
later chapters. An API belongs to the chapter that explains it or its subject. Some
come earlier because ordinary clients need them. Fetch is in chapter 5: librdkafka sends the current
record format only to brokers that support Fetch 4. And in chapter 6, consumers without a group can
already commit offsets, and find the coordinator for it.
"""

import asyncio
import functools
from collections.abc import Callable, Coroutine, Mapping
from contextlib import suppress
from dataclasses import dataclass
from importlib import import_module
from struct import error as struct_error
from typing import Any, cast

from ...protocol.api import API_MODULES, request_class, response_class
from ...protocol.codec import decode, decoder_of, encode, encoder_of
from ...protocol.control import Forward, Forwarded, Refused
from ...protocol.errors import ErrorCode
from ...protocol.header import has_flexible_request_header, has_flexible_response_header
from ...protocol.primitives import ProtocolError
from ..controller.controller import ControllerUnavailable
from .context import Context
from .exchange import Exchange, Handle, Route

PRODUCE_KEY = 0
FETCH_KEY = 1
SERVED_VERSIONS: dict[int, tuple[int, int]] = {
    0: (3, 13),  # Produce
    1: (4, 18),  # Fetch
    2: (1, 11),  # ListOffsets
    3: (0, 13),  # Metadata
    8: (2, 10),  # OffsetCommit
    9: (1, 10),  # OffsetFetch
    10: (0, 6),  # FindCoordinator
    11: (0, 9),  # JoinGroup
    12: (0, 4),  # Heartbeat
    13: (0, 5),  # LeaveGroup
    14: (0, 5),  # SyncGroup
    15: (0, 6),  # DescribeGroups
    16: (0, 5),  # ListGroups
    18: (0, 5),  # ApiVersions
    19: (2, 7),  # CreateTopics
    20: (1, 6),  # DeleteTopics
    21: (0, 2),  # DeleteRecords
    22: (0, 5),  # InitProducerId
    23: (2, 4),  # OffsetForLeaderEpoch
    24: (0, 5),  # AddPartitionsToTxn
    25: (0, 4),  # AddOffsetsToTxn
    26: (0, 5),  # EndTxn
    27: (1, 2),  # WriteTxnMarkers
    28: (0, 6),  # TxnOffsetCommit
    29: (1, 3),  # DescribeAcls
    30: (1, 3),  # CreateAcls
    31: (1, 3),  # DeleteAcls
    32: (1, 4),  # DescribeConfigs
    33: (0, 2),  # AlterConfigs
    34: (1, 2),  # AlterReplicaLogDirs
    35: (1, 5),  # DescribeLogDirs
    37: (0, 3),  # CreatePartitions
    42: (0, 3),  # DeleteGroups
    43: (0, 2),  # ElectLeaders
    44: (0, 1),  # IncrementalAlterConfigs
    45: (0, 1),  # AlterPartitionReassignments
    46: (0, 0),  # ListPartitionReassignments
    47: (0, 0),  # OffsetDelete
    48: (0, 1),  # DescribeClientQuotas
    50: (0, 0),  # DescribeUserScramCredentials
    55: (0, 2),  # DescribeQuorum
    60: (0, 2),  # DescribeCluster
    61: (0, 0),  # DescribeProducers
    64: (0, 0),  # UnregisterBroker
    65: (0, 0),  # DescribeTransactions
    66: (0, 2),  # ListTransactions
    74: (0, 1),  # ListConfigResources
    75: (0, 0),  # DescribeTopicPartitions
}
"""API key -> (first, last) supported version."""
MAX_ROUTES = 1024
"""Maximum number of routes in the cache; larger than the number of APIs and versions, because
clients may also ask for versions that do not exist."""


@functools.lru_cache(MAX_ROUTES)
def find_route(api_key: int, version: int) -> Route | None:
    """Return the route of a request, or None if the API or its version is not supported."""
    first, last = SERVED_VERSIONS.get(api_key, (0, -1))
    request, response = request_class(api_key), response_class(api_key)
    if not first <= version <= last or request is None or response is None:
        return None
    return Route(
        api_key,
        version,
        has_flexible_request_header(request, version),
        has_flexible_response_header(response, version),
        decoder_of(request, version),
        encoder_of(response, version),
        forwarding(api_key) if api_key in FORWARDED else handler_of(api_key),
        is_pipelined=api_key in PIPELINED,
    )


def handler_of(api_key: int) -> Handle:
    """Return the function that handles an API on this node, without forwarding."""
    handle: Handle = import_module(f".{API_MODULES[api_key]}", __package__).handle
    return handle


def advertised_versions(api_key: int) -> tuple[int, int]:
    """Return the first and last version that ApiVersions lists for an API.

    Produce is listed from version 0 although versions 0 to 2 are refused: older releases of
    librdkafka derive the supported compression codecs from these versions (KAFKA-18659).
    """
    first, last = SERVED_VERSIONS[api_key]
    return (0 if api_key == PRODUCE_KEY else first), last


PIPELINED = frozenset({PRODUCE_KEY, 24, 27})  # AddPartitionsToTxn, WriteTxnMarkers
"""The APIs that append to the log, which keeps the order of requests. The next request runs before
the response, so that one flush and one round of replication serve many requests."""
FORWARDED = frozenset(
    {
        19,  # CreateTopics
        20,  # DeleteTopics
        33,  # AlterConfigs
        37,  # CreatePartitions
        43,  # ElectLeaders
        44,  # IncrementalAlterConfigs
        45,  # AlterPartitionReassignments
        46,  # ListPartitionReassignments
        55,  # DescribeQuorum
        64,  # UnregisterBroker
    }
)
"""The APIs that only the active controller can handle; other brokers forward their requests."""
FORWARD_TIMEOUT_S = 15.0
"""Maximum time to forward a request; shorter than the request timeout of most clients."""
RETRY_S = 0.1
NO_ADDRESS = ("", 0)


@dataclass(frozen=True, slots=True)
class ForwardedExchange:
    """Replaces `Exchange` for a request that another broker has forwarded.

    It cannot send a response: the handlers of forwarded APIs return theirs.
    """

    version: int
    client_id: str
    client_host: str
    correlation_id: int = 0
    listener: str = ""
    local_address: tuple[str, int] = NO_ADDRESS
    is_lost: bool = False


def forwarding(api_key: int) -> Handle:
    """Return an API's handler that forwards requests unless this node is the active controller."""
    handle_here = handler_of(api_key)

    def handle(exchange: Exchange, request: Any, context: Context) -> Any:
        if context.controller.is_active:
            return handle_here(exchange, request, context)
        return _forward(api_key, exchange, request, context)

    return handle


async def _forward(api_key: int, exchange: Exchange, request: Any, context: Context) -> Any:
    """Send a request to the active controller; return its response once it is applied here."""
    controller, version = context.controller, exchange.version
    body = b"".join(map(bytes, encode(request, version)))
    question = Forward(api_key, version, exchange.client_id, exchange.client_host, body)
    loop = asyncio.get_running_loop()
    deadline_s = loop.time() + FORWARD_TIMEOUT_S
    while not controller.is_active and not exchange.is_lost and loop.time() < deadline_s:
        try:
            answer = await controller.send_request(question, int((deadline_s - loop.time()) * 1000))
        except ControllerUnavailable:
            answer = None
        if isinstance(answer, Forwarded):
            with suppress(TimeoutError):  # The change is committed, so the client may know it.
                applied = controller.wait_until_applied(answer.offset)
                await asyncio.wait_for(applied, FORWARD_TIMEOUT_S)
            response = cast(type[Any], response_class(api_key))
            return decode(response, memoryview(answer.response), version)[0]
        await asyncio.sleep(RETRY_S)
    return await _handle_here(api_key, exchange, request, context)


async def answer_forwarded(question: Forward, context: Context) -> Forwarded | Refused:
    """Handle a request that another broker has forwarded to this node, the active controller."""
    api_key, version = question.api_key, question.api_version
    first, last = SERVED_VERSIONS.get(api_key, (0, -1))
    request = request_class(api_key)
    if api_key not in FORWARDED or not first <= version <= last or request is None:
        message = f"API {api_key} version {version} cannot be forwarded"
        return Refused(ErrorCode.INVALID_REQUEST.name, message)
    try:
        body, _ = decode(request, memoryview(question.request), version)
    except (ProtocolError, struct_error, IndexError) as error:
        return Refused(
            ErrorCode.INVALID_REQUEST.name, f"cannot read the forwarded request: {error}"
        )
    exchange = ForwardedExchange(version, question.client_id, question.client_host)
    response = await _handle_here(api_key, cast(Exchange, exchange), body, context)
    encoded = b"".join(map(bytes, encode(response, version)))
    return Forwarded(encoded, context.controller.committed_offset)


async def _handle_here(api_key: int, exchange: Exchange, request: Any, context: Context) -> Any:
    response = handler_of(api_key)(exchange, request, context)
    if isinstance(response, Coroutine):
        return await cast(Coroutine[Any, Any, Any], response)
    return response


LAST_CHAPTER = 10
"""The default of the option `chapter`, with which a broker also serves the APIs of chapter 12."""
CHAPTERS: dict[int, tuple[int, ...]] = {
    # The log, its segments and batches: clients can only ask for the supported versions.
    1: (18,),  # ApiVersions
    # The protocol: describing and changing the cluster.
    # Metadata, CreateTopics, DeleteTopics, DescribeConfigs, AlterConfigs, AlterReplicaLogDirs,
    # DescribeLogDirs, CreatePartitions, IncrementalAlterConfigs, DescribeCluster,
    # ListConfigResources, DescribeTopicPartitions, and the APIs of access control and quotas:
    # DescribeAcls, CreateAcls, DeleteAcls, DescribeClientQuotas, DescribeUserScramCredentials
    4: (3, 19, 20, 29, 30, 31, 32, 33, 34, 35, 37, 44, 48, 50, 60, 74, 75),
    # Producing: Produce, Fetch, DeleteRecords, InitProducerId, DescribeProducers
    5: (0, 1, 21, 22, 61),
    # Consuming: ListOffsets, OffsetCommit, OffsetFetch, FindCoordinator
    6: (2, 8, 9, 10),
    # Groups: JoinGroup, Heartbeat, LeaveGroup, SyncGroup, DescribeGroups, ListGroups,
    # DeleteGroups, OffsetDelete
    7: (11, 12, 13, 14, 15, 16, 42, 47),
    # Replication: OffsetForLeaderEpoch, AlterPartitionReassignments, ListPartitionReassignments
    8: (23, 45, 46),
    # The controller and failover: ElectLeaders, DescribeQuorum, UnregisterBroker
    9: (43, 55, 64),
    # Transactions: AddPartitionsToTxn, AddOffsetsToTxn, EndTxn, WriteTxnMarkers, TxnOffsetCommit,
    # DescribeTransactions, ListTransactions
    12: (24, 25, 26, 27, 28, 65, 66),
}
"""Chapter of the tutorials -> keys of the APIs that it adds."""
FindRoute = Callable[[int, int], Route | None]


def chapter_of(api_key: int) -> int:
    """Return the chapter of the tutorials that adds this API."""
    return next(chapter for chapter, keys in CHAPTERS.items() if api_key in keys)


@functools.cache
def served_until(chapter: int) -> Mapping[int, tuple[int, int]]:
    """Return the APIs and versions that the broker of this chapter supports, as SERVED_VERSIONS."""
    if chapter >= LAST_CHAPTER:
        return SERVED_VERSIONS
    keys = {key for number, added in CHAPTERS.items() if number <= chapter for key in added}
    return {key: versions for key, versions in SERVED_VERSIONS.items() if key in keys}


def find_route_until(chapter: int) -> FindRoute:
    """Return a `find_route` with only the APIs that the broker of this chapter supports."""
    if chapter >= LAST_CHAPTER:
        return find_route
    served = served_until(chapter)
    return lambda api_key, version: find_route(api_key, version) if api_key in served else None
