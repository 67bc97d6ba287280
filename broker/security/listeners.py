"""The security of a listener, from the node's options.

protocol         encrypted   the principal
PLAINTEXT        no          User:ANONYMOUS
SSL              yes         from the client's certificate; without one, User:ANONYMOUS
SASL_PLAINTEXT   no          the user of SASL
SASL_SSL         yes         the user of SASL
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from ...protocol.sasl import PLAIN, read_jaas
from ...protocol.scram import HASHES
from ..config.addresses import listener_config, security_protocol
from ..config.broker import NODE_USER, BrokerConfig, split_list
from ..config.options import ConfigError, Secret, shown
from .principal_rules import PrincipalRules
from .x509 import read_certificate

if TYPE_CHECKING:
    from .keystore import Keystore

MECHANISMS: Final = (PLAIN, *HASHES)


@dataclass(frozen=True, slots=True, repr=False)
class ListenerSecurity:
    """How one listener encrypts, and how it authenticates its clients."""

    name: str
    protocol: str
    config: BrokerConfig
    """The node's options, with those of this listener in place of the general ones."""
    keystore: Keystore | None
    """None without TLS."""
    principal_rules: PrincipalRules
    mechanisms: tuple[str, ...]
    """Empty without SASL."""
    lifetimes_ms: Mapping[str, int]
    """`connections.max.reauth.ms` of each mechanism."""
    plain_users: Mapping[str, Secret]
    """The passwords in `sasl.jaas.config`, by user."""

    def principal_of(self, certificate: bytes) -> str:
        """Return the principal of a verified certificate in DER; raises ValueError."""
        try:
            subject = read_certificate(certificate).subject
        except ValueError:
            raise ValueError("the subject of its certificate is malformed") from None
        if user := self.principal_rules.user_of(subject):
            return f"User:{user}"
        raise ValueError(f"ssl.principal.mapping.rules gives no name for {shown(subject)}")


def listener_security(config: BrokerConfig, name: str) -> ListenerSecurity:
    """Load the security of a listener for clients, or of the control port; raises ConfigError."""
    protocol, options = security_protocol(config, name), listener_config(config, name)
    keystore = None
    if protocol.endswith("SSL"):
        from .keystore import Keystore  # Imported on use: loading `ssl` takes time.

        keystore = Keystore(name, options)
    mechanisms = _mechanisms(name, options) if protocol.startswith("SASL") else ()
    return ListenerSecurity(
        name,
        protocol,
        options,
        keystore,
        PrincipalRules(options.ssl_principal_mapping_rules),
        mechanisms,
        {each: _lifetime_ms(config.of_listener(name, each)) for each in mechanisms},
        _plain_users(name, config.of_listener(name, PLAIN)) if PLAIN in mechanisms else {},
    )


def _lifetime_ms(config: BrokerConfig) -> int:
    return config.connections_max_reauth_ms


def _plain_users(listener: str, config: BrokerConfig) -> dict[str, Secret]:
    options = read_jaas(config.sasl_jaas_config.text) if config.sasl_jaas_config else {}
    if options is None:
        raise ConfigError(
            f"listener {listener}: option 'sasl.jaas.config' must look like: "
            'PlainLoginModule required user_NAME="PASSWORD";'
        )
    if f"user_{NODE_USER}" in options:
        raise ConfigError(f"option 'sasl.jaas.config': the name {NODE_USER} is reserved for nodes")
    return {
        name.removeprefix("user_"): Secret(password)
        for name, password in options.items()
        if name.startswith("user_")
    }


def _mechanisms(listener: str, config: BrokerConfig) -> tuple[str, ...]:
    names = split_list(config.sasl_enabled_mechanisms)
    for name in names or [""]:
        if name not in MECHANISMS:
            raise ConfigError(
                f"listener {listener}: option 'sasl.enabled.mechanisms' must be a list of "
                f"{', '.join(MECHANISMS)}, not {shown(name)}"
            )
    return tuple(names)
