"""The addresses of a node: where it listens, and which addresses it advertises.

clients      --listen, or several listeners with names (`listeners`)
control      --controller-listen, or the listener that `controller.listener.names` names; else the
             host of the first client address and its port + 10000; any free port if that is above
             65535 or another listener, or if the client port is any free one as well
advertised   --advertise or `advertised.listeners`, else the address that the client already uses;
             the control port is advertised with the same host, unless it has an address of its own

A client gets the addresses of its own listener, for every broker of the cluster. The brokers
replicate through one of the listeners (`inter.broker.listener.name`).

In a cluster (--voters or --join) all clients of a listener get the same address, so that none gets
one that only another client can reach: the advertised address, else that of the listener.

A start with unusable options is refused before anything is bound: without an advertised address
when listening on all interfaces, or with a voter at another address than in the list of voters.
`security/exposure.py` checks who else can reach the addresses.
"""

import logging
import re
from collections.abc import Mapping
from dataclasses import replace
from types import MappingProxyType
from typing import Final, NamedTuple

from ...hosting.addresses import (
    EVERY_INTERFACE,
    IPV4_LOOPBACK,
    IPV6_LOOPBACK,
    Address,
    format_address,
    is_name,
)
from .broker import SECURITY_PROTOCOLS, BrokerConfig, parse_address, split_list
from .options import ConfigError, shown

CONTROL_PORT_DISTANCE = 10_000
LAST_PORT = 65_535
PLAINTEXT: Final = "PLAINTEXT"
"""The default security protocol. The listener that --listen opens has the name of its protocol."""
_LISTENER = re.compile(r"([\w.-]+)://(\[[^\]]+\]|[^:\[\]]*):(\d{1,5})", re.ASCII)
_PROTECTING_OPTIONS = (
    "ssl.keystore.location",
    "ssl.keystore.key",
    "ssl.truststore.location",
    "ssl.truststore.certificates",
    "ssl.client.auth",
    "sasl.enabled.mechanisms",
    "sasl.first.user.file",
    "sasl.jaas.config",
)
"""Options whose author expects a listener with TLS or SASL."""
_REPLACED_OPTIONS = {
    "listen": "listeners",
    "advertise": "advertised.listeners",
    "controller.listen": "controller.listener.names",
}
"""Options for a node with one listener -> the options that replace them for several."""

log = logging.getLogger("minikafka.node")


class Listener(NamedTuple):
    """An address on which clients connect, with the listener's name in Kafka's options."""

    name: str
    host: str
    port: int


def client_listeners(config: BrokerConfig) -> list[Listener]:
    """Return the listeners for clients; raises ConfigError."""
    if not config.listeners:
        name = config.security_inter_broker_protocol or PLAINTEXT
        return [Listener(name, *parse_address(config.listen, "listen"))]
    controllers = _controller_names(config)
    listeners = [each for each in _bound_listeners(config) if each.name not in controllers]
    if not listeners:
        raise ConfigError(
            "option 'listeners' has only controller listeners: add a listener for clients"
        )
    return listeners


def client_address(config: BrokerConfig) -> Address:
    """Return the address of the first listener for clients; raises ConfigError."""
    _, host, port = client_listeners(config)[0]
    return host, port


def adds_ipv6_loopback(config: BrokerConfig, listener: str) -> bool:
    """Return whether a listener for clients also accepts them on ::1; raises ConfigError.

    The name localhost often stands for 127.0.0.1 and ::1, and kcat gives up if the first one
    refuses it. A host in the option `listeners` is taken literally. Without a host, Kafka listens
    on all addresses of IPv6 too. Here that could open a node whose firewall covers only IPv4.
    """
    if not config.listeners:
        return client_address(config)[0] == IPV4_LOOPBACK
    listeners = _read_listeners(config.listeners, "listeners")
    return any(name == listener and not host for name, host, _ in listeners)


def inter_broker_listener(config: BrokerConfig) -> str:
    """Return the name of the listener through which brokers replicate; raises ConfigError."""
    names = [each.name for each in client_listeners(config)]
    name = config.inter_broker_listener_name.upper()
    if name and name not in names:
        raise ConfigError(
            f"option 'inter.broker.listener.name' must be one of {', '.join(names)}, not {name}"
        )
    names, protocol = [name] if name else names, config.security_inter_broker_protocol
    fitting = [each for each in names if protocol in ("", security_protocol(config, each))]
    if not fitting:
        raise ConfigError(
            f"option 'security.inter.broker.protocol' is {protocol}, but that is not the protocol "
            f"of listener {' or '.join(names)}"
        )
    usual = protocol or PLAINTEXT
    return usual if usual in fitting else fitting[0]


