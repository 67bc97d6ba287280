"""The defaults on which compose files with ZooKeeper rely. PURE.

`cli/node/kafka_properties.py` decides whether such a file describes a single broker.
"""

import re
from collections.abc import Iterable, Mapping
from typing import Final

_OF_IMAGES_WITH_ONE_REPLICA: Final = re.compile(
    r"KAFKA_CFG_.*|ALLOW_PLAINTEXT_LISTENER|KAFKA_ADVERTISED_HOST_NAME|KAFKA_CREATE_TOPICS"
)
"""Variables by which to recognize a file for Bitnami's or wurstmeister's image.

These images start from Kafka's example properties, which have one replica for the offsets.
Confluent's image has Kafka's default of three.
"""


def with_defaults(properties: Mapping[str, str], variables: Iterable[str]) -> dict[str, str]:
    """Add the listeners and the number of replicas that the file's own image would assume."""
    result = dict(properties)
    if any(map(_OF_IMAGES_WITH_ONE_REPLICA.fullmatch, variables)):
        result.setdefault("offsets.topic.replication.factor", "1")
    if not result.get("listeners") and not result.get("advertised.listeners"):
        # Before version 3.0, Kafka also took its one listener from these three properties.
        # Kubernetes sets KAFKA_PORT to a URL if there is a Service with the name `kafka`.
        port = result.pop("port") if result.get("port", "").isdecimal() else "9092"
        address = result.pop("advertised.host.name", ""), result.pop("advertised.port", "") or port
        result["listeners"] = f"PLAINTEXT://:{port}"
        result["advertised.listeners"] = f"PLAINTEXT://{':'.join(address)}"
    return result
