"""The last step of a copy: finds what the source has and the destination lacks.

    of a topic    records that arrived during the copy, or are behind an open transaction
                  delayed records and dead letters, which are in topics of their own
                  copied records that the destination has not kept (only in a final run)
    of a group    offsets that it committed during the copy, its options, its dead letters

`report` names these and what other steps have noted, and fails a final run. Schemas and the notes
of resent dead letters are only mentioned, because another run would not change the finding.
"""

import math
import time
from collections.abc import Collection, Mapping, Sequence
from contextlib import aclosing, suppress

from ...client.admin import ConfigResource
from ...client.administration.permissions import if_allowed
from ...client.delay.steps import delay_topic_of
from ...client.network.requests import EARLIEST, LATEST, NO_OFFSET
from ...client.reading import read_range
from ...client.share.group_setup import TOPIC as DEAD_LETTER_OPTION
from ...hosting.shell_command import shell_command
from ...protocol.claims import is_task_name
from ...protocol.errors import KafkaError
from ...protocol.topic_partition import TopicPartition
from ...registry.topic import TOPIC as SCHEMAS_TOPIC
from ...tasks.admin.state import QueueGroup, dead_letter_topics
from ...tasks.formats.names import is_delay_name
from ...tasks.progress import first_unmoved
from ...worker.dead_letters.resend_log import LOG_SUFFIX
from .groups import Groups
from .options import retention
from .progress import COPY_GROUP, progress_in
from .records import source_ids
from .run import POLL_RECORDS, CopyFailed, Run, Side
from .transactions import describe_held_back, held_back

type Ranges = Mapping[TopicPartition, range]


async def report(run: Run, topics: Sequence[str]) -> None:
    """Say what the destination lacks, after these ordinary topics and all queues were copied.

    Raises CopyFailed if a final run leaves anything behind, or a group would miss records.
    """
    existing = set(await run.source.list_topics())
    for topic in topics:
        await _check_records(run, topic)
        await _check_delayed(run, topic, existing, topics)
        run.letter_topics.update(dead_letter_topics(QueueGroup(topic), None, existing))
        if run.is_final:
            await _check_kept(run, topic)
        if topic + LOG_SUFFIX in existing:
            run.say(f"note: letters of {topic} that were resent count as dead again in the copy")
    for topic in sorted(run.letter_topics.difference(topics)):
        if await _has_records(run.source, await _uncopied(run, topic)):
            run.lacks(f"the dead letters in {topic} were not copied: name that topic too")
    if topics and SCHEMAS_TOPIC in existing.difference(await run.destination.list_topics()):
        run.say(
            f"the destination has no topic {SCHEMAS_TOPIC}: copy it too, unless a Schema Registry "
            "there knows the ids in these records"
        )
    for text, is_usual in dict.fromkeys(run.missing):
        (run.say if is_usual and not run.is_final else run.warn)(text)
    if run.is_final and run.missing:
        raise CopyFailed("the copy is incomplete: see the warnings, and run the command again")
    if run.is_final and run.skipping_groups and not run.allows_skipped:
        raise CopyFailed(
            "these groups would miss records at the destination: "
            f"{', '.join(map(repr, sorted(run.skipping_groups)))}. See the warnings; to accept "
            "that, add --allow-skipped"
        )


async def check_groups(run: Run, copied: Groups, present: Groups) -> None:
    """Note what the destination lacks of groups, given their offsets before and after the copy."""
    existing = set(await run.source.list_topics())
    for group, offsets in present.items():
        if offsets != copied.get(group):
            text = f"group {group.name!r} has committed offsets during the copy"
            run.lacks(f"{text}: stop its members before the final run", is_usual=True)
        own: dict[str, str] = {}
        with suppress(KafkaError):  # Groups have options since Kafka 4.0, and they may be denied.
            own = await run.source.own_options(ConfigResource.group(group.name))
            await _check_options(run, group.name, own)
        configured = own.get(DEAD_LETTER_OPTION)
        run.letter_topics.update(dead_letter_topics(QueueGroup(group.name), configured, existing))


async def _check_options(run: Run, group: str, own: Mapping[str, str]) -> None:
    if not own:
        return
    [there] = (await run.destination.describe_configs([ConfigResource.group(group)])).values()
    if changed := [e for e in own if e in there and there[e].value != own[e]]:
        changes = [word for each in changed for word in ("-c", f"{each}={own[each]}")]
        command = shell_command("minikafka group config", group, options=changes)
        run.lacks(
            f"the options of group {group!r} were not copied: run `{command}` at the destination",
            is_usual=True,
        )


