"""Features that a cluster uses only when all of its brokers support them (KIP-584). PURE.

Each broker announces the versions that it supports, with its registration and its heartbeats. The
metadata stores them. A feature is *finalized* with the highest version that all registered brokers
support. So a rolling upgrade finalizes it as soon as the last broker is new, and a broker of an
earlier release that joins later takes it back.

    transaction.version   0: no transactions
                          2: each transaction has an epoch of its own (KIP-890)

The *storage format* cannot be taken back, because earlier releases stop at a record of an unknown
type. The controller raises it with a FormatUpgraded record when all nodes of a cluster support it.
With a single voter, format 2 is of no use, and the data stays readable for earlier releases.

    storage.format        1: releases 0.1.0 and 0.2.0
                          2: VoterRemoved
"""

from collections.abc import Collection, Mapping

from .command import CommandResult
from .image import LATEST_FORMAT, Image
from .records import FormatUpgraded

TRANSACTION_VERSION = "transaction.version"
SUPPORTED_FEATURES: Mapping[str, int] = {TRANSACTION_VERSION: 2}
"""The highest version of each feature that this release supports."""
STORAGE_FORMAT = "storage.format"
ANNOUNCED_FEATURES: Mapping[str, int] = {**SUPPORTED_FEATURES, STORAGE_FORMAT: LATEST_FORMAT}
"""What a broker of a cluster tells the controller; clients do not see the storage format."""
FORMAT_WITH_VOTER_CHANGES = 2


def finalized_features(image: Image) -> dict[str, int]:
    """Return the version in use of each feature, without those in version 0."""
    brokers = image.brokers.values()
    versions = {
        name: min((broker.features.get(name, 0) for broker in brokers), default=0)
        for name in SUPPORTED_FEATURES
    }
    return {name: version for name, version in versions.items() if version}


def upgrade_format(image: Image, voter_ids: Collection[int]) -> CommandResult:
    """Raise the storage format to the highest that all voters and registered brokers support."""
    if len(voter_ids) < 2 or not image.brokers.keys() >= set(voter_ids):
        return CommandResult([])
    supported = (each.features.get(STORAGE_FORMAT, 1) for each in image.brokers.values())
    new_format = min(LATEST_FORMAT, *supported)
    return CommandResult([FormatUpgraded(format=new_format)] if new_format > image.format else [])


def refuse_transactions(image: Image) -> str | None:
    """Return the reason why this cluster has no transactions; None if it has."""
    brokers = sorted(image.brokers.items())
    old = [str(number) for number, each in brokers if TRANSACTION_VERSION not in each.features]
    if not old:
        return None
    return f"transactions need a newer release on broker {', '.join(old)}: upgrade or unregister it"
