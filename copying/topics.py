"""The steps of copying ordinary topics.

    create missing topics -> find where to resume -> copy records -> commit the offsets of groups

Until the last copy has finished, nothing else may write to the topics at the destination.
"""

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from ..client.admin import ConfigChange, ConfigResource
from ..client.administration.remedy import Remedy, naming
from ..protocol.acl_command import grant
from .creating import create_topics
from .groups import read_groups, write_groups
from .progress import COPY_GROUP
from .records import RecordCopier
from .run import Run, Side

TIMESTAMP_TYPE: Final = "message.timestamp.type"


class CopiedTopics(NamedTuple):
    """How much a run has copied."""

    record_count: int
    partition_count: int
    group_count: int


async def copy_topics(run: Run, names: Sequence[str]) -> CopiedTopics:
    """Copy topics with the offsets of their groups; raises CopyFailed or KafkaError."""
    to_read = grant(operation=["read", "describe-configs"], topic=names)
    to_write = grant(operation=["read", "write", "create", "alter-configs"], topic=names)
    to_save = grant(operation="read", group=COPY_GROUP)
    with naming(
        Remedy(run.source.connector, to_read, case="at the source"),
        Remedy(run.destination.connector, to_write, to_save, case="at the destination"),
    ):
        return await _copy(run, names)


async def _copy(run: Run, names: Sequence[str]) -> CopiedTopics:
    partitions = await run.source.partitions_of(names)
    configs = await run.source.configs_of(names)
    await create_topics(run, configs)
    groups = await read_groups(run.source, partitions)
    compacted = {e for e in names if "compact" in (configs[e]["cleanup.policy"].value or "")}
    timestamp_types = {name: configs[name][TIMESTAMP_TYPE].value for name in names}
    async with run.source.reader() as reader:
        copier = RecordCopier(run, reader)
        await copier.prepare(partitions, groups, compacted)
        await _set_timestamp_types(run.destination, dict.fromkeys(names, "CreateTime"))
        try:
            await copier.copy()
        finally:
            await _set_timestamp_types(run.destination, timestamp_types)
    group_count = await write_groups(run, groups, copier.copies)
    return CopiedTopics(copier.count, len(partitions), group_count)


async def _set_timestamp_types(destination: Side, wanted: Mapping[str, str | None]) -> None:
    """Set the timestamp type of topics: with LogAppendTime, brokers replace timestamps."""
    changes = {
        ConfigResource.topic(name): [ConfigChange(TIMESTAMP_TYPE, wanted[name])]
        for name, configs in (await destination.configs_of(wanted)).items()
        if configs[TIMESTAMP_TYPE].value != wanted[name]
    }
    if changes:
        await destination.incremental_alter_configs(changes)
