"""Waits for the open transactions that hide records from `read_committed`, and names them.

The first open transaction of a partition hides all later records, also those of other producers
(KIP-98). It begins at the partition's last stable offset.
"""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Final

from ...protocol.topic_partition import TopicPartition
from ..errors import KafkaError, OpenTransaction
from ..network.network import Network
from ..network.requests import LATEST, list_offsets
from .positions import READ_COMMITTED, READ_UNCOMMITTED

NAMING_MS: Final = 5000
"""The time limit of each request for the name of a transaction."""


async def held_back(
    network: Network, ends: Mapping[TopicPartition, int], timeout_ms: int, wait_ms: int = 0
) -> dict[TopicPartition, int]:
    """Wait until no transaction hides records before these ends, for `wait_ms` at most.

    Returns the offsets at which the transactions begin that still do. `timeout_ms` limits each
    request.
    """
    deadline_ms = network.now_ms() + wait_ms
    while True:
        stable = await offsets_at(network, ends, timeout_ms, READ_COMMITTED)
        ends = {name: end for name, end in ends.items() if stable[name] < end}
        if not ends or network.now_ms() >= deadline_ms:
            return {name: stable[name] for name in ends}
        await network.pause(deadline_ms)


async def offsets_at(
    network: Network,
    names: Iterable[TopicPartition],
    timeout_ms: int,
    isolation_level: int = READ_UNCOMMITTED,
    time: int = LATEST,
) -> dict[TopicPartition, int]:
    """Return the offsets for a time as in ListOffsets; by default, the high watermarks."""
    found = await list_offsets(network, dict.fromkeys(names, time), timeout_ms, isolation_level)
    return {name: each.offset for name, each in found.items()}


async def open_transaction(network: Network, name: TopicPartition, offset: int) -> OpenTransaction:
    """Return the error for the transaction at an offset, with its name if the permissions allow."""
    # Imported on use, for a fast start.
    from ...protocol.api.list_transactions import ListTransactionsRequest
    from ..administration.brokers import describe_producers
    from ..administration.transactions import list_transactions

    subject = "a transaction"
    with suppress(KafkaError):
        for producer in (await describe_producers(network, [name], NAMING_MS))[name]:
            if producer.transaction_start_offset == offset:
                subject = f"the transaction of producer {producer.producer_id}"
                request = ListTransactionsRequest(producer_id_filters=[producer.producer_id])
                node_ids = sorted(network.metadata.brokers)
                for each in await list_transactions(network, node_ids, request, NAMING_MS):
                    subject = f"transaction {each.transactional_id!r}"
    return OpenTransaction(
        f"{subject} is still open, and hides the records of {name.topic}-{name.partition} from "
        f"offset {offset} on"
    )
