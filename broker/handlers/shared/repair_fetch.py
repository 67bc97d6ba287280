"""The Fetch requests of damaged replicas, which any replica answers: see `repair/copies.py`."""

from ....protocol.api.fetch import (
    FetchRequest,
    FetchRequestPartition,
    FetchResponse,
    FetchResponseTopic,
)
from ....protocol.control import Batches
from ....protocol.errors import ErrorCode
from ...log.files import StorageError
from ...repair.copies import LEADER, LOADED, UNLOADED, read_batches, to_fetch_response
from ...repair.log_start import NO_CHECKPOINT, with_claim
from ...requests.context import Context
from ...requests.exchange import Exchange
from ...requests.permissions import CLUSTER, CLUSTER_ACTION, FULL_ACCESS
from .fetch_responses import refusal


def handle(exchange: Exchange, request: FetchRequest, context: Context) -> FetchResponse:
    """Return verified batches of the one partition in the request, without waiting."""
    topic_id, asked = request.topics[0].topic_id, request.topics[0].partitions[0]
    access = exchange.session.access
    is_denied = access is not FULL_ACCESS and access.refuse(CLUSTER_ACTION, CLUSTER)
    try:
        found = (
            ErrorCode.TOPIC_AUTHORIZATION_FAILED if is_denied else _read(topic_id, asked, context)
        )
    except StorageError:
        found = ErrorCode.KAFKA_STORAGE_ERROR
    if isinstance(found, ErrorCode):
        answer = refusal(asked, found)
    else:
        answer = to_fetch_response(asked.partition, found)
    return FetchResponse(responses=[FetchResponseTopic(topic_id=topic_id, partitions=[answer])])


def _read(topic_id: bytes, asked: FetchRequestPartition, context: Context) -> Batches | ErrorCode:
    replicas, wanted = context.replicas, (asked.fetch_offset, asked.partition_max_bytes)
    name = context.controller.image.topic_names.get(topic_id, ""), asked.partition
    if unloaded := replicas.unloaded.get(name):
        saved = unloaded.confirmed.high_watermark
        offsets = saved if unloaded.had_checkpoint else NO_CHECKPOINT, unloaded.compacted_offset
        return read_batches(unloaded.log, *wanted, UNLOADED, *offsets)
    partition = replicas.find(*name)
    if partition is None or partition.topic_id != topic_id:
        return ErrorCode.REPLICA_NOT_AVAILABLE
    leads = replicas.lease.is_valid and not partition.refuse_as_leader(asked.current_leader_epoch)
    standing = LEADER if leads else LOADED
    offsets = partition.high_watermark, partition.compacted_offset
    found = read_batches(partition.log, *wanted, standing, *offsets)
    if partition.start_check.claimed_start is None:
        return found
    return with_claim(
        found,
        partition.start_check.claimed_start,
        had_checkpoint=partition.start_check.had_checkpoint,
    )
