"""WriteTxnMarkers: end transactions in partitions that this broker leads.

The request comes from the transaction coordinator, or from an administrator who aborts a hanging
transaction (KIP-664). The response waits until all markers are replicated.
"""

from functools import partial

from ...protocol.api.write_txn_markers import (
    WritableTxnMarker,
    WritableTxnMarkerPartitionResult,
    WritableTxnMarkerResult,
    WritableTxnMarkerTopicResult,
    WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
)
from ...protocol.markers import Marker
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..transaction.markers import Results, TransactionEnd, append_markers
from ..transaction.transaction import ProducerEpoch


def handle(exchange: Exchange, request: WriteTxnMarkersRequest, context: Context) -> None:
    """Write the markers; respond with a result for each partition."""
    results: dict[int, Results] = {}
    """The results by the position of the marker in the request."""

    def written(position: int, result: Results) -> None:
        results[position] = result
        if len(results) == len(request.markers):
            markers = [
                _marker_result(marker, results[position])
                for position, marker in enumerate(request.markers)
            ]
            exchange.answer(WriteTxnMarkersResponse(markers=markers))

    now_ms = context.clock.now_ms()
    for position, marker in enumerate(request.markers):
        end = TransactionEnd(
            ProducerEpoch(marker.producer_id, marker.producer_epoch),
            Marker(marker.transaction_result, marker.coordinator_epoch),
            marker.transaction_version,
        )
        partitions = dict.fromkeys(
            (topic.name, index) for topic in marker.topics for index in topic.partition_indexes
        )
        append_markers(end, partitions, context.replicas, now_ms, partial(written, position))
    if not request.markers:
        exchange.answer(WriteTxnMarkersResponse(markers=[]))


def _marker_result(marker: WritableTxnMarker, results: Results) -> WritableTxnMarkerResult:
    return WritableTxnMarkerResult(
        producer_id=marker.producer_id,
        topics=[
            WritableTxnMarkerTopicResult(
                name=topic.name,
                partitions=[
                    WritableTxnMarkerPartitionResult(
                        partition_index=index, error_code=results[topic.name, index]
                    )
                    for index in topic.partition_indexes
                ],
            )
            for topic in marker.topics
        ],
    )
