"""What the five APIs of the share coordinator have in common: partitions by topic id."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

from ...share.state import SharePartitionKey


async def for_each_partition[TopicT](
    request: Any,
    topic_class: Callable[..., TopicT],
    result_of: Callable[[SharePartitionKey, Any], Awaitable[object]],
) -> list[TopicT]:
    """Run `result_of` for all partitions of a request at once; return the response's topics."""
    results = [
        asyncio.gather(
            *(
                result_of(SharePartitionKey(request.group_id, topic.topic_id, each.partition), each)
                for each in topic.partitions
            )
        )
        for topic in request.topics
    ]
    return [
        topic_class(topic_id=topic.topic_id, partitions=partitions)
        for topic, partitions in zip(request.topics, await asyncio.gather(*results), strict=True)
    ]
