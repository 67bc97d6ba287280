"""The command with which a broker gives up replicas that are damaged or have no room. PURE.

A faulty replica leaves the ISR and the ELR, and with that the leadership, if another complete
replica can lead. Otherwise it stays: it still serves most reads, and another replica may need its
newest records to become complete. The broker repeats its report until then.

    fault      another replica takes over if it is
    damaged    in the ISR or the ELR
    no room    in the ISR, on a broker that has room. So leadership does not circle if all are full

After damage, the partition gets a new leader epoch even if it keeps its leader. That fences the
fetches which the replica has sent before: otherwise one of them could put it back into the ISR when
it is empty. A follower without room keeps its records, and the epoch stays: a new one would fail
the requests of clients that know the old one, and make a coordinator load its state again.
"""

from collections.abc import Set
from dataclasses import replace

from ...protocol.control import FaultyReplica, ReportFaults
from ..config.broker import BrokerConfig
from ..metadata.image import Image, PartitionImage
from ..raft.messages import NO_NODE
from ..raft.records import MetadataRecord
from ..runtime.step_type import Steps
from .brokers import check_broker_epoch
from .command import PARTITION_WORK, CommandResult
from .partitions import PartitionRules, change_records, rules_of, update_partition


def remove_faulty(
    image: Image, config: BrokerConfig, report: ReportFaults, full_brokers: Set[int]
) -> Steps[CommandResult]:
    """Take the reported replicas out of service, as far as others can replace them."""
    error_code = check_broker_epoch(image, report.broker_id, report.broker_epoch)
    if error_code:
        return CommandResult([], error_code)
    records: list[MetadataRecord] = []
    for (topic_id, index), fault in {each[:2]: each for each in report.replicas}.items():
        yield PARTITION_WORK
        topic = image.topic_by_id(topic_id)
        before = topic.partitions.get(index) if topic else None
        if topic is not None and before is not None and report.broker_id in before.replicas:
            rules = rules_of(image, config, topic)
            after = _without_replica(before, report.broker_id, fault, rules, full_brokers)
            records += change_records(topic, before, after)
    return CommandResult(records, is_divisible=True)


def _without_replica(
    before: PartitionImage,
    broker_id: int,
    fault: FaultyReplica,
    rules: PartitionRules,
    full_brokers: Set[int],
) -> PartitionImage:
    if before.leader == NO_NODE or not (fault.is_damaged or broker_id in before.isr):
        return before
    complete = {*before.isr, *before.elr} if fault.is_damaged else set(before.isr)
    able = {each for each in complete - {broker_id} if rules.may_lead(each)}
    successors = able - full_brokers or (able if fault.is_damaged else set[int]())
    if not successors:
        return before
    if before.leader != broker_id:
        successors.add(before.leader)
    unclean_broker = broker_id if fault.is_damaged else NO_NODE
    rules = replace(
        rules, may_lead=successors.__contains__, unclean_broker=unclean_broker, crashed=frozenset()
    )
    isr = tuple(each for each in before.isr if each != broker_id)
    after = update_partition(before, replace(before, isr=isr), rules)
    if not fault.is_damaged:
        return after
    return replace(
        after, leader_epoch=before.leader_epoch + 1, partition_epoch=before.partition_epoch + 1
    )
