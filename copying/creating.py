"""Creates the topics of a copy at the destination."""

from collections.abc import Mapping

from ..client.admin import NewTopic
from ..client.administration.configs import ConfigSource
from ..client.administration.side_topics import Configs
from .run import CopyFailed, Run


async def create_topics(run: Run, configs: Mapping[str, Configs]) -> None:
    """Create the missing topics; `configs` has the options of each topic at the source.

    Raises CopyFailed if an existing topic has another number of partitions.
    """
    existing = {each.name: len(each.partitions) for each in await run.destination.describe_topics()}
    new: list[NewTopic] = []
    for topic in await run.source.describe_topics(list(configs)):
        name, count = topic.name, len(topic.partitions)
        if name not in existing:
            new.append(NewTopic(name, count, configs=_own(configs[name])))
        elif existing[name] != count:
            raise CopyFailed(
                f"the number of partitions of topic {name} is {count} at the source, but "
                f"{existing[name]} at the destination: delete it at the destination, or add "
                "partitions until the numbers are equal"
            )
    if new:
        await run.destination.create_topics(new)


def _own(configs: Configs) -> dict[str, str | None]:
    own = ConfigSource.DYNAMIC_TOPIC_CONFIG
    return {name: each.value for name, each in configs.items() if each.source == own}
