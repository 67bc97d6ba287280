"""Leader elections that no change of a broker causes: by request, by timer, by log length. PURE.

When the leader of a partition fails, another replica takes over, and stays leader after the first
one has returned. A preferred election gives the leadership back to the first replica, so that each
broker leads about as many partitions as it was assigned. The active controller does this regularly
(`balance`). Clients request it with ElectLeaders (KIP-183), as they do for unclean elections
(KIP-460).

A partition without a replica in ISR or ELR gets a leader when all brokers have reported the end of
their log (`elect_longest_logs`).
"""

from collections.abc import Iterable, Mapping, Set
from dataclasses import replace

from ...protocol.control import LogEnd
from ...protocol.errors import ErrorCode
from ..config.broker import BrokerConfig
from ..log.topic_partition import TopicPartition
from ..metadata.image import Image, PartitionImage, TopicImage
from ..raft.messages import NO_NODE
from ..raft.records import MetadataRecord
from ..runtime.step_type import Steps
from .command import PARTITION_WORK, CommandResult
from .log_ends import LogEnds, Report
from .partitions import Election, all_partitions, change_records, rules_of, update_partition

MAX_ELECTIONS = 1000
"""Maximum number of elections in one call of `balance`; the next call holds the others."""


def elect_leaders(
    image: Image,
    config: BrokerConfig,
    partitions: Iterable[TopicPartition] | None,
    election: Election,
    log_ends: LogEnds,
) -> Steps[CommandResult]:
    """Hold PREFERRED or UNCLEAN elections; `value` has an ErrorCode for each partition.

    If `partitions` is None, this applies to all partitions, and `value` omits those that need no
    election.
    """
    records: list[MetadataRecord] = []
    outcomes: dict[TopicPartition, ErrorCode] = {}
    for name, index in (
        _all_partition_names(image) if partitions is None else dict.fromkeys(partitions)
    ):
        yield PARTITION_WORK
        topic = image.topics.get(name)
        before = topic.partitions.get(index) if topic else None
        if topic is None or before is None:
            outcomes[name, index] = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        elif not _is_needed(before, election):
            if partitions is not None:
                outcomes[name, index] = ErrorCode.ELECTION_NOT_NEEDED
        else:
            change = _election_records(image, config, topic, before, election, log_ends)
            records += change
            outcomes[name, index] = ErrorCode.NONE if change else _NO_CANDIDATE[election]
    return CommandResult(records, value=outcomes)


def elect_longest_logs(
    image: Image,
    config: BrokerConfig,
    reported: Iterable[LogEnd],
    log_ends: LogEnds,
    *,
    has_waited: bool = False,
) -> Steps[CommandResult]:
    """Elect leaders for the partitions in a report, if the ends of their logs are known now.

    An eligible replica that has crashed cannot know whether its disk has lost the last records. It
    is compared with all other replicas, or after `has_waited` with those that have reported.
    """
    records: list[MetadataRecord] = []
    for topic_id, index in dict.fromkeys((each.topic_id, each.partition) for each in reported):
        yield PARTITION_WORK
        topic = image.topic_by_id(topic_id)
        before = topic.partitions.get(index) if topic else None
        if topic is not None and before is not None and before.leader == NO_NODE:
            can_repair = all(map(image.can_lead, before.replicas))
            if can_repair and log_ends.awaits_repair(image, topic_id, before):
                continue
            reports = log_ends.valid_reports(image, topic_id, before)
            is_compared = has_waited or len(reports) == len(before.replicas)
            longest = _longest_complete(image, before, reports) if is_compared else NO_NODE
            if longest == NO_NODE:
                records += _election_records(image, config, topic, before, None, log_ends)
            else:
                records += _elect_complete(image, config, topic, before, longest)
    return CommandResult(records)


def _longest_complete(
    image: Image, partition: PartitionImage, reports: Mapping[int, Report]
) -> int:
    """Return the available replica with the longest log, of the ELR or better; or NO_NODE."""
    able = {each: report.end for each, report in reports.items() if image.can_lead(each)}
    eligible = [each for each in able if each in partition.elr]
    if not eligible:
        return NO_NODE
    best = max(eligible, key=able.__getitem__)
    end = able[best]
    # Without a known epoch since the last unclean election, a longer log may be another history.
    if end.offset > 0 and end.epoch < max(partition.unclean_epoch, 0):
        return best
    # The eligible log may have lost its end. But a longer log may also be that of a former leader,
    # and lack acknowledged records.
    longest = max(able, key=able.__getitem__)
    return longest if able[longest] > end and reports[longest].continues(reports[best]) else best


def _elect_complete(
    image: Image, config: BrokerConfig, topic: TopicImage, before: PartitionImage, leader: int
) -> list[MetadataRecord]:
    """Elect a replica that has all acknowledged records; it joins the ELR first if necessary."""
    eligible = before
    if leader not in before.elr:  # In a single record, its election would look unclean.
        elr = tuple(each for each in before.replicas if each in (leader, *before.elr))
        eligible = replace(before, elr=elr, partition_epoch=before.partition_epoch + 1)
    rules = replace(rules_of(image, config, topic), may_lead=leader.__eq__, crashed=frozenset())
    after = update_partition(eligible, eligible, rules)
    return change_records(topic, before, eligible) + change_records(topic, eligible, after)


def balance(
    image: Image, config: BrokerConfig, log_ends: LogEnds, full_brokers: Set[int] = frozenset()
) -> Steps[CommandResult]:
    """Elect the preferred leaders that are available, and any leader for partitions without one.

    The latter is for topics that allowed unclean elections only after they had lost their leader.
    No leadership returns to a broker whose disk is full.
    """
    records: list[MetadataRecord] = []
    for topic, before in all_partitions(image):
        yield PARTITION_WORK
        preferred, election = before.replicas[0], _election_type(before)
        if before.leader == NO_NODE or preferred not in (before.leader, *full_brokers):
            records += _election_records(image, config, topic, before, election, log_ends)
        if len(records) == MAX_ELECTIONS:
            break
    return CommandResult(records)


_NO_CANDIDATE: Mapping[Election, ErrorCode] = {
    Election.PREFERRED: ErrorCode.PREFERRED_LEADER_NOT_AVAILABLE,
    Election.UNCLEAN: ErrorCode.ELIGIBLE_LEADERS_NOT_AVAILABLE,
}


def _all_partition_names(image: Image) -> Iterable[TopicPartition]:
    return ((topic.name, partition.index) for topic, partition in all_partitions(image))


def _is_needed(partition: PartitionImage, election: Election) -> bool:
    if election is Election.PREFERRED:
        return partition.leader != partition.replicas[0]
    return partition.leader == NO_NODE


def _election_type(partition: PartitionImage) -> Election | None:
    """Return PREFERRED; None for a partition without a leader, whose topic's options decide."""
    return None if partition.leader == NO_NODE else Election.PREFERRED


def _election_records(
    image: Image,
    config: BrokerConfig,
    topic: TopicImage,
    before: PartitionImage,
    election: Election | None,
    log_ends: LogEnds,
) -> list[MetadataRecord]:
    rules = rules_of(image, config, topic, election)
    is_unclean = rules.election in (Election.UNCLEAN, Election.UNCLEAN_BY_CONFIG)
    if not is_unclean and log_ends.awaits_repair(image, topic.topic_id, before):
        return []
    rules = replace(rules, log_ends=log_ends.of(image, topic.topic_id, before))
    after = update_partition(before, before, rules)
    return change_records(topic, before, after) if after.leader != before.leader else []
