"""The start of the container: `minikafka serve` with the variables of Apache Kafka's image.

    KAFKA_NODE_ID=1                  node.id=1       an underscore stands for a dot,
    KAFKA_A__B=1, KAFKA_A___B=1      a_b=1, a-b=1    two for an underscore, three for a dash
    CLUSTER_ID=4L6g3nShT-eMCtK--X86sw
    KAFKA_CFG_NUM_PARTITIONS=3       Bitnami's name for KAFKA_NUM_PARTITIONS: see bitnami.py
    KAFKA_SSL_KEYSTORE_FILENAME=…    and the other variables that name files: see security.py
    KAFKA_CREATE_TOPICS=orders:3:1   topics of a single broker: see topics.py
    SCHEMA_REGISTRY_LISTEN=0.0.0.0:8081   --registry with this address

The properties are written to `/opt/kafka/config/server.properties`, after those of a file with this
name in `/mnt/shared/config`; `health.DIRECTORIES` has the alternatives. Without any listener, the
container listens on port 9092 and advertises it as localhost:9092, which is right for
`docker run -p 127.0.0.1:9092:9092`.

When the node is ready, the container also logs the lines for which testcontainers waits.
"""

import logging
import os
import re
import socket
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

import click

from ...broker.config import addresses
from ...broker.config.broker import BrokerConfig, split_list
from ...broker.config.options import ConfigError
from ...broker.node import node, node_process
from ...hosting.text_files.properties import read_properties
from ...hosting.text_files.text_encoding import decode
from ..failure import FAILED, WRONG_USAGE
from ..main import run
from ..node.kafka_properties import QUORUM_PROPERTIES, needs_zookeeper, refuse_ignored_security
from ..node.node_options import build_config
from . import bitnami, health, volume, zookeeper
from .security import with_secrets
from .topics import create_missing, take_topics

if TYPE_CHECKING:
    from ...client.administration.topics import NewTopic

PROPERTIES: Final = "opt/kafka/config/server.properties"
MOUNTED_PROPERTIES: Final = "mnt/shared/config/server.properties"
PREFIX: Final = "KAFKA_"
REGISTRY_VARIABLE: Final = "SCHEMA_REGISTRY_LISTEN"
NO_PROPERTIES: Final = re.compile(
    r"KAFKA_(VERSION|OPTS|(HEAP|LOG4J|JMX|GC_LOG|JVM_PERFORMANCE)_OPTS|(TOOLS_)?LOG4J_.*|JMX_.*)"
    r"|KAFKA_ENABLE_KRAFT"
)
"""Variables for the JVM and its logging, and Bitnami's switch between ZooKeeper and KRaft."""
READY_LINES: Final = (
    "[BrokerServer id={0}] Transitioning from RECOVERY to RUNNING",
    "[KafkaRaftServer nodeId={0}] Kafka Server started",
    "[KafkaServer id={0}] started",
)


class ContainerNode(node.Node):
    """A node that logs when it is ready in Kafka's words."""

    def __init__(self, config: BrokerConfig, topics: Sequence[NewTopic] = ()) -> None:
        super().__init__(config)
        self._first_topics = topics

    async def start(self) -> None:
        """Start the broker, create the missing topics, and print `READY_LINES`."""
        await super().start()
        if self._first_topics:
            await create_missing(self, self._first_topics)
        for line in READY_LINES:
            print(line.format(self.config.node_id), flush=True)


