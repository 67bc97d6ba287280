"""Checks what `minikafka.history` cannot know about a simulated cluster; see `as_events`.

No fault may cause one of these violations:

    lost            an acknowledged record of a safe producer is missing at the end, even if a
                    consumer has read it before
    duplicate       a record of a safe producer has two offsets, even beside an unsafe producer
    disordered      records of a safe producer are in another order than they were sent
    gap             an offset is missing in the last read, or in a replica below its high watermark
    unread          the group committed an offset beyond records that no member has read
    outdated        the generation of a member decreased
    replaced        a recreated topic lost a record, or has one of the deleted topic
    expired         a new committed offset has disappeared
    fatal           a producer got a fatal error without a successor or an expired transaction
    torn            a transaction is committed or aborted, but not in all partitions
    unstable        a consumer with read_committed read a record of a transaction that was aborted
    miscounted      the transactions have counted an input record twice, or not at all
    miscompacted    a replica of a compacted topic has a deleted or aborted key, or lacks one

Each check yields messages, and takes O(n log n). Producers with acks=all and idempotence are safe.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator
from itertools import pairwise

from .cluster_history import ClusterHistory, Count, Send


def check_history(history: ClusterHistory) -> list[str]:
    """Return all violations."""
    return [sentence for check in CHECKS for sentence in check(history)]


def lost(history: ClusterHistory) -> Iterator[str]:
    """Yield acknowledged records that the last consumer did not find."""
    for partition, records in history.final.items():
        at = dict(records)
        for send in _acknowledged(history, partition):
            found = at.get(send.offset)
            if found != send.value:
                where = f"{partition}@{send.offset}"
                yield f"lost: {send.value!r} was acknowledged at {where}, which has {found!r}"
        values = set(at.values())
        for send in history.implied:
            if send.partition == partition and send.value not in values:
                yield f"lost: {send.value[:40]!r} is missing, but a later batch was acknowledged"


def fatal(history: ClusterHistory) -> Iterator[str]:
    """Yield the fatal errors of producers that nothing explains."""
    return (f"fatal: {each}" for each in history.fatal_errors)


def duplicate(history: ClusterHistory) -> Iterator[str]:
    """Yield records that occur more than once, although their producer was idempotent."""
    safe = {send.value for send in history.sends if send.is_safe}
    for partition, records in history.final.items():
        seen: dict[bytes, int] = {}
        for offset, value in records:
            before = seen.setdefault(value, offset)
            if before != offset and value in safe:
                yield f"duplicate: {value!r} is in {partition} at {before} and at {offset}"


def disordered(history: ClusterHistory) -> Iterator[str]:
    """Yield records in another order than their producer sent them."""
    for partition, records in history.final.items():
        at = {value: offset for offset, value in reversed(records)}
        last: dict[str, tuple[int, bytes]] = {}
        for send in history.sends:
            offset = at.get(send.value)
            if send.partition != partition or not send.is_safe or offset is None:
                continue
            before = last.get(send.client, (-1, b""))
            if offset < before[0]:
                yield f"disordered: {send.value!r} at {offset} follows {before[1]!r} at {before[0]}"
            last[send.client] = offset, send.value


def unread(history: ClusterHistory) -> Iterator[str]:
    """Yield committed offsets above records that no member has read."""
    seen: dict[int, set[int]] = defaultdict(set)
    for poll in history.polls:
        if poll.is_member:
            for partition, records in poll.records.items():
                seen[partition].update(offset for offset, _ in records)
    for partition, committed in history.committed.items():
        missing = sorted(set(range(committed)) - seen[partition])
        if missing:
            yield f"unread: the group committed {partition}@{committed} without {missing[:5]}"


def gap(history: ClusterHistory) -> Iterator[str]:
    """Yield missing offsets; Kafka allows them, but this topic has no transactions."""
    for partition, records in history.final.items():
        for (before, _), (after, _) in pairwise(records):
            if after != before + 1:
                yield f"gap: the last reader got {partition}@{after} after @{before}"
    for replica in history.replicas:
        below = [offset for offset, _ in replica.records if offset < replica.high_watermark]
        if below != list(range(replica.high_watermark)):
            where = f"{replica.partition} on node {replica.node}"
            yield f"gap: {where} lacks an offset below its high watermark {replica.high_watermark}"


def outdated(history: ClusterHistory) -> Iterator[str]:
    """Yield members that return to an earlier generation."""
    generations: dict[str, int] = {}
    for owned in history.owned:
        if owned.generation < generations.get(owned.client, 0):
            yield f"outdated: {owned.client} is in generation {owned.generation} after a later one"
        generations[owned.client] = owned.generation


def replaced(history: ClusterHistory) -> Iterator[str]:
    """Yield wrong records in the topic that the operator deletes and creates again."""
    for offset, value, found in history.replaced:
        yield f"replaced: {value!r} was acknowledged at {offset}, which has {found!r}"


def expired(history: ClusterHistory) -> Iterator[str]:
    """Yield new groups whose committed offset has disappeared."""
    for group in history.expired:
        yield f"expired: the committed offset of {group} is missing"


def torn(history: ClusterHistory) -> Iterator[str]:
    """Yield transactions of which only a part, or the opposite of the reported outcome, remains."""
    found = {
        partition: {Count.decode(value) for _, value in records}
        for partition, records in history.counts.items()
    }
    for each in history.countings:
        kept = {count in counts for count in each.counts for counts in found.values()}
        if len(kept) > 1:
            yield f"torn: only some records of {each.name} ({each.outcome}) are committed"
        elif kept == {each.outcome == "fail"} and each.outcome != "info":
            yield f"torn: the outcome of {each.name} was {each.outcome}, but the records differ"


def unstable(history: ClusterHistory) -> Iterator[str]:
    """Yield records that were read as committed, but are not committed at the end."""
    final = {
        (partition, offset): value
        for partition, records in history.counts.items()
        for offset, value in records
    }
    for client, place, value in history.counts_read:
        if final.get(place) != value:
            yield f"unstable: {client} has {value!r} at {place}, which now has {final.get(place)!r}"


def miscounted(history: ClusterHistory) -> Iterator[str]:
    """Yield input records that were not counted exactly once."""
    for partition, records in history.counts.items():
        times = Counter(
            (count.partition, offset)
            for count in (Count.decode(value) for _, value in records)
            for offset in range(count.first_offset, count.last_offset + 1)
        )
        for index, inputs in history.final.items():
            wrong = {offset: times[index, offset] for offset, _ in inputs}
            wrong = {offset: count for offset, count in wrong.items() if count != 1}
            if wrong:
                few = dict(list(wrong.items())[:5])
                yield f"miscounted: {index} in counts-{partition}, {len(wrong)} offsets: {few}"


def miscompacted(history: ClusterHistory) -> Iterator[str]:
    """Yield wrong keys in the replicas of the compacted topic."""
    everywhere = set[bytes]().union(*history.replica_keys.values())
    for node, found in history.replica_keys.items():
        for key, outcomes in history.keys.items():
            if key in found and True not in outcomes:
                yield f"miscompacted: node {node} has {key!r}, which was deleted or aborted"
            elif key not in found and (False not in outcomes or key in everywhere):
                yield f"miscompacted: node {node} lacks {key!r}"


CHECKS = (
    lost,
    fatal,
    duplicate,
    disordered,
    gap,
    unread,
    outdated,
    replaced,
    expired,
    torn,
    unstable,
    miscounted,
    miscompacted,
)


def _acknowledged(history: ClusterHistory, partition: int) -> list[Send]:
    return [
        send
        for send in history.sends
        if send.partition == partition and send.is_safe and send.outcome == "ok"
    ]
