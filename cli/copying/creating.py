"""Creates the topics of a copy at the destination, with options that keep all its records."""

from collections.abc import Mapping

from ...client.admin import ConfigResource, NewTopic
from ...client.administration.side_topics import CONFIG_REFUSED
from ...hosting.shell_command import shell_command
from ...protocol.errors import KafkaError
from .options import Options, needed_to_accept, needed_to_keep
from .run import CopyFailed, Run


async def create_topics(run: Run, options: Mapping[str, Options]) -> None:
    """Create the missing topics; `options` has the options of each topic at the source.

    Raises CopyFailed if an existing topic has another number of partitions.
    """
    existing = {each.name: len(each.partitions) for each in await run.destination.describe_topics()}
    new: list[NewTopic] = []
    for topic in await run.source.describe_topics(list(options)):
        name, count = topic.name, len(topic.partitions)
        if name not in existing:
            new.append(await _new_topic(run, name, count, options[name]))
        elif existing[name] != count:
            raise CopyFailed(
                f"the number of partitions of topic {name} is {count} at the source, but "
                f"{existing[name]} at the destination: delete it at the destination, or add "
                "partitions until the numbers are equal"
            )
    if new:
        await run.destination.create_topics(new)


async def warn_of_retention(run: Run, options: Mapping[str, Options]) -> None:
    """Warn of topics that keep less at the destination than with these options of the source."""
    for name, present in (await run.destination.options_of(options)).items():
        if needed := needed_to_keep(options[name], present):
            has = " and ".join(f"{key}={present[key]}" for key in needed)
            changes = [word for key in needed for word in ("-c", f"{key}={needed[key]}")]
            alter = shell_command("minikafka topic alter", name, options=changes)
            run.warn(
                f"topic {name} has {has} at the destination, which deletes records that the "
                f"source keeps: to keep them, run `{alter}` there"
            )


async def _new_topic(run: Run, name: str, partition_count: int, source: Options) -> NewTopic:
    """Return a topic with the source's own options, and those inherited ones that it needs."""
    destination = run.destination
    own = await run.source.own_options(ConfigResource.topic(name))
    topic = NewTopic(name, partition_count, configs=own)
    present = {**await destination.default_options(name), **own}
    for key, value in (needed_to_keep(source, present) | needed_to_accept(source, present)).items():
        wanted = NewTopic(name, partition_count, configs={**topic.configs, key: value})
        try:
            await destination.create_topics([wanted], validate_only=True)
            topic = wanted
        except KafkaError as error:
            if error.code not in CONFIG_REFUSED:
                raise
            run.warn(f"the destination refuses the source's {key}={value}: {error}")
    return topic