def read_variables(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the properties that the variables of Kafka's image set; raises ConfigError."""
    properties: dict[str, str] = {}
    environment = bitnami.with_kafkas_names(environment)
    for variable, value in environment.items():
        if variable.startswith(PREFIX) and not NO_PROPERTIES.fullmatch(variable):
            name = variable.removeprefix(PREFIX).lower().replace("_", ".")
            properties[name.replace("...", "-").replace("..", "_")] = value
    if environment.get("CLUSTER_ID"):
        properties["cluster.id"] = environment["CLUSTER_ID"]
    return properties


def with_listeners(properties: Mapping[str, str]) -> dict[str, str]:
    """Add the image's defaults for missing listeners, and Kafka's for an empty advertised host."""
    advertised = properties.get("advertised.listeners", "")
    if not advertised and any(map(properties.get, QUORUM_PROPERTIES)):
        # The other nodes need an address. As in Kafka, the default is that of the listener.
        controllers = split_list(properties.get("controller.listener.names", ""))
        listeners = split_list(properties.get("listeners", ""))
        without_host = (each for each in listeners if "://:" in each)
        advertised = ",".join(e for e in without_host if e.partition(":")[0] not in controllers)
    advertised = advertised.replace("://:", f"://{socket.gethostname()}:")
    if properties.get("listeners"):
        return {**properties, "advertised.listeners": advertised} if advertised else {**properties}
    advertised = advertised or "PLAINTEXT://localhost:9092"
    on_all_interfaces = re.sub(r"://(\[[^\]]*\]|[^:,]*):", "://:", advertised)
    return {**properties, "listeners": on_all_interfaces, "advertised.listeners": advertised}


def properties_of(root: Path, environment: Mapping[str, str]) -> dict[str, str]:
    """Return the node's properties, from variables, files and defaults; raises ConfigError."""
    given = _read_mounted(root / MOUNTED_PROPERTIES) | read_variables(environment)
    properties = with_secrets(given, environment.get("KAFKA_OPTS", ""), root)
    if needs_zookeeper(given):
        properties = zookeeper.with_defaults(properties, environment)
    # A file for Kafka's own image may have leftovers of another one, which must not stop its node.
    is_for_other_image = needs_zookeeper(given) or bitnami.defines_node(environment)
    if is_for_other_image:
        refuse_ignored_security(properties)
        for name in bitnami.PROPERTY_FILES:  # They may have settings for security too.
            if os.path.exists(root / name):
                raise ConfigError(f"/{name} is not read: mount it as /{MOUNTED_PROPERTIES} instead")
    if not _has_data_dir(root, properties, environment) and bitnami.has_volume(root):
        if (reason := bitnami.why_unusable(root)) is None:
            properties["log.dirs"] = str(root / bitnami.DATA_DIR)
        elif is_for_other_image:
            raise ConfigError(f"volume /{bitnami.DATA_DIR}: {reason}")
        else:
            print(f"minikafka: volume /{bitnami.DATA_DIR} is not used: {reason}", file=sys.stderr)
    return with_listeners(properties)


def _has_data_dir(
    root: Path, properties: Mapping[str, str], environment: Mapping[str, str]
) -> bool:
    """Return whether an option names a data directory, or the default one is already in use."""
    names = "log.dirs", "log.dir", "data.dir"
    is_named = any(map(properties.get, names)) or "MINIKAFKA_DATA_DIR" in environment
    return is_named or volume.has_default_data(root)


def start(root: Path, environment: Mapping[str, str]) -> int:
    """Write the properties, run the node until a signal stops it, and return the exit status."""
    try:
        properties = properties_of(root, environment)
        # In a file with a quorum, the variable is a leftover, which Kafka's image ignores too.
        topics = [] if any(map(properties.get, QUORUM_PROPERTIES)) else take_topics(properties)
        file, warnings = _configure(root, properties)
    except (ConfigError, volume.UnusableVolume) as error:
        print(f"minikafka: {error}", file=sys.stderr)
        return WRONG_USAGE if isinstance(error, ConfigError) else FAILED

    address = environment.get(REGISTRY_VARIABLE)

    def run_checked_node(config: BrokerConfig, on_ready: node_process.OnReady | None = None) -> int:
        if address:
            _refuse_open_registry(config)
        try:
            file.with_name(health.TARGET_FILE).write_text(_health_target(config), encoding="utf-8")
        except OSError as error:
            raise node.NodeError(f"cannot write to {file.parent}: {error.strerror}") from error
        for warning in warnings:
            logging.getLogger("minikafka.node").warning("%s", warning)
        return node_process.run(config, on_ready, partial(ContainerNode, topics=topics))

    options = ["--config", str(file), *([f"--registry={address}"] if address else [])]
    return run(["serve", "--insecure-listen", *options], run_checked_node)


def _refuse_open_registry(config: BrokerConfig) -> None:
    """Raise ConfigError if the registry would be less protected than the listener that it uses.

    The container's --insecure-listen turns the registry's own check off.
    """
    name = addresses.client_listeners(config)[0].name
    protocol, own = (
        addresses.security_protocol(config, name),
        addresses.listener_config(config, name),
    )
    if protocol == "SSL" and own.ssl_client_auth != "none":
        raise ConfigError(
            f"{REGISTRY_VARIABLE} would let anyone change schemas, because listener {name} has no "
            "passwords: put a listener with SASL_SSL first in KAFKA_LISTENERS"
        )
    if protocol == "SASL_SSL" and not own.ssl_keystore_location:
        raise ConfigError(
            f"{REGISTRY_VARIABLE} would get the passwords of listener {name} without TLS: put its "
            "certificate and key into a file, and name that in KAFKA_SSL_KEYSTORE_FILENAME"
        )


def _configure(root: Path, properties: Mapping[str, str]) -> tuple[Path, list[str]]:
    """Write the properties with the data directory; return the file, and warnings about the data.

    Raises ConfigError and UnusableVolume.
    """
    file = _write_properties(root, properties)
    try:
        # The directory depends on the node's id, which has several sources.
        config = build_config({}, os.environ, str(file), warn=lambda _: None)
    except click.UsageError:
        return file, []  # `serve` reports it, as it does the ignored properties.
    data_dir, warnings = volume.place_data(root, config)
    if data_dir != config.data_dir:
        os.environ.pop("MINIKAFKA_DATA_DIR", None)  # An empty value would override the file.
        others = {name: value for name, value in properties.items() if name != "data.dir"}
        file = _write_properties(root, others | {"log.dirs": data_dir})
    return file, warnings


def _read_mounted(file: Path) -> dict[str, str]:
    """Return the properties in a file that need not exist; raises ConfigError."""
    try:
        return read_properties(decode(file.read_bytes(), file))
    except FileNotFoundError:
        return {}
    except OSError as error:
        raise ConfigError(f"cannot read {file}: {error.strerror}") from None
    except ValueError as error:
        raise ConfigError(str(error)) from None


def _write_properties(root: Path, properties: Mapping[str, str]) -> Path:
    """Write to the first directory that allows it, and return the file; raises ConfigError."""
    text = "".join(f"{name}={_escape(value)}\n" for name, value in sorted(properties.items()))
    usual = root / PROPERTIES
    if usual.exists() and not os.access(usual, os.W_OK):  # It must not be ignored in silence.
        raise ConfigError(f"cannot write {usual}: mount your file as /{MOUNTED_PROPERTIES}")
    for directory in health.DIRECTORIES:
        file = root / directory / usual.name
        with suppress(OSError):
            file.parent.mkdir(exist_ok=True)
            file.with_name(health.TARGET_FILE).write_bytes(b"")  # The node has not started yet.
            file.touch()
            with suppress(PermissionError):  # The file belongs to another user.
                file.chmod(0o600)  # It may have passwords.
            file.write_text(text, encoding="utf-8")
            return file
    raise ConfigError(f"cannot write to {usual.parent}, /tmp or /dev/shm: mount a tmpfs at /tmp")


def _escape(value: str) -> str:
    return value.replace("\\", "\\\\").replace("\n", "\\n")


def _health_target(config: BrokerConfig) -> str:
    """Return the content of `health.TARGET_FILE`, if possible for a listener that responds."""

    def needs(listener: str) -> str:
        if not addresses.security_protocol(config, listener).endswith("SSL"):
            return health.PLAIN
        is_required = addresses.listener_config(config, listener).ssl_client_auth == "required"
        return health.CERTIFICATE if is_required else health.TLS

    listeners = addresses.client_listeners(config)
    name, host, port = min(listeners, key=lambda each: needs(each.name) == health.CERTIFICATE)
    host, port = addresses.local_address((host, port))
    return f"{host} {port} {needs(name)}\n"