async def _check_records(run: Run, topic: str) -> None:
    # In this order, a transaction that ends in between is found by one of the two checks.
    ends = await run.source.offsets_at(await run.source.partitions_of([topic]), LATEST)
    blocked = await held_back(run.source, ends)
    uncopied = await _uncopied(run, topic)
    if await _has_records(run.source, uncopied):
        text = f"topic {topic} has received records during the copy"
        run.lacks(f"{text}: stop its producers before the final run", is_usual=True)
    if blocked:
        # A running producer nearly always has an open transaction, but its partitions advance.
        run.lacks(describe_held_back(run, blocked), is_usual=all(uncopied[e] for e in blocked))


async def _check_delayed(
    run: Run, topic: str, existing: Collection[str], copied: Collection[str]
) -> None:
    name = delay_topic_of(topic)
    if name in copied or is_delay_name(topic) or is_task_name(topic):  # `plan` reports a queue.
        return
    if name not in existing:
        if run.is_final and await run.source.is_hidden(name):
            run.warn(f"if {topic} has delayed records, they were not copied: {name} is denied")
        return
    firsts = await if_allowed(first_unmoved(run.source, name)) or {}
    waiting = {
        step: range(max(offsets.start, firsts.get(step, 0)), offsets.stop)
        for step, offsets in (await _uncopied(run, name)).items()
    }
    if await _has_records(run.source, waiting):
        run.lacks(
            f"the delayed records of {topic} were not copied: name the topic {name} too, or run "
            "the command with --final"
        )


async def _check_kept(run: Run, topic: str) -> None:
    """Note if the destination has deleted records that the source keeps, or is about to."""
    source, destination, now_ms = run.source, run.destination, time.time() * 1000
    ours, theirs = [(await side.options_of([topic]))[topic] for side in (source, destination)]
    if retention(ours, "retention.bytes") < math.inf:
        return  # The two sides then delete at different records, depending on their segments.
    uncopied = await _uncopied(run, topic)
    wanted = await _since(source, uncopied, now_ms - retention(ours, "retention.ms"))
    kept = await _since(destination, uncopied, now_ms - retention(theirs, "retention.ms"))
    for name, offsets in kept.items():
        # The destination has one offset for each copied record.
        copied = range(wanted[name].start, uncopied[name].start)
        if offsets.start and await _has_records(source, {name: copied}, more_than=len(offsets)):
            run.lacks(
                f"the oldest records of {topic} have expired or were deleted at the destination: "
                "delete the topic there, and copy it again with a retention that keeps them"
            )
            return


async def _since(side: Side, names: Collection[TopicPartition], time_ms: float) -> Ranges:
    """Return the offsets after the records that precede a time, which may be minus infinity."""
    firsts = await side.offsets_at(names, EARLIEST)
    if time_ms > 0:
        # The offsets before the oldest record have not expired: compaction has emptied them.
        oldest, recent = await side.offsets_at(names, 0), await side.offsets_at(names, int(time_ms))
        firsts |= {name: offset for name, offset in recent.items() if offset != oldest[name]}
    ends = await side.offsets_at(names, LATEST)
    return {e: range(ends[e] if firsts[e] == NO_OFFSET else firsts[e], ends[e]) for e in names}


async def _uncopied(run: Run, topic: str) -> Ranges:
    """Return the readable offsets of a source topic that are beyond the saved progress."""
    names = await run.source.partitions_of([topic])
    starts = await run.source.offsets_at(names, EARLIEST)
    ends = await run.source.offsets_at(names, LATEST, is_stable=True)
    source_id = (await source_ids(run.source, [topic]))[topic]
    saved = await if_allowed(run.destination.list_group_offsets(COPY_GROUP, names))
    for name, commit in (saved or {}).items():
        if (progress := progress_in(commit, source_id)) is not None:
            starts[name] = max(starts[name], progress.source)
    return {name: range(starts[name], ends[name]) for name in names}


async def _has_records(side: Side, ranges: Ranges, more_than: int = 0) -> bool:
    """Return whether the offsets hold more than so many records; True if reading them is denied.

    They have to be read, because the markers of transactions and aborted records have offsets too.
    """

    async def read() -> bool:
        count = 0
        async with side.reader() as reader:
            for name, offsets in ranges.items():
                batches = read_range(reader, name, offsets, side.timeout_ms, POLL_RECORDS)
                async with aclosing(batches):
                    async for records in batches:
                        if (count := count + len(records)) > more_than:
                            return True
        return False

    return sum(map(len, ranges.values())) > more_than and await if_allowed(read()) is not False
