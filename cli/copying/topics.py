"""The steps of copying ordinary topics.

    create missing topics -> find where to resume -> copy records -> commit the offsets of groups

Until the last copy has finished, nothing else may write to the topics at the destination.
"""

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from ...client.admin import ConfigChange, ConfigResource
from ...client.administration.remedy import Remedy, naming
from ...client.network.requests import LATEST
from ...protocol.acl_command import grant
from .creating import create_topics, warn_of_retention
from .groups import read_groups, write_groups
from .missing import check_groups
from .progress import COPY_GROUP
from .records import CompressedRefused, RecordCopier
from .run import Run, Side
from .transactions import wait_for_transactions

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
    options = await run.source.options_of(names)
    await create_topics(run, options)
    await wait_for_transactions(run, await run.source.offsets_at(partitions, LATEST))
    groups = await read_groups(run.source, partitions)
    types = {name: options[name][TIMESTAMP_TYPE] for name in names}
    to_restore = {name: each for name, each in types.items() if each != "CreateTime"}
    async with run.source.reader() as reader:
        copier = RecordCopier(run, reader)
        await copier.prepare(partitions, groups, options)
        earlier_count = sum(each.end for each in copier.copies.values())
        await warn_of_retention(run, options)
        await _set_timestamp_types(run.destination, dict.fromkeys(names, "CreateTime"))
        try:
            await copier.copy()
        except CompressedRefused as error:
            run.say(f"continuing without compression, because of this refusal: {error}")
            reader.assign([])  # This drops its positions and pauses.
            copier = RecordCopier(run, reader, compresses=False)
            await copier.prepare(partitions, groups, options)
            await copier.copy()
        finally:
            if to_restore:  # A needless request would hide the error if the destination is down.
                await _set_timestamp_types(run.destination, to_restore)
    group_count = await write_groups(run, groups, copier.copies)
    await check_groups(run, groups, await read_groups(run.source, partitions))
    count = sum(each.progress.destination for each in copier.copies.values()) - earlier_count
    return CopiedTopics(count, len(partitions), group_count)


async def _set_timestamp_types(destination: Side, wanted: Mapping[str, str | None]) -> None:
    """Set the timestamp type of topics: with LogAppendTime, brokers replace timestamps."""
    changes = {
        ConfigResource.topic(name): [ConfigChange(TIMESTAMP_TYPE, wanted[name])]
        for name, options in (await destination.options_of(wanted)).items()
        if options[TIMESTAMP_TYPE] != wanted[name]
    }
    if changes:
        await destination.incremental_alter_configs(changes)
