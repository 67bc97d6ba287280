"""The leader, ISR and ELR of a partition after each change. PURE.

Commands say what changes in a partition, such as its ISR or its replicas, and `update_partition`
returns the resulting partition. Each replica belongs to one of three sets:

    ISR    in sync: the high watermark waits for all of them, so they have every acknowledged record
    ELR    eligible leader replicas (KIP-966): when they left the ISR, fewer members remained in it
           than the effective min.insync.replicas. The high watermark does not rise while the ISR is
           that small, so they have every acknowledged record too. The ELR is emptied when the ISR
           is large enough.
    rest   may lack acknowledged records

The next leader is the first available replica, in the order of the replicas, in

    the ISR                  the current leader stays, unless a preferred election is requested
    the ELR                  it is then the whole ISR. One that has crashed waits until its log
                             is compared with the others: see `elections.elect_longest_logs`

Otherwise it is the replica with the longest log (see `log_ends`), of

    all replicas             if ISR and ELR are empty, because their members returned after a power
                             failure or with new disks; this waits until all have reported their log
    the available replicas   only in an unclean election. If the topic's options allow it and no
                             client has asked for it, replicas with a replaced disk are left out

If there is none, the partition has no leader. In the last two cases acknowledged records may be
lost, and the new leader is the only member of ISR and ELR.

A new leader raises the leader epoch, and so does the removal of replicas, whose fetches must then
be refused. Every change raises the partition epoch, which detects concurrent changes of the ISR.

Differences from Kafka: replicas that leave the partition also leave the ELR. An election that makes
the ISR large enough (one member, with min.insync.replicas=1) empties the ELR at once; Kafka keeps
an outdated one. There is no leader recovery state (KIP-704).
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import field, fields, replace
from enum import Enum

from ...protocol.lazy_dataclass import dataclass
from ..config.broker import BrokerConfig
from ..config.options import read_valid_options
from ..config.topic import TopicConfig
from ..metadata.image import Image, PartitionImage, TopicImage
from ..metadata.records import PartitionChanged
from ..raft.messages import NO_NODE, EpochAndOffset
from ..raft.records import MetadataRecord

NO_LOG = EpochAndOffset(-1, 0)
UNKNOWN_END = EpochAndOffset(-1, 1)
"""What a broker reports if damage hides the end of its log, which may be the longest of all."""


class Election(Enum):
    """The kinds of leader election: which replicas may become leader."""

    ONLINE = "online"
    """Keep the current leader, or elect a replica that has every acknowledged record."""
    PREFERRED = "preferred"
    """Elect the first replica in the partition's list if it is in sync."""
    UNCLEAN = "unclean"
    """Like ONLINE; if there is no such replica, elect any available one."""
    UNCLEAN_BY_CONFIG = "unclean by config"
    """Like UNCLEAN, but without replicas whose disk was replaced."""


@dataclass(frozen=True, slots=True)
class PartitionRules:
    """What decides about a partition's leader, ISR and ELR: options, brokers and election."""

    min_insync_replicas: int
    may_lead: Callable[[int], bool]
    election: Election = Election.ONLINE
    unclean_broker: int = NO_NODE
    """A broker that may have lost records after a crash, or NO_NODE."""
    log_ends: Mapping[int, EpochAndOffset] = field(default_factory=dict[int, EpochAndOffset])
    """The ends of the replicas' logs by broker id, as far as they are known."""
    crashed: frozenset[int] = frozenset()
    """The brokers whose last run has crashed."""


def rules_of(
    image: Image, config: BrokerConfig, topic: TopicImage, election: Election | None = None
) -> PartitionRules:
    """Return the rules by which partitions of a topic change now.

    Without `election`, the topic's options decide whether an unclean election is allowed.
    """
    options = TopicConfig.over(config, read_valid_options(TopicConfig, topic.configs)[0])
    if election is None:
        is_unclean = options.unclean_leader_election_enable
        election = Election.UNCLEAN_BY_CONFIG if is_unclean else Election.ONLINE
    crashed = frozenset(filter(image.has_crashed, image.brokers))
    return PartitionRules(options.min_insync_replicas, image.can_lead, election, crashed=crashed)


def effective_min_isr(min_insync_replicas: int, replicas: tuple[int, ...]) -> int:
    """Return the smallest ISR that can acknowledge records: at most the number of replicas."""
    return min(min_insync_replicas, len(replicas))


def update_partition(
    before: PartitionImage, wanted: PartitionImage, rules: PartitionRules
) -> PartitionImage:
    """Return the partition with the ISR and replicas of `wanted`, and the leader that follows."""
    after = _complete_reassignment(wanted)
    after = replace(after, isr=_ordered(after.replicas, after.isr))
    after = replace(after, elr=_eligible_leaders(before, after, rules))
    after = _elect(before, after, rules)
    if len(after.isr) >= effective_min_isr(rules.min_insync_replicas, after.replicas):
        after = replace(after, elr=())
    after = replace(after, replaced=_ordered(after.replicas, {*after.replaced} - {*after.isr}))
    return _with_epochs(before, after)


def change_records(
    topic: TopicImage, before: PartitionImage, after: PartitionImage
) -> list[MetadataRecord]:
    """Return a record with the differences between two states of a partition; none if equal."""
    if after == before:
        return []
    changes = {
        each.name: getattr(after, each.name)
        for each in fields(PartitionImage)
        if getattr(after, each.name) != getattr(before, each.name)
    }
    return [PartitionChanged(topic_id=topic.topic_id, index=before.index, **changes)]


