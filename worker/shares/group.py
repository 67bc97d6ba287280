"""What a worker demands of its share group, beyond the set-up of a new one (share/group_setup).

The worker also sets up a group that has begun, except for its isolation level. It writes the dead
letter of a record in its last delivery itself. The broker must write one if the worker dies in that
delivery (KIP-1191), so the worker does not start on a cluster that cannot.
"""

import logging
from typing import Final, NamedTuple

from ...client.feed import Feed
from ...client.network.network import Network
from ...client.share.group_setup import (
    DEFAULT_LIMIT,
    DEFAULT_WINDOW,
    ISOLATION,
    LIMIT,
    RENEWAL,
    WINDOW,
    GroupSetup,
)

log = logging.getLogger("minikafka.client.worker")

TIMEOUT_MS: Final = 30_000


class GroupLimits(NamedTuple):
    """The limits of a share group that concern a worker."""

    last_delivery: int
    """The delivery count at which a record becomes a dead letter without another call."""
    window: int
    """How many offsets the broker delivers, from the oldest unfinished record on."""
    brokers_topic: str
    """Where the brokers write the dead letter of a record after its last delivery."""


async def isolate_new_group(group_id: str, network: Network) -> None:
    """Let a new group skip aborted records; raises KafkaError.

    This comes before the worker joins. After that, a group that was only reset seems to have begun.
    """
    setup = GroupSetup(network, group_id, TIMEOUT_MS)
    await setup.read_configs()
    await _isolate_if_new(setup)


async def prepare_group(
    feed: Feed, group_id: str, dead_letter_topic: str, isolation_level: str | None
) -> GroupLimits:
    """Set the group's configs, and return its limits.

    Raises KafkaError, also if jobs could be lost for lack of a feature or a permission.
    """
    setup = GroupSetup(feed.network, group_id, TIMEOUT_MS)
    await setup.read_configs()
    setup.require_dead_letters()
    if setup.value(RENEWAL) == "false":
        raise setup.conflict(RENEWAL, "true")
    if isolation_level is not None:
        await setup.isolate(isolation_level)
    await setup.start_at_earliest()
    topic = await setup.keep_given_up_records(dead_letter_topic, feed.topics())
    if topic != dead_letter_topic:
        log.info("if no worker can write the dead letter of a record, it goes to %s", topic)
    if isolation_level is None:
        await _isolate_if_new(setup)
    await setup.wait_for_brokers()
    return GroupLimits(
        int(setup.value(LIMIT) or DEFAULT_LIMIT), int(setup.value(WINDOW) or DEFAULT_WINDOW), topic
    )


async def _isolate_if_new(setup: GroupSetup) -> None:
    if not setup.is_set(ISOLATION) and not await setup.has_begun():
        await setup.isolate("read_committed")
