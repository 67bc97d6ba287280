"""The command with which a partition's leader changes its in-sync replicas (AlterPartition). PURE.

The leader sends its view of the partition (leader epoch and partition epoch) and the new ISR
(KIP-497, KIP-841, KIP-903). The controller refuses the change if this view differs from its own. It
checks in this order:

    the partition does not exist                   UNKNOWN_TOPIC_ID, UNKNOWN_TOPIC_OR_PARTITION
    its leader epoch or partition epoch is newer   NOT_CONTROLLER: it knows a later controller
    its leader epoch is older                      FENCED_LEADER_EPOCH
    the sender is not the leader                   INVALID_REQUEST
    its partition epoch is older                   INVALID_UPDATE_VERSION
    the ISR has other brokers than the replicas,
    a duplicate, or lacks the leader               INVALID_REQUEST
    a member is not registered, fenced, leaving,
    or has registered again since its fetch        INELIGIBLE_REPLICA

The last check keeps a replica that lost records in a crash out of the ISR while one of its earlier
fetches is still on its way. The leader then returns to the previous ISR, which is safe only if the
refusal is final: the same request, sent earlier over another connection, could arrive after the
member has returned. Unlike Kafka, this refusal therefore starts a new partition epoch.

An ISR that has all replicas that a reassignment keeps completes the reassignment. If that removes
the leader, the response is NEW_LEADER_ELECTED, an error although the change is committed.
"""

from collections.abc import Sequence
from dataclasses import replace

from ...protocol.control import (
    AlteredPartition,
    AlteredPartitions,
    AlterPartition,
    IsrMember,
    PartitionIsr,
)
from ...protocol.errors import ErrorCode
from ..config.broker import BrokerConfig
from ..metadata.image import Image, PartitionImage, TopicImage
from ..raft.messages import NO_NODE
from ..raft.records import MetadataRecord
from ..runtime.step_type import Steps
from .brokers import check_broker_epoch
from .command import PARTITION_WORK, CommandResult
from .partitions import change_records, rules_of, update_partition

ANY_EPOCH = -1
"""Stands for the epoch of a broker in a new ISR if it is not checked."""


def alter_partition(
    image: Image, config: BrokerConfig, request: AlterPartition
) -> Steps[CommandResult]:
    """Change the ISRs of partitions; `value` is the response, AlteredPartitions."""
    error_code = check_broker_epoch(image, request.broker_id, request.broker_epoch)
    if error_code:
        return CommandResult([], error_code)
    records: list[MetadataRecord] = []
    responses: list[AlteredPartition] = []
    seen: set[tuple[bytes, int]] = set()
    for proposal in request.partitions:
        yield PARTITION_WORK
        key = (proposal.topic_id, proposal.index)
        topic = image.topic_by_id(proposal.topic_id)
        error_code = _check(image, topic, request.broker_id, proposal)
        if key in seen:  # The image does not have the first change yet.
            error_code = ErrorCode.INVALID_REQUEST
        seen.add(key)
        if topic is not None and error_code is ErrorCode.INELIGIBLE_REPLICA:
            before = topic.partitions[proposal.index]
            after = replace(before, partition_epoch=before.partition_epoch + 1)
            records += change_records(topic, before, after)
        if error_code or topic is None:
            responses.append(_error_response(proposal, error_code))
            continue
        before = topic.partitions[proposal.index]
        isr = tuple(each.broker_id for each in proposal.isr)
        after = update_partition(before, replace(before, isr=isr), rules_of(image, config, topic))
        records += change_records(topic, before, after)
        responses.append(_response(before, after, proposal))
    return CommandResult(records, value=AlteredPartitions(tuple(responses)))


def _check(
    image: Image, topic: TopicImage | None, broker_id: int, proposal: PartitionIsr
) -> ErrorCode:
    if topic is None:
        return ErrorCode.UNKNOWN_TOPIC_ID
    partition = topic.partitions.get(proposal.index)
    if partition is None:
        return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    if proposal.leader_epoch > partition.leader_epoch:
        return ErrorCode.NOT_CONTROLLER
    if proposal.partition_epoch > partition.partition_epoch:
        return ErrorCode.NOT_CONTROLLER
    if proposal.leader_epoch < partition.leader_epoch:
        return ErrorCode.FENCED_LEADER_EPOCH
    if broker_id != partition.leader:
        return ErrorCode.INVALID_REQUEST
    if proposal.partition_epoch < partition.partition_epoch:
        return ErrorCode.INVALID_UPDATE_VERSION
    return _check_isr(image, partition, proposal.isr)


def _check_isr(image: Image, partition: PartitionImage, isr: Sequence[IsrMember]) -> ErrorCode:
    members = {each.broker_id for each in isr}
    if len(members) < len(isr) or not members <= set(partition.replicas):
        return ErrorCode.INVALID_REQUEST
    if partition.leader not in members:
        return ErrorCode.INVALID_REQUEST
    if not all(_is_eligible(image, each) for each in isr):
        return ErrorCode.INELIGIBLE_REPLICA
    return ErrorCode.NONE


def _is_eligible(image: Image, member: IsrMember) -> bool:
    if not image.can_lead(member.broker_id):
        return False
    return member.broker_epoch in (ANY_EPOCH, image.brokers[member.broker_id].epoch)


def _error_response(proposal: PartitionIsr, error_code: ErrorCode) -> AlteredPartition:
    return AlteredPartition(proposal.topic_id, proposal.index, error_code.name, NO_NODE, -1, (), -1)


def _response(
    before: PartitionImage, after: PartitionImage, proposal: PartitionIsr
) -> AlteredPartition:
    if after.leader != before.leader:
        return _error_response(proposal, ErrorCode.NEW_LEADER_ELECTED)
    return AlteredPartition(
        proposal.topic_id,
        proposal.index,
        ErrorCode.NONE.name,
        after.leader,
        after.leader_epoch,
        after.isr,
        after.partition_epoch,
    )
