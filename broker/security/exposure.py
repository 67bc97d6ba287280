"""Refuses to start a node that other machines could use without proving who they are.

    check_exposure     a listener without TLS or authentication needs --insecure-listen
    check_membership   a control port that is open to other machines needs a cluster secret

Kafka's option `controller.listener.names` together with --insecure-listen allows a cluster without
a secret. A node that authenticates clients or has ACLs accepts only proven nodes, so it needs a way
to prove itself.
"""

import logging
from typing import NamedTuple

from ...hosting.addresses import is_loopback
from ..config.addresses import (
    PLAINTEXT,
    client_listeners,
    control_address,
    control_listener,
    listener_config,
    security_protocol,
)
from ..config.broker import BrokerConfig, parse_address, split_list
from ..config.options import ConfigError
from .entrances import (
    admits_anonymous,
    control_entrance,
    control_weaknesses,
    is_authenticating,
    is_guarded,
)

log = logging.getLogger("minikafka.node")


class _Gap(NamedTuple):
    """What a listener lacks, and what others can therefore do."""

    missing: str
    danger: str


_UNPROTECTED = _Gap("encryption or authentication", "read and write without a password")
_UNAUTHENTICATED = _Gap("authentication", "read and write without a password or a certificate")
_UNENCRYPTED = _Gap("encryption", "read and change the traffic, unless you use SASL_SSL")
_OPEN_PASSWORDS = _Gap("encryption", "read the passwords of PLAIN, unless you use SASL_SSL")


def check_exposure(config: BrokerConfig) -> None:
    """Raise ConfigError for an address that other machines can reach, without --insecure-listen."""
    control_host, listeners = control_address(config)[0], client_listeners(config)
    hosts = {control_host, *(each.host for each in listeners)}
    gaps = [(each.host, _gap(config, each.name)) for each in listeners]
    for host, gap in dict.fromkeys([*gaps, (control_host, _control_gap(config))]):
        if gap is None or is_loopback(host):
            continue
        if not config.insecure_listen:
            raise ConfigError(
                f"listening on {host} lets other machines {gap.danger}; "
                "add --insecure-listen to allow it"
            )
        log.warning("INSECURE: listening on %s without %s", host, gap.missing)
    if config.metrics:
        _check_metrics_exposure(config)
    for weakness in control_weaknesses(config):
        log.warning("INSECURE: %s", weakness)
    is_local = all(map(is_loopback, hosts))
    if config.is_clustered and not is_local and not _keeps_false_nodes_out(config):
        log.warning(
            "INSECURE: any machine can join as a node: set cluster.secret.file, with the same "
            "secret on every node"
        )


def _gap(config: BrokerConfig, listener: str) -> _Gap | None:
    """Return what a listener lacks; None if it has TLS and authentication."""
    protocol = security_protocol(config, listener)
    if protocol.endswith("SSL"):
        return None if is_authenticating(config, listener) else _UNAUTHENTICATED
    if protocol == PLAINTEXT:
        return _UNPROTECTED
    mechanisms = split_list(listener_config(config, listener).sasl_enabled_mechanisms)
    return _OPEN_PASSWORDS if "PLAIN" in mechanisms else _UNENCRYPTED


def _control_gap(config: BrokerConfig) -> _Gap | None:
    """Return what the weaker entrance of the control port lacks."""
    if plain := control_entrance(config, has_tls=False):
        return _UNPROTECTED if admits_anonymous(config, plain) else _UNENCRYPTED
    is_open = admits_anonymous(config, control_entrance(config, has_tls=True))
    return _UNAUTHENTICATED if is_open else None


def _check_metrics_exposure(config: BrokerConfig) -> None:
    host, _ = parse_address(config.metrics, "metrics")
    if is_loopback(host) or config.insecure_metrics:
        return
    if not config.insecure_listen:
        raise ConfigError(
            f"metrics on {host} let other machines read the names of topics and groups without a "
            "password; allow it with insecure.metrics=true, or --insecure-listen for all ports"
        )
    log.warning("INSECURE: metrics on %s without encryption or authentication", host)


def check_membership(config: BrokerConfig) -> None:
    """Raise ConfigError if any machine could join the cluster as a node, or no node could."""
    if not config.is_clustered:
        return
    control_host, _ = control_address(config)
    if is_guarded(config):
        _check_proof_of_nodes(config)
    if _keeps_false_nodes_out(config) or is_loopback(control_host):
        return
    # Kafka's options name a controller listener and its protocol, and --insecure-listen allows it.
    if not (config.insecure_listen and config.controller_listener_names):
        raise ConfigError(
            f"listening on {control_host} lets any machine join this cluster as a node: add "
            "--cluster-secret-file FILE with the same secret on every node"
        )


def _keeps_false_nodes_out(config: BrokerConfig) -> bool:
    has_secret = bool(config.cluster_secret_file) and not config.cluster_secret_optional
    return has_secret or is_guarded(config)


def _check_proof_of_nodes(config: BrokerConfig) -> None:
    """Raise ConfigError if the nodes of a guarded cluster could never accept each other."""
    if config.cluster_secret_optional:
        raise ConfigError(
            "cluster.secret.optional would let anyone get around authentication and ACLs: first "
            "give all nodes the secret, then add security"
        )
    if config.cluster_secret_file or not config.needs_other_nodes:
        return
    name = control_listener(config)
    protocol = security_protocol(config, name)
    has_certificates = protocol == "SSL" and listener_config(config, name).ssl_client_auth != "none"
    has_principals = has_certificates or protocol.startswith("SASL")
    if not has_principals or not (config.super_users or config.join):
        raise ConfigError(
            "with authentication or ACLs, the nodes must prove to each other that they are nodes: "
            "add --cluster-secret-file FILE with the same secret on every node"
            + (", or put their principals into super.users" if has_principals else "")
        )
