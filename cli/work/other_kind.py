"""Says how to change between a share group and a consumer group without repeating all jobs."""

import contextlib
from collections.abc import Awaitable
from typing import Final

from ...client.admin import AdminClient
from ...protocol.errors import ErrorCode, KafkaError
from ...tasks.progress import group_kind
from ..command import Bootstrap
from ..failure import Failure

_REFUSALS: Final = (ErrorCode.GROUP_ID_NOT_FOUND, ErrorCode.INCONSISTENT_GROUP_PROTOCOL)


async def explaining_other_kind(
    work: Awaitable[None], bootstrap: Bootstrap, group: str, is_share: bool
) -> None:
    """Await a worker; raises Failure if the brokers refuse it because of the kind of its group."""
    try:
        await work
    except KafkaError as error:
        kind = None
        if error.code in _REFUSALS:
            with contextlib.suppress(KafkaError):
                async with AdminClient(**bootstrap.options) as admin:
                    kind = await group_kind(admin, group)
        if kind is None or kind.is_share == is_share:
            raise
        raise Failure(
            f"{group!r} is a {kind}, and a new group would run all jobs again. To continue where "
            "it has stopped, let its workers finish, read its offsets with `minikafka group "
            f"describe`, and give them to a new group with `minikafka group reset-offsets"
            f"{' --share' if is_share else ''}`"
        ) from error
