"""Checks the options for TLS and SASL, reads their files, and creates the connector of a client.

As in other clients, `security_protocol` decides which options count. Without it they are an error:
the connection would be in plaintext, although the program has credentials.
"""

import os
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Final, get_args

from ...transport.connector import Connector
from .security_options import SecurityProtocol

if TYPE_CHECKING:
    from ssl import SSLContext

    from ...transport.login import Login

PROTOCOLS: Final = get_args(SecurityProtocol)
_TYPES: Final[dict[str, tuple[type, ...]]] = {
    "connector": (Connector,),
    "ssl_context": (object,),
    "sasl_oauth_token_provider": (object,),
    "ssl_password": (str, bytes),
    **dict.fromkeys(("ssl_check_hostname", "ssl_check_certificate"), (bool,)),
    **{f"ssl_{kind}file": (str, os.PathLike) for kind in ("ca", "cert", "key", "crl")},
}
"""The types of the options that are not a str."""


def connector_of(options: Mapping[str, Any]) -> Connector:
    """Return the connector for these `SecurityOptions`; raises ValueError or TypeError."""
    given = {name: value for name, value in options.items() if value is not None}
    for name, value in given.items():
        kinds = _TYPES.get(name, (str,))
        if not isinstance(value, kinds):
            raise TypeError(f"{name} must be a {kinds[0].__name__}, not a {type(value).__name__}")
    if "connector" in given:
        if len(given) > 1:
            raise ValueError("connector replaces all options for TLS and SASL: remove the others")
        return given["connector"]
    protocol = given.pop("security_protocol", "").upper()
    if not protocol:
        if needy := [name for name, value in given.items() if value and value is not True]:
            raise ValueError(
                f"{needy[0]} needs security_protocol (security.protocol): SSL for TLS, or SASL_SSL "
                "for TLS with a password or token"
            )
        return Connector()
    if protocol not in PROTOCOLS:
        raise ValueError(f"security_protocol must be one of {', '.join(PROTOCOLS)}: {protocol!r}")
    login = _login(given) if protocol.startswith("SASL_") else None
    return Connector(_context(given) if protocol.endswith("SSL") else None, login)


def _login(options: Mapping[str, Any]) -> Login:
    from ...transport.login import MECHANISMS, Login
    from ..lifecycle.threads import in_thread

    mechanism = options.get("sasl_mechanism", "").upper()
    if mechanism not in MECHANISMS:
        problem = f"{mechanism} is not supported" if mechanism else "is missing"
        known = ", ".join(MECHANISMS)
        raise ValueError(f"sasl_mechanism (sasl.mechanism) {problem}: use one of {known}")
    if mechanism == "OAUTHBEARER":
        provider = options.get("sasl_oauth_token_provider")
        if not callable(getattr(provider, "token", provider)):
            raise ValueError(
                "OAUTHBEARER needs a function that returns the token, which only a program can "
                "give: set sasl_oauth_token_provider (oauth_cb), or use another mechanism"
            )
        return Login(mechanism, token_provider=provider, in_thread=in_thread)
    user, password = (options.get(f"sasl_plain_{name}", "") for name in ("username", "password"))
    if not user or not password:
        raise ValueError(
            f"{mechanism} needs sasl_plain_username and sasl_plain_password (sasl.username and "
            "sasl.password, or sasl.jaas.config)"
        )
    if any(each == "\0" or "\ud800" <= each <= "\udfff" for each in user + password):
        raise ValueError("user name and password must be valid Unicode, without NUL characters")
    return Login(mechanism, user, password, in_thread=in_thread)


def _context(options: Mapping[str, Any]) -> SSLContext:
    import ssl

    from ...transport.tls import version_range

    if (context := options.get("ssl_context")) is not None:
        if not isinstance(context, ssl.SSLContext):
            raise TypeError(f"ssl_context must be an ssl.SSLContext, not {type(context).__name__}")
        return context
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    # As in Java, the certificate of an intermediate authority is enough to trust it.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    checks_certificate = options.get("ssl_check_certificate", True)
    context.check_hostname = checks_certificate and options.get("ssl_check_hostname", True)
    context.verify_mode = ssl.CERT_REQUIRED if checks_certificate else ssl.CERT_NONE
    # Debian's Python sets no lowest version, and leaves it to the system's settings.
    names = options.get("ssl_enabled_protocols") or "TLSv1.2,TLSv1.3"
    context.minimum_version, context.maximum_version = version_range(names)
    _load_authorities(context, options)
    _load_identity(context, options)
    if path := options.get("ssl_crlfile"):
        try:
            context.load_verify_locations(path)
        except OSError as error:
            raise ValueError(f"cannot read a revocation list from {path}: {error}") from error
        context.verify_flags |= ssl.VERIFY_CRL_CHECK_LEAF
    if ciphers := options.get("ssl_ciphers"):
        try:
            context.set_ciphers(ciphers)
        except ssl.SSLError as error:
            raise ValueError(f"ssl_ciphers needs OpenSSL's names, not {ciphers!r}") from error
    return context


def _load_authorities(context: SSLContext, options: Mapping[str, Any]) -> None:
    """Trust the given authorities; without any, those of the operating system."""
    from ...hosting.text_files.pem import blocks

    if os.path.isdir(options.get("ssl_cafile", "")):
        context.load_verify_locations(capath=options["ssl_cafile"])
    elif (found := _pem(options, "ca")) is None:
        context.load_default_certs()
    else:
        try:
            context.load_verify_locations(cadata=blocks(found[0], "CERTIFICATE", found[1]))
        except (OSError, TypeError) as error:  # TypeError: not ASCII
            raise ValueError(f"a certificate in {found[1]} is damaged") from error


def _load_identity(context: SSLContext, options: Mapping[str, Any]) -> None:
    """Load the client certificate, if there is one; its key may be in the same file."""
    from ...hosting.text_files.pem import blocks, load_identity

    certificate, key = _pem(options, "cert"), _pem(options, "key")
    if certificate is None:
        if key is not None:
            raise ValueError("a key needs its certificate: set ssl_certfile")
        return
    chain = blocks(certificate[0], "CERTIFICATE", certificate[1])
    text, source = key or certificate
    password = options.get("ssl_password")
    load_identity(context, chain, blocks(text, "PRIVATE KEY", source), password, source)


def _pem(options: Mapping[str, Any], kind: str) -> tuple[str, str] | None:
    """Return the text of ssl_KINDfile or ssl_KINDdata and its name for messages, or None."""
    from ...hosting.text_files.pem import read_pem

    path, text = options.get(f"ssl_{kind}file"), options.get(f"ssl_{kind}data")
    if path and text:
        raise ValueError(f"ssl_{kind}file and ssl_{kind}data exclude each other: remove one")
    if path:
        return read_pem(path), str(path)
    return (text, f"ssl_{kind}data") if text else None
