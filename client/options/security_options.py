"""The options for TLS and SASL, and their names in Java and librdkafka. PURE.

No error quotes the value of an option that may be a secret.
"""

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any, Final, Literal, TypedDict

from ...protocol.sasl import read_jaas

if TYPE_CHECKING:
    from os import PathLike
    from ssl import SSLContext

    from ...transport.connector import Connector

type File = str | PathLike[str]
SecurityProtocol = Literal["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]
SaslMechanism = Literal["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"]


class SecurityOptions(TypedDict, total=False):
    """The options of all clients for TLS and SASL, named as in kafka-python."""

    security_protocol: SecurityProtocol | None
    """PLAINTEXT (the default), SSL, SASL_PLAINTEXT or SASL_SSL."""
    ssl_context: "SSLContext | None"
    """An `ssl.SSLContext`, in place of all other `ssl_` options."""
    ssl_cafile: File | None
    """A file with the certificate authorities to trust; by default the operating system's."""
    ssl_cadata: str | None
    """The content of `ssl_cafile`, as text."""
    ssl_certfile: File | None
    """A file with the client's certificate and its chain. It may also contain the key."""
    ssl_certdata: str | None
    """The content of `ssl_certfile`, as text."""
    ssl_keyfile: File | None
    """A file with the client's private key."""
    ssl_keydata: str | None
    """The content of `ssl_keyfile`, as text."""
    ssl_password: str | bytes | None
    """The password of an encrypted key."""
    ssl_crlfile: File | None
    """A certificate revocation list."""
    ssl_ciphers: str | None
    """The ciphers for TLS 1.2, with OpenSSL's names."""
    ssl_enabled_protocols: str | None
    """"TLSv1.2", "TLSv1.3", or "TLSv1.2,TLSv1.3", which is the default."""
    ssl_check_hostname: bool
    """False accepts a certificate for another host."""
    ssl_check_certificate: bool
    """False accepts any certificate, so an impostor can get your password."""
    sasl_mechanism: SaslMechanism | None
    """One of PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 and OAUTHBEARER."""
    sasl_plain_username: str | None
    """The user for PLAIN and SCRAM. `from_config` also accepts `sasl.jaas.config`."""
    sasl_plain_password: str | None
    """That user's password."""
    sasl_oauth_token_provider: Any
    """For OAUTHBEARER, a function that returns the token.

    The client calls it for each authentication, so it should cache the token. An async function is
    awaited, and a plain one runs in a thread. An object with the methods `token` and `extensions`,
    as for kafka-python and aiokafka, works too.
    """
    connector: "Connector | None"
    """The attribute `connector` of another asyncio client, in place of all options above."""


SECURITY_KEYWORDS: Final = tuple(SecurityOptions.__annotations__)
JAAS: Final = "sasl.jaas.config"
SECURITY_NAMES: Final = {
    "security.protocol": "security_protocol",
    "ssl.truststore.location": "ssl_cafile",
    "ssl.ca.location": "ssl_cafile",
    "ssl.truststore.certificates": "ssl_cadata",
    "ssl.ca.pem": "ssl_cadata",
    "ssl.keystore.location": "ssl_certfile",
    "ssl.certificate.location": "ssl_certfile",
    "ssl.keystore.certificate.chain": "ssl_certdata",
    "ssl.certificate.pem": "ssl_certdata",
    "ssl.key.location": "ssl_keyfile",
    "ssl.keystore.key": "ssl_keydata",
    "ssl.key.pem": "ssl_keydata",
    "ssl.key.password": "ssl_password",
    "ssl.crl.location": "ssl_crlfile",
    "ssl.cipher.suites": "ssl_ciphers",
    "ssl.enabled.protocols": "ssl_enabled_protocols",
    "ssl.endpoint.identification.algorithm": "ssl_check_hostname",
    "enable.ssl.certificate.verification": "ssl_check_certificate",
    "sasl.mechanism": "sasl_mechanism",
    "sasl.mechanisms": "sasl_mechanism",
    "sasl.username": "sasl_plain_username",
    "sasl.password": "sasl_plain_password",
    "oauth_cb": "sasl_oauth_token_provider",
}
"""The option for each name in Java or librdkafka, except JAAS."""
NEEDLESS_NAMES: Final = (
    "ssl.truststore.type",
    "ssl.keystore.type",
    "ssl.truststore.password",
    "ssl.keystore.password",
    "ssl.protocol",
    "sasl.kerberos.min.time.before.relogin",
)
"""Accepted without effect: the content of a store shows its type, one in PEM has no password, a
connection uses the newest version of TLS that both sides have enabled, and tools set the last one
also without Kerberos."""

_SWITCHES: Final = {
    "ssl_check_hostname": {"https": True, "none": False, "": False},
    "ssl_check_certificate": {"true": True, "false": False},
}
_JAAS_NAMES: Final = {"username": "sasl_plain_username", "password": "sasl_plain_password"}


def is_security_name(java_name: str) -> bool:
    """Return whether `security_options_of` knows this name."""
    return java_name in SECURITY_NAMES or java_name in (JAAS, *NEEDLESS_NAMES)


def security_options_of(config: Mapping[str, object]) -> dict[str, Any]:
    """Convert the security options among these to keyword arguments; raises ValueError."""
    options: dict[str, Any] = {}
    java_names: dict[str, str] = {}
    for java_name, value in config.items():
        for name, converted in _converted(java_name, value):
            # A file for both Java and librdkafka may say the same twice.
            if options.setdefault(name, converted) != converted:
                raise ValueError(f"{java_names[name]} and {java_name} differ: remove one")
            java_names[name] = java_name
    return options


def _converted(java_name: str, value: Any) -> Iterator[tuple[str, Any]]:
    name = SECURITY_NAMES.get(java_name, "")
    if value is None:
        return
    if name in _SWITCHES:
        known = _SWITCHES[name]
        if str(value).lower() not in known:
            raise ValueError(f"{java_name}={value!r}: must be {' or '.join(filter(None, known))}")
        yield name, known[str(value).lower()]
    elif java_name == JAAS and value:
        yield from _read_jaas(str(value))
    elif name == "sasl_oauth_token_provider" and callable(value):
        yield name, lambda: value(None)  # confluent-kafka passes sasl.oauthbearer.config
    elif name and value != "" and (java_name, value) != ("ssl.ca.location", "probe"):
        yield name, value


def _read_jaas(text: str) -> Iterator[tuple[str, str]]:
    """Yield user and password of Java's configuration of a login module."""
    options = read_jaas(text)
    if options is None:
        raise ValueError(f'{JAAS} must look like: MODULE required username="…" password="…";')
    for name, value in options.items():
        if name in _JAAS_NAMES:
            yield _JAAS_NAMES[name], value