def control_listener(config: BrokerConfig) -> str:
    """Return the name of the listener whose security the control port has; raises ConfigError."""
    names = _controller_names(config)
    bound = [name for name, _, _ in _bound_listeners(config) if name in names]
    return (bound or names or [inter_broker_listener(config)])[0]


def security_protocol(config: BrokerConfig, listener: str) -> str:
    """Return the protocol of a listener, one of SECURITY_PROTOCOLS; raises ConfigError."""
    default = listener if listener in SECURITY_PROTOCOLS else PLAINTEXT
    protocol = _protocols(config).get(listener, default)
    if protocol not in SECURITY_PROTOCOLS:
        raise ConfigError(
            f"listener {listener} has the protocol {shown(protocol)}: use one of "
            + ", ".join(SECURITY_PROTOCOLS)
        )
    return protocol


def secure_listeners(config: BrokerConfig) -> list[str]:
    """Return the names of the listeners for clients that have TLS or SASL."""
    names = (each.name for each in client_listeners(config))
    return [name for name in names if security_protocol(config, name) != PLAINTEXT]


def listener_config(config: BrokerConfig, listener: str) -> BrokerConfig:
    """Return the options that apply to a listener.

    As in Kafka, the general `ssl.client.auth` does not apply to SASL_SSL (KIP-684).
    """
    if security_protocol(config, listener) == "SASL_SSL":
        config = replace(config, ssl_client_auth="none")
    return config.of_listener(listener)


def control_address(config: BrokerConfig) -> Address:
    """Return the address of the control port; raises ConfigError."""
    if config.controller_listen:
        return parse_address(config.controller_listen, "controller.listen")
    controllers = _controller_names(config)
    for name, host, port in _bound_listeners(config):
        if name in controllers:
            return host, port
    host, port = client_address(config)
    port += CONTROL_PORT_DISTANCE if port else 0
    is_free = port <= LAST_PORT and port not in (each.port for each in client_listeners(config))
    return host, port if is_free else 0


def advertised_addresses(
    config: BrokerConfig, bound_ports: Mapping[str, int] = MappingProxyType({})
) -> dict[str, Address]:
    """Return the advertised address of each client listener, by the listener's name.

    Clients of a listener that is missing here get the address that they already use. In a cluster
    no listener is missing: its advertised address is by default its own host and port.
    An empty host stands for that of the listener; on all interfaces, the default applies.
    `bound_ports` has the actual ports of listeners whose port is 0. Raises ConfigError.
    """
    listeners = client_listeners(config)
    if config.advertise:
        return {listeners[0].name: parse_address(config.advertise, "advertise")}
    hosts = {name: host for name, host, _ in listeners if host not in EVERY_INTERFACE}
    given = _read_listeners(config.advertised_listeners, "advertised.listeners")
    advertised = {
        name: (host or hosts[name], port) for name, host, port in given if host or name in hosts
    }
    names = [each.name for each in listeners]
    for name, _, _ in given:
        if name not in names and name not in _controller_names(config):
            raise ConfigError(
                f"option 'advertised.listeners' has {name}, but 'listeners' has only "
                + ", ".join(names)
            )
    if config.is_clustered:
        for name, host, port in listeners:
            advertised.setdefault(name, (host, port or bound_ports.get(name, 0)))
    return {name: advertised[name] for name in names if name in advertised}


def peer_listener(config: BrokerConfig) -> str:
    """Return the listener of other brokers that has the security of this node's connections.

    While a cluster is being secured, that is not the one through which they replicate themselves.
    Without security the name is empty, and the other broker's choice counts.
    """
    return inter_broker_listener(config) if secure_listeners(config) else ""


def advertised_control_host(config: BrokerConfig) -> str:
    """Return the advertised host of the control port; "" if it is that of the client address."""
    if not config.controller_listen and not config.controller_listener_names:
        return ""
    host, _ = control_address(config)
    return "" if host in EVERY_INTERFACE else host


def check_cluster_options(config: BrokerConfig) -> None:
    """Raise ConfigError if the cluster options cannot work; a standalone node always passes."""
    if not config.is_clustered:
        return
    voters = config.voter_addresses
    if voters and config.join:
        raise ConfigError(
            "--voters and --join cannot be used together: use --voters on the controllers "
            "and --join on all other nodes"
        )
    if config.join:
        _ = config.join_addresses  # Raises ConfigError for invalid addresses.
    else:
        _check_own_voter(config, voters)
    for name, (host, _) in advertised_addresses(config).items():
        if host in EVERY_INTERFACE:
            option = f"advertised.listeners={name}://" if config.listeners else "--advertise "
            raise ConfigError(
                f"other nodes cannot connect to {host}: add {option}HOST:PORT with an "
                "address that clients and the other nodes can reach"
            )