def all_partitions(image: Image) -> Iterator[tuple[TopicImage, PartitionImage]]:
    """Yield every partition of the cluster in a fixed order."""
    for _, topic in sorted(image.topics.items()):
        for _, partition in sorted(topic.partitions.items()):
            yield topic, partition


def is_reassignment_complete(partition: PartitionImage) -> bool:
    """Return whether all replicas that a reassignment keeps are in sync."""
    remaining = set(partition.replicas) - set(partition.removing)
    return remaining <= set(partition.isr)


def _complete_reassignment(wanted: PartitionImage) -> PartitionImage:
    if not (wanted.adding or wanted.removing) or not is_reassignment_complete(wanted):
        return wanted
    replicas = tuple(each for each in wanted.replicas if each not in wanted.removing)
    return replace(wanted, replicas=replicas, isr=replicas, adding=(), removing=())


def _eligible_leaders(
    before: PartitionImage, after: PartitionImage, rules: PartitionRules
) -> tuple[int, ...]:
    if len(after.isr) >= effective_min_isr(rules.min_insync_replicas, after.replicas):
        return ()
    # The high watermark stands still from now on, so replicas that leave the ISR keep all
    # acknowledged records. The exception is a broker whose crash may have cost it some (KIP-966).
    complete = {*before.isr, *before.elr} - {*after.isr, rules.unclean_broker}
    return _ordered(after.replicas, complete)


def _elect(before: PartitionImage, after: PartitionImage, rules: PartitionRules) -> PartitionImage:
    """Return the partition with its next leader; the module lists the candidates in order."""
    preferred, leader = after.replicas[0], before.leader
    able = [each for each in after.replicas if rules.may_lead(each)]
    in_sync = [each for each in able if each in after.isr]
    # The normal case. A record is acknowledged only when the whole ISR has it, so any member can
    # lead without a comparison of logs. Another replica may lack acknowledged records, and as
    # leader it would make the others delete them (chapter 10).
    if rules.election is Election.PREFERRED and preferred in in_sync:
        return replace(after, leader=preferred, last_known_leader=NO_NODE)
    if leader in in_sync:
        return replace(after, leader=leader, last_known_leader=NO_NODE)
    if in_sync:
        return replace(after, leader=in_sync[0], last_known_leader=NO_NODE)
    eligible = [each for each in able if each in after.elr]
    may_wait = len(after.replicas) > 1 and rules.election is not Election.UNCLEAN
    for each in eligible:
        # After a crash, a replica's disk may lack its last records. It first waits for the reports
        # of the others, one of which may have a longer log.
        if not (may_wait and each in rules.crashed):
            others = _ordered(after.replicas, {*after.isr, *after.elr} - {each})
            return _with_sole_isr(after, each, others)
    longest = NO_NODE if eligible else _with_longest_log(after, able, rules)
    if longest in able:
        return _with_sole_isr(after, longest, ())
    # No available replica is known to have all acknowledged records. The partition stays offline,
    # because waiting loses nothing (chapter 10).
    last_known = before.last_known_leader if leader == NO_NODE else leader
    if last_known in after.replaced:
        last_known = NO_NODE
    return replace(after, leader=NO_NODE, last_known_leader=last_known)


def _with_longest_log(partition: PartitionImage, able: list[int], rules: PartitionRules) -> int:
    """Return the replica that should lead although it may lack records; NO_NODE to wait."""
    replicas = partition.replicas
    ends = [rules.log_ends.get(each, UNKNOWN_END) for each in replicas]
    is_known = len(replicas) == 1 or UNKNOWN_END not in ends
    if rules.election is Election.UNCLEAN:
        candidates = able
    elif is_known and not partition.isr and not partition.elr:
        candidates = replicas
    elif rules.election is Election.UNCLEAN_BY_CONFIG:
        candidates = [each for each in able if each not in partition.replaced]
    else:
        return NO_NODE

    def rank(broker_id: int) -> tuple[bool, EpochAndOffset, bool, bool, bool]:
        has_old_disk = broker_id not in partition.replaced
        return (
            # An unreported log may be the longest, and would lose what another leader lacks.
            has_old_disk and broker_id not in rules.log_ends,
            rules.log_ends.get(broker_id, NO_LOG),
            broker_id in able,
            has_old_disk,
            broker_id == partition.last_known_leader,
        )

    return max(candidates, key=rank, default=NO_NODE)


def _with_sole_isr(after: PartitionImage, leader: int, elr: tuple[int, ...]) -> PartitionImage:
    """Return the partition with this leader, which is the only member of the ISR."""
    return replace(after, leader=leader, isr=(leader,), elr=elr, last_known_leader=NO_NODE)


def _with_epochs(before: PartitionImage, after: PartitionImage) -> PartitionImage:
    if after == before:
        return after
    # Each leader gets an epoch of its own. Followers and the controller use it to refuse a former
    # leader that has not learned of the election (KIP-101, KIP-320; chapter 10).
    needs_leader_epoch = after.leader != before.leader or set(before.replicas) - set(after.replicas)
    return replace(
        after,
        leader_epoch=before.leader_epoch + bool(needs_leader_epoch),
        partition_epoch=before.partition_epoch + 1,
    )


def _ordered(replicas: tuple[int, ...], members: set[int] | tuple[int, ...]) -> tuple[int, ...]:
    """Return those of `replicas` that are also in `members`, in the same order."""
    return tuple(each for each in replicas if each in members)
