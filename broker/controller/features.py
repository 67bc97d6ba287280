"""The features that a cluster announces (KIP-584), and its storage format. PURE.

Each broker announces the versions that it supports when it registers, and the metadata stores them.
A feature is *finalized* with the highest version that all registered brokers support, and clients
learn that version from ApiVersions.

    group.version         0: only classic groups
                          1: consumer groups (KIP-848)
    share.version         0: no share groups
                          2: share groups (KIP-932) with dead letters (KIP-1191)
    transaction.version   0: no transactions
                          2: each transaction has an epoch of its own (KIP-890)

The *storage format* cannot be taken back, because a node stops at a record of an unknown
type. The controller raises it with a FormatUpgraded record.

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

from ..metadata.image import LATEST_FORMAT, Image
from ..metadata.records import FormatUpgraded, GroupConfigsChanged, SecurityRecord
from .command import CommandResult

SUPPORTED_FEATURES: Mapping[str, int] = {
    "group.version": 1,
    "share.version": 2,
    "transaction.version": 2,
}
"""The highest version of each feature that this release supports."""
STORAGE_FORMAT = "storage.format"
ANNOUNCED_FEATURES: Mapping[str, int] = {**SUPPORTED_FEATURES, STORAGE_FORMAT: LATEST_FORMAT}
"""What a broker of a cluster tells the controller; clients do not see the storage format."""
FORMAT_WITH_VOTER_CHANGES = 2
FORMAT_WITH_SECURITY = 3
FORMAT_WITH_GROUP_CONFIGS = 4
FORMAT_WITH_ADDED_VOTERS = 5
_FORMAT_OF_RECORD: Mapping[type, int] = {
    SecurityRecord: FORMAT_WITH_SECURITY,
    GroupConfigsChanged: FORMAT_WITH_GROUP_CONFIGS,
}
"""The formats that a cluster enters with the first record of a class."""


def finalized_features(image: Image) -> dict[str, int]:
    """Return the version in use of each feature, without those in version 0."""
    versions = {name: _supported_by_all(image, name) for name in SUPPORTED_FEATURES}
    return {name: version for name, version in versions.items() if version}


def upgrade_format(image: Image, voter_ids: Collection[int]) -> CommandResult:
    """Enter storage format 2 when all voters have registered, and all brokers announce it."""
    is_due = len(voter_ids) > 1 and image.format < FORMAT_WITH_VOTER_CHANGES
    if not is_due or any(each not in image.brokers for each in voter_ids):
        return CommandResult([])
    if _supported_by_all(image, STORAGE_FORMAT) < FORMAT_WITH_VOTER_CHANGES:
        return CommandResult([])
    return CommandResult([FormatUpgraded(format=FORMAT_WITH_VOTER_CHANGES)])


def with_needed_format(result: CommandResult, image: Image) -> CommandResult:
    """Enter the storage format that the records need."""
    needed = [
        storage_format
        for record_class, storage_format in _FORMAT_OF_RECORD.items()
        if storage_format > image.format
        and any(isinstance(record, record_class) for record in result.records)
    ]
    if not needed:
        return result
    return replace(result, records=[FormatUpgraded(format=max(needed)), *result.records])


def _supported_by_all(image: Image, name: str) -> int:
    return min((broker.features.get(name, 0) for broker in image.brokers.values()), default=0)