def _bound_listeners(config: BrokerConfig) -> list[Listener]:
    """Return the listeners in the option `listeners`, including those for controllers."""
    listeners = _read_listeners(config.listeners, "listeners")
    return [each._replace(host=each.host or EVERY_INTERFACE[0]) for each in listeners]


def _read_listeners(text: str, option_name: str) -> list[Listener]:
    """Parse a list of NAME://HOST:PORT,…; as in Kafka, the host may be empty."""
    listeners: dict[str, Listener] = {}
    for part in split_list(text):
        found = _LISTENER.fullmatch(part)
        if found is None or int(found[3]) > LAST_PORT:
            raise ConfigError(
                f"option {option_name!r} must be a list of NAME://HOST:PORT with ports up to "
                f"{LAST_PORT}, not {shown(part)}"
            )
        name = found[1].upper()
        if name in listeners:
            raise ConfigError(f"option {option_name!r} has two listeners with the name {name}")
        listeners[name] = Listener(name, found[2].strip("[]"), int(found[3]))
    return list(listeners.values())


def _controller_names(config: BrokerConfig) -> list[str]:
    return [name.upper() for name in split_list(config.controller_listener_names)]


def _protocols(config: BrokerConfig) -> dict[str, str]:
    """Return the protocol of each listener in `listener.security.protocol.map`."""
    protocols: dict[str, str] = {}
    for part in split_list(config.listener_security_protocol_map):
        name, colon, protocol = part.partition(":")
        if not colon:
            raise ConfigError(
                "option 'listener.security.protocol.map' must be a list of NAME:PROTOCOL, not "
                + shown(part)
            )
        protocols[name.strip().upper()] = protocol.strip().upper()
    return protocols


def _check_own_voter(config: BrokerConfig, voters: dict[int, Address]) -> None:
    own = control_address(config)
    if config.node_id not in voters:
        ids = ", ".join(map(str, sorted(voters)))
        raise ConfigError(
            f"node {config.node_id} is not in --voters (nodes {ids}): correct --node-id or "
            "--voters, or use --join instead to start the node as a broker only"
        )
    host, port = voters[config.node_id]
    # A name may stand for any address.
    may_differ = own[0] in EVERY_INTERFACE or is_name(own[0]) or is_name(host)
    if port != own[1] or (host != own[0] and not may_differ):
        raise ConfigError(
            f"--voters has node {config.node_id} at {format_address(host, port)}, but it "
            f"listens for other nodes on {format_address(*own)}: correct --voters or "
            "--controller-listen"
        )


def check_listeners(config: BrokerConfig) -> None:
    """Raise ConfigError if the options of the listeners are invalid or contradict each other."""
    given = config.texts_set()
    if config.listeners:
        for name, replacement in _REPLACED_OPTIONS.items():
            if name in given:
                raise ConfigError(
                    f"'{name}' cannot be used with 'listeners': use '{replacement}' instead"
                )
    elif config.advertised_listeners:
        raise ConfigError(
            "'advertised.listeners' is set, but 'listeners' is not: set both, with the same "
            "listener names"
        )
    names = [each.name for each in (*client_listeners(config), *_bound_listeners(config))]
    names += _controller_names(config)
    _check_security_is_used(config, {name: security_protocol(config, name) for name in names})
    for each in config.listener_options:
        if not any(each.is_for(name, each.mechanism) for name in names):
            log.warning("option %s has no effect: there is no such listener", each.full_name)
    inter_broker_listener(config)
    advertised_addresses(config)


def _check_security_is_used(config: BrokerConfig, protocols: Mapping[str, str]) -> None:
    """A listener without a protocol is PLAINTEXT, so one missing or mistyped name opens it."""
    general = [(name, name, text, list(protocols)) for name, text in config.texts_set().items()]
    of_listeners = [
        (e.full_name, e.name, e.value, [name for name in protocols if e.is_for(name, e.mechanism)])
        for e in config.listener_options
    ]
    for full_name, name, value, listeners in (*general, *of_listeners):
        part = name.partition(".")[0].upper()
        is_set = name in _PROTECTING_OPTIONS and str(value) not in ("", "none")
        if is_set and not any(part in protocols[each] for each in listeners):
            raise ConfigError(
                f"option {full_name!r} would protect nothing, because it applies to no listener "
                f"with {part}: give a listener that protocol, in 'listeners' and "
                "'listener.security.protocol.map', or remove the option"
            )


def local_address(address: Address) -> Address:
    """Return the address at which programs on this machine reach a listener."""
    host, port = address
    return {"0.0.0.0": IPV4_LOOPBACK, "::": IPV6_LOOPBACK}.get(host, host), port
