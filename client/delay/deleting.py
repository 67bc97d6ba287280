"""Deletes topics with their delay topics, whose records would reach a new topic of that name."""

from collections.abc import Sequence
from typing import Final

from ...hosting.shell_command import shell_command
from ...protocol.acl_command import grant
from ...protocol.errors import ErrorCode, KafkaError
from ...transport.connector import Connector
from ..administration.remedy import Remedy, naming
from ..administration.side_topics import look_up
from ..administration.topics import delete_topics
from ..network.network import Network
from ..network.outcome import raise_first, topic_outcome
from .steps import delay_topic_of

_ALREADY_DELETED: Final = int(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)


async def delete_with_delayed(
    network: Network, connector: Connector, names: Sequence[str], timeout_ms: int
) -> None:
    """Delete as many of these topics as possible; raises the first KafkaError.

    A delay topic that the user may not describe stays, because the cluster hides it.
    """
    owners = {delay_topic_of(name): name for name in names}
    found = await look_up(network, owners.keys() - set(names), timeout_ms)
    # The topics come first, so that a refusal costs no delayed record.
    outcomes = await delete_topics(network, names, timeout_ms)
    deleted = {each.subject for each in outcomes if not each.error_code}
    left = {
        name: owners[name]
        for name, each in found.items()
        if name and not each.error_code and topic_outcome(owners[name], 0, None).subject in deleted
    }
    if left:
        with naming(Remedy(connector, grant(operation="delete", topic=[*left]))):
            await _delete_delay_topics(network, left, timeout_ms)
    raise_first(outcomes)


async def _delete_delay_topics(network: Network, owners: dict[str, str], timeout_ms: int) -> None:
    """Delete the keys of `owners`; an error says how to finish the deletion by hand."""
    try:
        outcomes = await delete_topics(network, [*owners], timeout_ms)
        raise_first(each for each in outcomes if each.error_code != _ALREADY_DELETED)
    except KafkaError as error:
        names = ", ".join(map(repr, owners.values()))
        rest = shell_command("minikafka topic delete", *owners)
        text = f"topic {names} is deleted, but its delayed records need `{rest}`: {error}"
        raise KafkaError.of(error.code, text) from error
