"""Features that a cluster uses only when all of its brokers support them (KIP-584). PURE.

Each broker announces the versions that it supports when it registers, and the metadata stores them.
A feature is *finalized* with the highest version that all registered brokers support. So a rolling
upgrade finalizes it as soon as the last broker is new, and a broker without it that joins later
takes it back.

    group.version         0: only classic groups
                          1: consumer groups (KIP-848)
    share.version         0: no share groups
                          2: share groups (KIP-932) with dead letters (KIP-1191)
    transaction.version   0: no transactions
                          2: each transaction has an epoch of its own (KIP-890)

The *storage format* cannot be taken back, because a node stops at a record of an unknown
type. The controller raises it with a FormatUpgraded record, and only if all nodes support it.

    storage.format        1: none of the following records. Each cluster begins with it.
                          2: VoterRemoved. A cluster enters it as soon as it can. With a single
                             voter it is of no use.
                          3: users and ACLs. A cluster enters it with the first of them.
                          4: options of groups. A cluster enters it with the first of them.
                          5: more voters than the cluster was created with, after `add-voters`.

Each format includes the lower ones.
"""

from collections.abc import Collection, Mapping
from dataclasses import replace

from ...protocol.errors import ErrorCode
from ..coordinator.registry import GROUP_VERSION, SHARE_VERSION, TRANSACTION_VERSION
from ..metadata.image import LATEST_FORMAT, Image
from ..metadata.records import FormatUpgraded, GroupConfigsChanged, SecurityRecord
from .command import CommandResult

SUPPORTED_FEATURES: Mapping[str, int] = {GROUP_VERSION: 1, SHARE_VERSION: 2, TRANSACTION_VERSION: 2}
"""The highest version of each feature that this release supports."""
STORAGE_FORMAT = "storage.format"
ANNOUNCED_FEATURES: Mapping[str, int] = {**SUPPORTED_FEATURES, STORAGE_FORMAT: LATEST_FORMAT}
"""What a broker of a cluster tells the controller; clients do not see the storage format."""
FORMAT_WITH_VOTER_CHANGES = 2
FORMAT_WITH_SECURITY = 3
FORMAT_WITH_GROUP_CONFIGS = 4
FORMAT_WITH_ADDED_VOTERS = 5
_CONTENTS: Mapping[int, tuple[type, str]] = {
    FORMAT_WITH_SECURITY: (SecurityRecord, "users and ACLs"),
    FORMAT_WITH_GROUP_CONFIGS: (GroupConfigsChanged, "options of groups"),
}
"""The formats that a cluster enters with their first record: its class, and what it stores."""


def finalized_features(image: Image) -> dict[str, int]:
    """Return the version in use of each feature, without those in version 0."""
    versions = {name: finalized_version(image, name) for name in SUPPORTED_FEATURES}
    return {name: version for name, version in versions.items() if version}


def finalized_version(image: Image, name: str) -> int:
    """Return the version in use of a feature; 0 if a broker does not support it."""
    return min((broker.features.get(name, 0) for broker in image.brokers.values()), default=0)


def upgrade_format(image: Image, voter_ids: Collection[int]) -> CommandResult:
    """Enter storage format 2 if all voters and registered brokers support it."""
    is_due = len(voter_ids) > 1 and image.format < FORMAT_WITH_VOTER_CHANGES
    if not is_due or nodes_without(FORMAT_WITH_VOTER_CHANGES, image, voter_ids):
        return CommandResult([])
    return CommandResult([FormatUpgraded(format=FORMAT_WITH_VOTER_CHANGES)])


def with_needed_format(
    result: CommandResult, image: Image, own_id: int, voter_ids: Collection[int]
) -> CommandResult:
    """Enter the storage format that the records need, or refuse them if a node lacks it."""
    needed = [
        storage_format
        for storage_format, (record_class, _) in _CONTENTS.items()
        if storage_format > image.format
        and any(isinstance(record, record_class) for record in result.records)
    ]
    if not needed:
        return result
    records = [FormatUpgraded(format=max(needed)), *result.records]
    return refuse_format(max(needed), image, own_id, voter_ids) or replace(result, records=records)


def refuse_format(
    storage_format: int, image: Image, own_id: int, voter_ids: Collection[int]
) -> CommandResult | None:
    """Return the error if a node prevents the cluster from entering a storage format.

    `own_id` is the id of this node, which announces no format if it is standalone.
    """
    old = nodes_without(storage_format, image, voter_ids) - {own_id}
    if not old or image.format >= storage_format:
        return None
    _, contents = _CONTENTS[storage_format]
    message = (
        f"{contents} need a newer release on node {', '.join(map(str, sorted(old)))}: "
        "upgrade and start it, or unregister it if it is not a voter"
    )
    return CommandResult([], ErrorCode.UNSUPPORTED_VERSION, message)


def nodes_without(storage_format: int, image: Image, voter_ids: Collection[int]) -> set[int]:
    """Return the voters and registered brokers that are not known to support a storage format."""
    return {*voter_ids, *image.brokers} - {
        broker_id
        for broker_id, broker in image.brokers.items()
        if broker.features.get(STORAGE_FORMAT, 1) >= storage_format
    }
