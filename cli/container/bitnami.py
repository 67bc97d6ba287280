"""The variables and the volume of Bitnami's Kafka image.

    KAFKA_CFG_NODE_ID=0          KAFKA_NODE_ID, which takes precedence; likewise for other options
    KAFKA_KRAFT_CLUSTER_ID=…     CLUSTER_ID
    /bitnami/kafka/data          the data directory of a new node, if it is in a volume

Bitnami's variables for security are refused. That image combines them with default users and with
certificates that this image does not have.
"""

import os
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from ...broker.config.options import ConfigError
from ...broker.node.kafka_directory import refuse_kafka_directory
from ...broker.raft.peers import ForeignDirectory
from ...hosting.system.processes import current_user
from ..node.kafka_properties import SAME_NAME

DATA_DIR: Final = "bitnami/kafka/data"
IMAGE_MARKER: Final = ".minikafka-image"
"""A file that the Containerfile puts into DATA_DIR."""
PROPERTY_FILES: Final = (
    "bitnami/kafka/config/server.properties",
    "opt/bitnami/kafka/config/server.properties",
    "opt/bitnami/kafka/conf/server.properties",
)
_PREFIX: Final = re.compile(r"^KAFKA_(CFG_|KRAFT_(?=CLUSTER_ID$))")
_NAMES_PROTOCOLS: Final = re.compile(
    r"KAFKA_((ADVERTISED_)?LISTENERS|LISTENER_SECURITY_PROTOCOL_MAP|SECURITY_(\w+_)?PROTOCOL)"
)
_FOR_SECURITY: Final = re.compile(r"SECURITY|SSL|SASL|AUTHORIZER|SUPER_USERS|ACL")
_DEFINES_NODE: Final = re.compile(
    r"LISTENER|(NODE|BROKER|CLUSTER)_ID$|PROCESS_ROLES|CONTROLLER_QUORUM_|ZOOKEEPER_|LOG_DIRS?$"
)


def with_kafkas_names(environment: Mapping[str, str]) -> dict[str, str]:
    """Give Bitnami's variables the names of Kafka's image; raises ConfigError for security."""
    renamed = _renamed(environment)
    if refused := [old for old, new in renamed.items() if _is_for_security(new, environment[old])]:
        changes = ", ".join(f"{old} to {renamed[old]}" for old in refused)
        raise ConfigError(
            f"Bitnami's variables for security are not supported: rename {changes}, and set up "
            "users and certificates as for Apache Kafka's image (docs/container.md)"
        )
    variables = {new: environment[old] for old, new in renamed.items()}
    if "CONTROLLER://" in variables.get("KAFKA_LISTENERS", ""):
        variables.setdefault("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER")
    return variables | {name: text for name, text in environment.items() if not _PREFIX.match(name)}


def defines_node(environment: Mapping[str, str]) -> bool:
    """Return whether Bitnami's variables set the node's ids, listeners, quorum or directory."""
    return any(map(_DEFINES_NODE.search, _renamed(environment)))


def _renamed(environment: Mapping[str, str]) -> dict[str, str]:
    """Return Kafka's name for each of Bitnami's variables, unless it is empty or a repetition."""
    names = {
        old: _PREFIX.sub("KAFKA_", old).replace("KAFKA_CLUSTER_ID", "CLUSTER_ID")
        for old in sorted(filter(_PREFIX.match, environment))
    }
    return {
        old: new for old, new in names.items() if environment[old] not in ("", environment.get(new))
    }


def _is_for_security(name: str, value: str) -> bool:
    if _NAMES_PROTOCOLS.fullmatch(name):
        without_addresses = re.sub(r"://[^,]*", "", value.upper())
        return bool(re.search("SSL|SASL", SAME_NAME.sub("", without_addresses)))
    return bool(_FOR_SECURITY.search(name))


def has_volume(root: Path) -> bool:
    """Return whether a volume is mounted at DATA_DIR or at one of its two parents."""
    directories = _existing_directories(root)
    # The image has these directories too, so that a new volume inherits their permissions.
    # `ismount` misses a bind mount within one file system, but such a mount hides the marker.
    is_hidden = not os.path.exists(root / DATA_DIR / IMAGE_MARKER)
    return any(is_hidden or os.path.ismount(each) for each in directories)


def why_unusable(root: Path) -> str | None:
    """Return why a node cannot keep its data in the mounted volume, or None if it can."""
    try:
        refuse_kafka_directory(str(root / DATA_DIR))
    except ForeignDirectory as error:
        return str(error)
    if not os.access(_existing_directories(root)[0], os.W_OK):
        return f"user {current_user()} cannot write to it: change its owner, or use a new volume"
    return None


def _existing_directories(root: Path) -> list[Path]:
    """Return those of DATA_DIR and its two parents that exist, the innermost first."""
    data_dir = root / DATA_DIR
    return [each for each in (data_dir, *data_dir.parents[:2]) if os.path.isdir(each)]
