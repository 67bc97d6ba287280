"""What a user may do: tools show the rest after a denial, or check before they start."""

from collections.abc import Awaitable, Iterable, Mapping
from typing import Final

from ...protocol.acls import AclOperation
from ...protocol.api.metadata import MetadataRequest
from ...protocol.errors import ErrorCode, KafkaError
from ..network.network import ANY_NODE, Network
from .side_topics import look_up

DENIED: Final = frozenset(each for each in ErrorCode if each.name.endswith("_AUTHORIZATION_FAILED"))
_FIRST_VERSION_WITH_OPERATIONS: Final = 8


def is_denial(error: BaseException) -> bool:
    """Return whether an error says that the user lacks a permission in the cluster."""
    return isinstance(error, KafkaError) and error.code in DENIED


async def if_allowed[T](request: Awaitable[T]) -> T | None:
    """Return the result of a request, or None if the user lacks a permission for it."""
    try:
        return await request
    except KafkaError as error:
        if error.code not in DENIED:
            raise
        return None


async def denied_operations(
    network: Network, needed: Mapping[str, Iterable[str]], timeout_ms: int
) -> list[tuple[str, str]]:
    """Return the topics with those of their needed operations that the cluster would deny.

    It reports nothing before Kafka 2.3 (KIP-430), or about a topic that the user may not describe.
    """
    connection = await network.connection(ANY_NODE, timeout_ms)
    if not needed or connection.version_of(MetadataRequest) < _FIRST_VERSION_WITH_OPERATIONS:
        return []
    found = await look_up(network, needed, timeout_ms, with_operations=True)
    return [
        (name, operation)
        for name, operations in needed.items()
        for operation in operations
        if _is_denied(operation, found[name].topic_authorized_operations)
    ]


def _is_denied(operation: str, allowed_bits: int) -> bool:
    """A client that has a topic's metadata may describe it; without that bit, all are unknown."""
    may_describe, is_allowed = (
        allowed_bits >> AclOperation.code_of(each) & 1 for each in ("describe", operation)
    )
    return may_describe > is_allowed
