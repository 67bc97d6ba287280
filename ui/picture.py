"""The content of the cluster's picture: partitions with their replicas and segments, and groups.

A picture has at most MAX_PARTITIONS partitions and MAX_GROUPS groups, so the number of its requests
does not grow with the cluster. Their responses can still be long. The longer one is, the longer it
is reused: a small cluster is drawn without delay, and a large one is not kept busy.
"""

import asyncio
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple, Self

from ..client.admin import ConfigResource, GroupDescription
from ..client.administration.positions import Positions, find_group, is_share_group, read_positions
from ..client.cluster import Cluster, Partition, Segment, Topic
from ..protocol.dead_letters import TOPIC_PREFIX
from ..protocol.topic_partition import TopicPartition
from ..tasks.admin.state import DEAD_SUFFIX
from ..tasks.formats.names import is_delay_name
from .group_rows import Ends, described_group
from .groups import EMPTY, GroupReader, Groups
from .reading import (
    PART_TIMEOUT_S,
    ClusterReader,
    Fields,
    id_of,
    is_hidden,
    or_nothing,
)

MAX_PARTITIONS: Final = 12
MAX_GROUPS: Final = 4
MAX_SEGMENTS: Final = 3
"""The most segments drawn of a replica: the oldest one, and the newest ones."""
AGE_PER_ITEM_S: Final = 0.02
"""How long a response is reused for each segment, group or committed offset in it."""
MAX_AGE_S: Final = 30.0
CONFIGS_AGE_S: Final = 3.0
UNKNOWN_RULES: Final = {"is_compacted": None, "min_in_sync": None}


