"""The topics of KAFKA_CREATE_TOPICS, a variable of wurstmeister's image.

    KAFKA_CREATE_TOPICS=orders:3:1,addresses:1:1:compact     name, partitions, replicas, policy
    KAFKA_CREATE_TOPICS_SEPARATOR=;                          in place of the comma

A topic that its first client created instead would have one partition, and would delete the records
that compaction keeps. The variable applies to a single broker, so each topic gets one replica.
"""

import re
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from ...broker.config import addresses
from ...broker.config.options import ConfigError
from ...broker.node.node import Node, NodeError
from ...hosting.addresses import format_address
from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.topic_names import refuse_topic_name

if TYPE_CHECKING:
    from ...client.administration.topics import NewTopic

TIMEOUT_MS: Final = 60_000
_POLICY: Final = "(?:compact|delete)"
_ENTRY: Final = rf"([^:]+)(?::([1-9]\d{{0,8}})(?::\d+(?::({_POLICY}(?:,{_POLICY})?))?)?)?"


def take_topics(properties: dict[str, str]) -> list[NewTopic]:
    """Remove the two properties, and return the topics that they list; raises ConfigError."""
    separator = properties.pop("create.topics.separator", "") or ","
    entries = (each.strip() for each in properties.pop("create.topics", "").split(separator))
    return [_topic_of(each) for each in entries if each]


def _topic_of(entry: str) -> NewTopic:
    from ...client.administration.topics import NewTopic  # Imported on use, for a fast start.

    match = re.fullmatch(_ENTRY, entry)
    if match is None or refuse_topic_name(match[1]):
        raise ConfigError(
            f"KAFKA_CREATE_TOPICS has the invalid entry {entry!r}: write NAME:PARTITIONS:REPLICAS, "
            "and add :compact for a compacted topic"
        )
    name, partitions, policy = match.groups()
    return NewTopic(name, int(partitions or -1), 1, {"cleanup.policy": policy} if policy else {})


async def create_missing(node: Node, topics: Sequence[NewTopic]) -> None:
    """Create the topics that a running node lacks; raises NodeError."""
    from ...client.administration.topics import create_topics  # Imported on use, as above.
    from ...client.network.outcome import raise_first
    from ...registry.topic import new_network
    from ...transport.connector import Connector

    remedy = "remove the variable, and create the topics with kafka-topics.sh"
    for name, address in node.ports.clients.items():
        if addresses.security_protocol(node.config, name) == "PLAINTEXT":
            server = format_address(*addresses.local_address(address))
            break
    else:
        raise NodeError(f"KAFKA_CREATE_TOPICS needs a listener with PLAINTEXT: {remedy}")
    network = new_network(server, Connector(), is_direct=True)
    try:
        await network.start()
        outcomes = await create_topics(network, topics, TIMEOUT_MS, False)
        raise_first(e for e in outcomes if e.error_code != int(ErrorCode.TOPIC_ALREADY_EXISTS))
    except KafkaError as error:
        raise NodeError(f"KAFKA_CREATE_TOPICS: {error}; {remedy}") from error
    finally:
        await network.close()
