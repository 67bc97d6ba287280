"""Kafka's `server.properties`: the options of a node that runs with Kafka's configuration. PURE.

    process.roles              with `controller` the node votes, else it joins the voters
    controller.quorum.voters   voters or join
    broker.id                  node.id
    log.dirs                   data.dir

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
_SAME_NAME = re.compile(r"\b(\w+):\1\b")
"""Kafka's example files map each protocol to itself, also those that no listener uses."""


class KafkaOptions(NamedTuple):
    """The options of a node, and a message for each property that is ignored."""

    options: dict[str, str]
    ignored: list[str]


def to_options(properties: Mapping[str, str]) -> KafkaOptions:
    """Convert Kafka's properties to options of a node; raises ConfigError."""
    left = {name: value.strip() for name, value in properties.items()}
    options = dict(_convert(left))
    known = option_rules(BrokerConfig).keys() | option_rules(CoarseTimes).keys()
    unknown = sorted(name for name in left.keys() - known if not split_listener_option(name))
    options |= {name: value for name, value in left.items() if name not in unknown}
    listeners = " ".join(left.get(name, "") for name in _LISTENER_PROPERTIES).upper()
    for name in filter(_DECIDES_ACCESS.fullmatch, unknown):
        if left[name] and re.search("SSL|SASL", _SAME_NAME.sub("", listeners)):
            raise ConfigError(unknown_option(name, known))
    return KafkaOptions(options, [unknown_option(name, known) for name in unknown])


def _convert(left: dict[str, str]) -> Iterator[tuple[str, str]]:
    """Remove the properties with another name or meaning in Kafka, and yield our options."""
    broker_id = left.pop("broker.id", "")
    node_id = left.setdefault("node.id", broker_id or "1")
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
    ensemble = left.pop("zookeeper.connect", "")
    if roles and "broker" not in roles:
        raise ConfigError(
            "minikafka does not support controllers that are not brokers: set 'process.roles' to "
            "broker,controller"
        )
    if not roles and not all(map(_LOCAL.fullmatch, split_list(ensemble))):
        raise ConfigError(
            "ZooKeeper is not supported: replace 'zookeeper.connect' by 'process.roles' and "
            "'controller.quorum.voters'"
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
