"""What `--secure` does: it writes the files of broker/security/directory.py, and sets options.

    every listener        SASL_SSL, with PLAIN and both SCRAM mechanisms
    the authorizer        on, and the first user is a super user
    keystore, truststore, cluster secret, first user   the files, unless options name others

Only a node that is its own cluster creates an authority. Others get their files from
`minikafka certificate`, because all nodes need the same authority and secret.

While the node runs, it keeps the settings for clients in line with the brokers and the file of the
first user. It checks its certificate whenever the date changes, also after a jump of the clock.
"""

import asyncio
import logging
import socket
from collections.abc import Iterator, Mapping
from contextlib import closing, suppress
from dataclasses import replace
from pathlib import Path
from typing import Final

from ...broker.config import addresses
from ...broker.config.broker import (
    DAY_MS,
    SECURITY_PROTOCOLS,
    STANDARD_AUTHORIZER,
    BrokerConfig,
    split_list,
)
from ...broker.config.options import ConfigError, field_name
from ...broker.log.files import Files, StorageError
from ...broker.node.data_dir import LOCK_FILE, SECURITY_DIRECTORY, data_dir_of
from ...broker.node.kafka_directory import refuse_kafka_directory
from ...broker.node.node import Node
from ...broker.raft.peers import ForeignDirectory
from ...broker.runtime.process import WallClock
from ...broker.security.client_settings import MECHANISM, client_settings, keywords
from ...broker.security.directory import SecurityDirectory
from ...broker.security.exposure import check_membership
from ...broker.security.listeners import MECHANISMS
from ...broker.security.users import is_accepted, read_name_and_password
from ...hosting.addresses import EVERY_INTERFACE, format_address
from ...hosting.shell_command import shell_command
from ...hosting.system.sockets import interface_addresses
from ...hosting.system.terminal import shell_export, shell_quote
from ..failure import Failure

PROTOCOL: Final = "SASL_SSL"
UPKEEP_INTERVAL_S: Final = 1.0

log = logging.getLogger("minikafka.security")


class SecuredNode:
    """The files and the options of a node with `--secure`."""

    def __init__(self, config: BrokerConfig, clock: WallClock | None = None) -> None:
        """Create what is missing; raises ConfigError, or Failure if the directory is in use."""
        data_dir, self._clock = data_dir_of(config), clock or WallClock()
        self.files = files = SecurityDirectory(Path(data_dir, SECURITY_DIRECTORY), self._clock)
        self._written: dict[str, str] = {}
        self._checked: object = None
        """The password and the stored credentials at their last comparison."""
        self.config = config = _with_options(config, files)
        addresses.check_listeners(config)
        addresses.check_cluster_options(config)
        check_membership(config)
        if not files.is_complete and (config.join or len(config.voter_addresses) > 1):
            raise ConfigError(
                f"all nodes of a cluster need the same authority, but {files.authority} is "
                f"missing: {files.advice(_public_hosts(config))}"
            )
        try:
            refuse_kafka_directory(data_dir)
            Files().make_directory(data_dir)
            with closing(Files().lock(f"{data_dir}/{LOCK_FILE}")):  # Another node may run here.
                files.create()
                self._certify()
        except (ForeignDirectory, StorageError) as error:
            raise Failure(f"data directory {data_dir}: {error}") from error
        self._user, self._password = read_name_and_password(config.sasl_first_user_file)
        super_users = filter(None, (config.super_users, f"User:{self._user}"))
        self.config = replace(config, super_users=";".join(super_users))

    def settings(self, node: Node) -> dict[str, str]:
        """Return the first user's settings for the first listener; this node comes first."""
        name, bound = addresses.client_listeners(self.config)[0].name, node.client_address
        advertised = addresses.advertised_addresses(self.config, {name: bound[1]})
        found = [addresses.local_address(advertised.get(name, bound))]
        for number, broker in sorted(node.parts.controller.image.brokers.items()):
            if number != self.config.node_id and broker.host:
                found.append(broker.address_for(name))
        servers = ",".join(format_address(*each) for each in found)
        own = addresses.listener_config(self.config, name)
        authority = own.ssl_truststore_location and str(
            Path(own.ssl_truststore_location).absolute()
        )
        enabled = split_list(own.sasl_enabled_mechanisms)
        mechanism = MECHANISM if MECHANISM in enabled else enabled[-1]
        return client_settings(servers, authority, self._user, self._password, mechanism)

    def publish(self, node: Node) -> list[str]:
        """Write the files for clients, start the upkeep, and return the lines to print."""
        asyncio.get_running_loop().call_later(UPKEEP_INTERVAL_S, self._keep_up, node)
        self._check_password(node)
        return describe(self._written, self.files) if self._write_settings(node) else []

    def _keep_up(self, node: Node) -> None:
        if node.stopping.done():
            return
        asyncio.get_running_loop().call_later(UPKEEP_INTERVAL_S, self._keep_up, node)
        if self._clock.now_ms() // DAY_MS != self._certified_day:
            try:
                self._certify()
            except ConfigError as error:
                log.error("cannot renew the certificate: %s", error)
        with suppress(ConfigError):  # The file may be half written.
            user, password = read_name_and_password(self.config.sasl_first_user_file)
            if user == self._user:  # Another name is not a super user before a restart.
                self._password = password
        if node.parts.is_complete:
            self._check_password(node)
            self._write_settings(node)

    def _write_settings(self, node: Node) -> bool:
        """Write the files for clients if the settings have changed; return False if that fails."""
        settings, before = self.settings(node), self._written
        self._written = settings
        try:
            if settings != before:
                self.files.write_settings(settings)
        except ConfigError as error:
            log.warning("the settings for clients are not saved: %s", error)
            return False
        return True

    def _check_password(self, node: Node) -> None:
        image = node.parts.controller.image
        compared, before = (self._password, dict(image.users.get(self._user, {}))), self._checked
        self._checked = compared
        if compared != before and not is_accepted(image, self._user, self._password):
            secret_file = self.config.cluster_secret_file
            options = "--to", self.files.path, "--cluster-secret-file", secret_file
            log.warning(
                "the settings in %s do not work, because user %s is deleted or has another "
                "password than in %s: copy the current file there, or set a new password with `%s`",
                *(self.files.client_properties, self._user, self.config.sasl_first_user_file),
                shell_command("minikafka user add", self._user, options=options),
            )

    def _certify(self) -> None:
        self._certified_day = self._clock.now_ms() // DAY_MS
        if self.config.ssl_keystore_location == str(self.files.keystore):
            self.files.certify(_public_hosts(self.config), list(_bound_hosts(self.config)))


