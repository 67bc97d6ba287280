"""Kafka's `server.properties`: the options of a node that runs with Kafka's configuration. PURE.

    process.roles              with `controller` the node votes, else it joins the voters
    controller.quorum.voters   voters or join
    broker.id                  node.id
    log.dirs                   data.dir
    zookeeper.connect          ignored with a warning; an error if it is on another host, and
                               there may be several brokers

All other names are those of our options. Kafka's properties that this program does not have are
ignored with a warning. If data, security or the cluster's members depend on one, it is an error.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from ...broker.config.broker import BrokerConfig, CoarseTimes, split_list, split_listener_option
from ...broker.config.options import ConfigError, option_rules, unknown_option

_LOCAL = re.compile(r"(localhost|127\.0\.0\.1)(:\d+)?(/.*)?")
_DECIDES_ACCESS = re.compile(r".*(principal\.builder|server\.callback\.handler)\.class")
_LISTENER_PROPERTIES: Final = ("listeners", "listener.security.protocol.map")
SAME_NAME: Final = re.compile(r"\b(\w+):\1\b")
"""Kafka's example files map each protocol to itself, also those that no listener uses."""
_FOR_SECURITY = re.compile(
    r"\b(security|ssl|tls|sasl|acl|authorizer|principal|users?|passwords?)\b"
)
_TURNED_OFF: Final = ("", "false", "no", "none", "plaintext")
QUORUM_PROPERTIES: Final = (
    "controller.quorum.voters",
    "controller.quorum.bootstrap.servers",
    "voters",
    "join",
)
RUNS_ALONE: Final = "'zookeeper.connect': ZooKeeper is not used, and this node runs alone"
HOW_TO_CLUSTER: Final = (
    ". Copies of this file become separate clusters; for one cluster, run `minikafka serve "
    "--node-id 1 --nodes 3` instead, and the same with the ids 2 and 3"
)


class KafkaOptions(NamedTuple):
    """The options of a node, and a message for each property that is ignored."""

    options: dict[str, str]
    ignored: list[str]


def to_options(properties: Mapping[str, str], *, has_quorum: bool = False) -> KafkaOptions:
    """Convert Kafka's properties to options of a node; raises ConfigError.

    `has_quorum` says that another source, such as the command line, sets `voters` or `join`.
    """
    left = {name: value.strip() for name, value in properties.items()}
    ignored: list[str] = []
    if needs_zookeeper(left):
        _require_single_broker(left)
        refuse_ignored_security(left)
    if left.get("zookeeper.connect") and not (has_quorum or any(map(left.get, QUORUM_PROPERTIES))):
        ignored.append(RUNS_ALONE if needs_zookeeper(left) else RUNS_ALONE + HOW_TO_CLUSTER)
    options = dict(_convert(left))
    known, unknown = _known_names(), _unknown_names(left)
    options |= {name: value for name, value in left.items() if name not in unknown}
    listeners = " ".join(left.get(name, "") for name in _LISTENER_PROPERTIES).upper()
    for name in filter(_DECIDES_ACCESS.fullmatch, unknown):
        if left[name] and re.search("SSL|SASL", SAME_NAME.sub("", listeners)):
            raise ConfigError(unknown_option(name, known))
    return KafkaOptions(options, ignored + [unknown_option(name, known) for name in unknown])


def needs_zookeeper(properties: Mapping[str, str]) -> bool:
    """Return whether Kafka would find its cluster through a ZooKeeper on another host."""
    ensemble = split_list(properties.get("zookeeper.connect", ""))
    roles = split_list(properties.get("process.roles", ""))
    return not roles and not all(map(_LOCAL.fullmatch, ensemble))


def refuse_ignored_security(properties: Mapping[str, str]) -> None:
    """Raise ConfigError if a property asks for security, and a node has no such option."""
    names = filter(_FOR_SECURITY.search, _unknown_names(properties))
    if refused := [name for name in names if properties[name].lower() not in _TURNED_OFF]:
        raise ConfigError(
            f"these settings for security would have no effect: {', '.join(refused)}; remove them, "
            "or replace them by the options in docs/configuration.md#tls-and-sasl"
        )


def _known_names() -> set[str]:
    return option_rules(BrokerConfig).keys() | option_rules(CoarseTimes).keys()


def _unknown_names(properties: Mapping[str, str]) -> list[str]:
    names = properties.keys() - _known_names()
    return sorted(name for name in names if not split_listener_option(name))


def _require_single_broker(properties: Mapping[str, str]) -> None:
    """Raise ConfigError if there may be other brokers: each would become a cluster of its own."""
    if (
        _node_id(properties) != "1"
        or properties.get("offsets.topic.replication.factor") != "1"
        or any(map(properties.get, QUORUM_PROPERTIES))
    ):
        raise ConfigError(
            "ZooKeeper is not supported, and this broker may be one of several. If it is the only "
            "one, remove 'zookeeper.connect', and have its address in 'advertised.listeners'. For "
            "a cluster, also give each broker its own 'broker.id', "
            "controller.quorum.voters=ID@HOST:9099,... with all brokers, "
            "controller.listener.names=CONTROLLER, and 'listeners' with those for clients and "
            "CONTROLLER://:9099"
        )


def _node_id(properties: Mapping[str, str]) -> str:
    broker_id = properties.get("broker.id", "")
    is_unset = broker_id in ("", "-1")  # With -1, Kafka lets ZooKeeper choose an id.
    return properties.get("node.id", "1" if is_unset else broker_id)


def _convert(left: dict[str, str]) -> Iterator[tuple[str, str]]:
    """Remove the properties with another name or meaning in Kafka, and yield our options."""
    node_id = left["node.id"] = _node_id(left)
    left.pop("broker.id", "")
    data_dir = left.pop("log.dir", "")
    data_dirs = split_list(left.pop("log.dirs", "") or data_dir)
    if len(data_dirs) > 1:
        raise ConfigError("a node has one data directory: set one path in 'log.dirs'")
    if data_dirs:
        yield "data.dir", data_dirs[0]
    yield from _convert_quorum(left, node_id)


def _convert_quorum(left: dict[str, str], node_id: str) -> Iterator[tuple[str, str]]:
    """Yield `voters` or `join`; neither for a node without a quorum, which is standalone."""
    roles = split_list(left.pop("process.roles", ""))
    voters = left.pop("controller.quorum.voters", "")
    servers = left.pop("controller.quorum.bootstrap.servers", "")
    left.pop("zookeeper.connect", "")
    if roles and "broker" not in roles:
        raise ConfigError(
            "minikafka does not support controllers that are not brokers: set 'process.roles' to "
            "broker,controller"
        )
    if roles and "controller" not in roles:
        addresses = [each.rpartition("@")[2] for each in split_list(voters)]
        if not addresses and not servers:
            raise ConfigError("a node that is only a broker needs 'controller.quorum.voters'")
        yield "join", ",".join(addresses) or servers
    elif voters:
        yield "voters", voters
    elif len(split_list(servers)) == 1:
        yield "voters", f"{node_id}@{servers}"
    elif servers:
        raise ConfigError(
            "the ids of the controllers are missing: set 'controller.quorum.voters' to "
            "ID@HOST:PORT,..."
        )
