"""Which ports of a node ask their peers who they are, by the node's options.

A listener for clients has one security protocol. The control port has one address for the peers of
all listeners, so it has two *entrances*: with TLS, and without.
"""

from ..config.addresses import (
    PLAINTEXT,
    client_listeners,
    control_listener,
    listener_config,
    secure_listeners,
    security_protocol,
)
from ..config.broker import BrokerConfig


def is_authenticating(config: BrokerConfig, listener: str) -> bool:
    """Return whether every client of a listener has to prove who it is."""
    protocol = security_protocol(config, listener)
    if protocol == "SSL":
        return listener_config(config, listener).ssl_client_auth == "required"
    return protocol != PLAINTEXT


def has_security(config: BrokerConfig) -> bool:
    """Return whether the node has TLS, SASL or ACLs anywhere."""
    is_plain = security_protocol(config, control_listener(config)) == PLAINTEXT
    return bool(config.authorizer_class_name or secure_listeners(config) or not is_plain)


def is_guarded(config: BrokerConfig) -> bool:
    """Return whether the node authenticates or has ACLs, which a false node could get around."""
    names = [control_listener(config), *secure_listeners(config)]
    return bool(config.authorizer_class_name) or any(is_authenticating(config, n) for n in names)


def control_entrance(config: BrokerConfig, *, has_tls: bool) -> list[str]:
    """Return the listeners whose clients can use the control port with TLS, or without it.

    The first one has the certificate, and the first one with SASL the mechanisms. The port takes
    TLS if any listener has it. Without TLS, it must not have TLS itself, or be told to accept both.
    """
    own = control_listener(config)
    names = [own, *(each.name for each in client_listeners(config))]
    found = [name for name in names if security_protocol(config, name).endswith("SSL") == has_tls]
    if own in found:
        return found
    if has_tls:  # This entrance must not be the easier one.
        return [n for n in found if is_authenticating(config, n) >= is_authenticating(config, own)]
    return (found or [PLAINTEXT]) if config.controller_accept_plaintext else []


def admits_anonymous(config: BrokerConfig, entrance: list[str]) -> bool:
    """Return whether a `control_entrance` serves anonymous clients: only if a listener does too."""
    is_open = any(not is_authenticating(config, each.name) for each in client_listeners(config))
    return is_open and not is_authenticating(config, entrance[0])


def control_weaknesses(config: BrokerConfig) -> list[str]:
    """Return a sentence for each way in which the control port is only partly secured."""
    found: list[str] = []
    if config.cluster_secret_optional:
        found.append(
            "the control port accepts nodes without the cluster secret: remove "
            "cluster.secret.optional when all nodes have the secret"
        )
    if control_entrance(config, has_tls=True) and control_entrance(config, has_tls=False):
        if security_protocol(config, control_listener(config)).endswith("SSL"):
            found.append(
                "the control port also accepts connections without TLS: remove "
                "controller.accept.plaintext when all nodes use TLS"
            )
        elif config.is_clustered:
            found.append(
                "the nodes exchange their metadata, which has the users' credentials, without TLS: "
                f"listener {control_listener(config)} gives the control port its protocol"
            )
    return found
