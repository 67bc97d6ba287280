"""The batches of a produce request, which are views of its connection's receive buffer."""

from ....protocol.api.produce import ProduceRequest


def copy_batches(request: ProduceRequest) -> None:
    """Let a request outlast its event, after which the connection uses its buffer again."""
    for topic in request.topic_data:
        for data in topic.partition_data:
            data.records = data.records and memoryview(bytearray(data.records))