def describe(settings: Mapping[str, str], files: SecurityDirectory) -> list[str]:
    """Return the lines with the settings of the usual clients; they never have the password."""
    properties = shell_quote(str(files.client_properties))
    export = shell_export("MINIKAFKA_CLIENT_CONFIG", str(files.client_properties))
    java = shell_quote(str(files.java_properties))
    shown = {**settings, "sasl.password": "PASSWORD"}
    arguments = ", ".join(f"{name}={value!r}" for name, value in keywords(shown).items())
    authority = settings.get("ssl.ca.location")
    return [
        f"TLS, passwords and ACLs are on. The super user is {settings['sasl.username']}; its "
        f"PASSWORD is in {files.client_properties}",
        f"  minikafka        {export}",
        f"  kcat             kcat -F {properties} -X sasl.mechanism=PLAIN",
        f"  Java             --command-config {java}",
        f"  confluent-kafka  {shown}",
        f"  kafka-python     {arguments}",
        "  aiokafka         the same, but in place of ssl_cafile: "
        f"ssl_context=ssl.create_default_context(cafile={authority!r})",
    ]


def _with_options(config: BrokerConfig, files: SecurityDirectory) -> BrokerConfig:
    """Return the options of a secured node; raises ConfigError if the given ones contradict."""
    defaults = {
        "security.inter.broker.protocol": PROTOCOL,
        "sasl.enabled.mechanisms": ",".join(MECHANISMS),
        "sasl.first.user.file": str(files.first_user),
        "cluster.secret.file": str(files.cluster_secret),
    }
    if not (config.ssl_keystore_location or config.ssl_keystore_key.text):
        defaults["ssl.keystore.location"] = str(files.keystore)
        if not config.ssl_truststore_certificates:
            defaults["ssl.truststore.location"] = str(files.authority)
    given = config.texts_set()
    options = {name: value for name, value in defaults.items() if not given.get(name)}
    options["authorizer.class.name"] = STANDARD_AUTHORIZER
    config = replace(config, **{field_name(name): value for name, value in options.items()})
    names = [each.name for each in addresses.client_listeners(config)]
    names.append(addresses.control_listener(_with_protocols(config, names)))
    config = _with_protocols(config, names)
    for name in names:
        if (protocol := addresses.security_protocol(config, name)) != PROTOCOL:
            raise ConfigError(
                f"--secure needs the protocol {PROTOCOL}, but listener {name} has {protocol}: "
                "rename the listener, or change listener.security.protocol.map"
            )
    return config


def _with_protocols(config: BrokerConfig, listeners: list[str]) -> BrokerConfig:
    """Give PROTOCOL to the listeners for which neither the name nor an option says otherwise."""
    entries = [f"{name}:{PROTOCOL}" for name in listeners if name not in SECURITY_PROTOCOLS]
    entries += split_list(config.listener_security_protocol_map)  # The last entry counts.
    return replace(config, listener_security_protocol_map=",".join(dict.fromkeys(entries)))


def _public_hosts(config: BrokerConfig) -> list[str]:
    """Return the hosts that the node tells clients and other nodes."""
    advertised = addresses.advertised_addresses(config)
    listeners = addresses.client_listeners(config)
    hosts = [advertised.get(name, (host, port))[0] for name, host, port in listeners]
    if config.is_clustered:
        voter = config.voter_addresses.get(config.node_id)
        hosts.append(voter[0] if voter else addresses.advertised_control_host(config))
    public = dict.fromkeys(host for host in hosts if host and host not in EVERY_INTERFACE)
    return list(public) or ["localhost"]


def _bound_hosts(config: BrokerConfig) -> Iterator[str]:
    """Yield the hosts on which the node listens."""
    hosts = {each.host for each in addresses.client_listeners(config)}
    hosts.add(addresses.control_address(config)[0])
    yield from sorted(hosts.difference(EVERY_INTERFACE))
    if hosts.isdisjoint(EVERY_INTERFACE):
        return
    yield socket.gethostname()
    yield from interface_addresses()