class Selection(NamedTuple):
    """The partitions to draw: one page of those that match `topic` and `node`."""

    topic: str | None = None
    node: int | None = None
    with_internal: bool = False
    page: int = 0

    @classmethod
    def parse(cls, query: Mapping[str, str]) -> Self:
        """Read the parameters `topic`, `node`, `internal=true` and `page`; raises ValueError."""
        node, page = _number(query, "node"), _number(query, "page")
        return cls(query.get("topic") or None, node, query.get("internal") == "true", page or 0)

    def topics_in(self, cluster: Cluster) -> list[str]:
        """Return the topics that the reader can choose from, with the ordinary ones first."""
        topics = sorted(cluster.topics.values(), key=lambda e: (is_hidden(e), _has_dead_letters(e)))
        return [each.name for each in topics if self.with_internal or not is_hidden(each)]

    def partitions_in(self, cluster: Cluster) -> tuple[list[Partition], Fields]:
        """Return the partitions of the page, and its position among all that match.

        Topics can be deleted while they are shown. So an unknown topic selects all topics, and a
        page beyond the end selects the last one.
        """
        topics, names = cluster.topics, self.topics_in(cluster)
        chosen = self.topic if self.topic in names else None
        matching = [
            each
            for name in ([chosen] if chosen else names)
            for each in topics[name].partitions
            if self.node is None or self.node in each.replicas
        ]
        page = min(self.page, max(len(matching) - 1, 0) // MAX_PARTITIONS)
        first = page * MAX_PARTITIONS
        position = {"topic": chosen, "page": page, "first": first, "total": len(matching)}
        return matching[first : first + MAX_PARTITIONS], position


class PictureReader:
    """Reads the partitions and their groups separately, so that neither delays the other."""

    def __init__(self, reader: ClusterReader, groups: GroupReader) -> None:
        self._reader = reader
        self._group_reader = groups
        self._rules: dict[str, Fields] = {}
        """The last known rules of the topics that were drawn last, by name."""
        self._groups: dict[str, Fields] = {}
        """The groups that were drawn last, by id."""

    async def describe_partitions(self, selection: Selection) -> Fields:
        """Return the selected partitions; the `log` of a replica is None unless it is reported.

        `start` and `end` are None unless the leader has answered a request as the leader. The
        metadata alone proves nothing: without a controller, it names the last leader for ever.
        """
        has_segments = await self._reader.detect_minikafka()
        cluster = await self._reader.fresh()
        partitions, position = selection.partitions_in(cluster)
        topics = cluster.topics
        rows: list[Fields] = [
            _partition_row(each)
            | {"topic_id": id_of(topics[each.topic]), "is_internal": is_hidden(topics[each.topic])}
            for each in partitions
        ]
        asked = {e.id for e in cluster.brokers if has_segments and selection.node in (None, e.id)}
        logs = [
            self._add_log(partition, replica)
            for partition, row in zip(partitions, rows, strict=True)
            for replica in row["replicas"]
            if replica["node"] in asked
        ]
        ends, rules, _ = await asyncio.gather(
            self._ends_of(partitions), self._rules_of(partitions), asyncio.gather(*logs)
        )
        for row in rows:
            found = ends.get(TopicPartition(row["topic"], row["index"]))
            row |= {"start": found and found.start, "end": found and found.high_watermark}
            row |= rules.get(row["topic"], UNKNOWN_RULES)
        return position | {"topics": selection.topics_in(cluster), "partitions": rows}

    async def describe_groups(self, selection: Selection) -> Fields:
        """Return the first `groups` of the selected partitions, and how many are `left_out`."""
        reader, find = self._reader, self._group_reader.find_groups
        listed = await reader.shared("group positions", find, _age_of_groups_s)
        partitions, _ = selection.partitions_in(await reader.fresh())
        names = {TopicPartition(each.topic, each.index) for each in partitions}
        known, possible = _candidates(listed, names, selection.with_internal)
        ends = await self._ends_of(partitions)
        # While a new coordinator loads a group, no node lists it.
        asked = {*known[:MAX_GROUPS], *possible[:MAX_GROUPS], *self._groups}
        found = await asyncio.gather(*(self._describe_group(each, names, ends) for each in asked))
        groups = sorted(filter(None, found), key=lambda e: (e["state"] == EMPTY, e["group_id"]))
        shown, total = groups[:MAX_GROUPS], len({*known, *(each["group_id"] for each in groups)})
        self._groups = {each["group_id"]: each for each in shown}
        return {"groups": shown, "left_out": total - len(shown)}

    async def _ends_of(self, partitions: Sequence[Partition]) -> Ends:
        request = partial(self._reader.offsets_of, partitions)
        return await self._reader.shared(f"offsets of {partitions}", request, lambda _: 0)

    async def _rules_of(self, partitions: Sequence[Partition]) -> dict[str, Fields]:
        """Return the configs of these topics that decide how their partitions are drawn."""
        names = sorted({each.topic for each in partitions})
        if not names:
            return {}
        _, admin = await self._reader.connect()
        resources = [ConfigResource.topic(each) for each in names]
        found = await self._reader.shared(
            f"configs of {names}",
            lambda: or_nothing(admin.describe_configs(resources), PART_TIMEOUT_S),
            lambda _: CONFIGS_AGE_S,
        )
        if found is not None:
            self._rules = {
                each.name: {
                    "is_compacted": "compact" in (configs["cleanup.policy"].value or ""),
                    "min_in_sync": int(configs["min.insync.replicas"].value or 1),
                }
                for each, configs in found.items()
                if {"cleanup.policy", "min.insync.replicas"} <= configs.keys()
            }
        return self._rules

    async def _add_log(self, partition: Partition, replica: Fields) -> None:
        segments = await self._reader.shared(
            f"segments of {partition} on {replica['node']}",
            lambda: or_nothing(partition.segments(replica["node"]), PART_TIMEOUT_S),
            lambda found: _age_s(len(found or ())),
        )
        replica["log"] = _log(segments) if segments else None

    async def _describe_group(
        self, group_id: str, names: set[TopicPartition], ends: Ends
    ) -> Fields | None:
        """Return a group with only these partitions; None if it reads none of them.

        While its coordinator does not answer, a group stays as it was drawn last, but `is_old`.
        """
        reading = self._reader.shared(
            f"group {group_id}",
            partial(self._read_group, group_id),
            lambda found: _age_s(len(found[1])),
        )
        answer = await or_nothing(reading, 2 * PART_TIMEOUT_S)
        if answer:
            found: Fields = described_group(group_id, *answer, ends, ())
        elif last := self._groups.get(group_id):
            found = last | {"is_old": True}
        else:
            return None
        rows = [each for each in found["partitions"] if (each["topic"], each["partition"]) in names]
        return found | {"partitions": rows} if rows else None

    async def _read_group(self, group_id: str) -> tuple[GroupDescription | None, Positions]:
        _, admin = await self._reader.connect()
        group = await find_group(admin, group_id)
        return group, await read_positions(admin, group_id, is_share_group(group))


def _candidates(
    groups: Groups, names: set[TopicPartition], with_internal: bool
) -> tuple[list[str], list[str]]:
    """Return the groups with offsets in these partitions, and the other groups that have members.

    The latter may read the partitions without having committed yet. That is most likely for a group
    without any offsets, so those come first.
    """
    known: list[str] = []
    possible: list[str] = []
    for group_id, (group, positions) in sorted(groups.items()):
        if is_delay_name(group_id) and not with_internal:
            continue
        if not names.isdisjoint(positions):
            known.append(group_id)
        elif group.state != EMPTY:
            possible.append(group_id)
    known.sort(key=lambda group_id: groups[group_id][0].state == EMPTY)
    possible.sort(key=lambda group_id: bool(groups[group_id][1]))
    return known, possible


def _has_dead_letters(topic: Topic) -> bool:
    return topic.name.startswith(TOPIC_PREFIX) or topic.name.endswith(DEAD_SUFFIX)


def _partition_row(partition: Partition) -> Fields:
    return {
        "topic": partition.topic,
        "index": partition.index,
        "leader": partition.leader,
        "replicas": [
            {"node": each, "is_in_sync": each in partition.in_sync_replicas, "log": None}
            for each in partition.replicas
        ],
    }


def _log(segments: Sequence[Segment]) -> Fields:
    """Return the segments to draw, and how many are `left_out` after the first one."""
    left_out = max(len(segments) - MAX_SEGMENTS, 0)
    rows = [
        {"from": e.base_offset, "to": e.next_offset, "name": e.name, "size_bytes": e.size_bytes}
        for e in (segments[0], *segments[1 + left_out :])
    ]
    return {"segments": rows, "left_out": left_out}


def _age_of_groups_s(groups: Groups) -> float:
    return _age_s(sum(1 + len(positions) for _, positions in groups.values()))


def _age_s(items: int) -> float:
    return min(items * AGE_PER_ITEM_S, MAX_AGE_S)


def _number(query: Mapping[str, str], name: str) -> int | None:
    text = query.get(name)
    if text and not text.isdecimal():
        raise ValueError(f"{name} must be a number from 0, not {text!r}")
    return int(text) if text else None
