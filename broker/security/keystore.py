"""The certificate, the key and the trusted authorities of a listener, and their renewal.

The files are read again for a new connection, at most once a second. If they have changed and are
valid, they replace the old ones; open connections are not affected. Otherwise the old ones stay,
because the files may be half written. TLS sessions are never resumed, so each connection is checked
against the current authorities.
"""

import logging
import re
import ssl
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Final, NamedTuple

from ...hosting.text_files import pem
from ...transport.tls import version_range
from ..config.broker import BrokerConfig
from ..config.options import ConfigError
from ..runtime.process import WallClock, stopwatch_s
from .x509 import Certificate, read_certificate

RENEWAL_INTERVAL_S: Final = 1.0
_VERIFY_MODES: Final = {
    "none": ssl.CERT_NONE,
    "requested": ssl.CERT_OPTIONAL,
    "required": ssl.CERT_REQUIRED,
}

log = logging.getLogger("minikafka.security")


class _Texts(NamedTuple):
    """The PEM blocks of a listener; `authorities` is empty without a truststore."""

    chain: str
    key: str
    authorities: str

    def __repr__(self) -> str:
        return "_Texts(...)"


class Keystore:
    """The TLS contexts of one listener."""

    def __init__(
        self, listener: str, config: BrokerConfig, now_s: Callable[[], float] = stopwatch_s
    ) -> None:
        """`config` has the options of this listener. Raises ConfigError."""
        self._listener, self._config, self._now_s = listener, config, now_s
        self._read_at_s = now_s()
        self._problem = ""
        try:
            self._load(_read(config), is_first=True)
        except ValueError as error:
            raise ConfigError(f"listener {listener}: {error}") from None

    def server_context(self) -> ssl.SSLContext:
        """Return the context for a connection that the listener accepts."""
        self._renew()
        return self._server

    def client_context(self) -> ssl.SSLContext:
        """Return the context for a connection to the same listener of another node."""
        self._renew()
        return self._client

    def expiry(self) -> datetime:
        """Return the earliest end of a certificate in the chain."""
        self._renew()
        return self._expiry

    def _renew(self) -> None:
        if self._now_s() - self._read_at_s < RENEWAL_INTERVAL_S:
            return
        self._read_at_s, problem = self._now_s(), ""
        try:
            texts = _read(self._config)
            if texts != self._texts:
                self._load(texts)
                log.info("listener %s uses renewed certificates", self._listener)
        except (ValueError, OSError) as error:
            problem = str(error)
            if problem != self._problem:
                log.warning("listener %s keeps its old certificates: %s", self._listener, problem)
        self._problem = problem

    def _load(self, texts: _Texts, *, is_first: bool = False) -> None:
        """Replace both contexts, or neither; raises ValueError."""
        config = self._config
        server = _context(ssl.PROTOCOL_TLS_SERVER, texts, config)
        chain = [read_certificate(der) for der in _split(texts.chain)]
        source = config.ssl_keystore_location or "ssl.keystore.certificate.chain"
        if not chain:
            raise ValueError(f"{source} has no plain certificate: {ssl.PEM_HEADER}")
        _check_dates(chain[0], source, is_first=is_first)
        server.verify_mode = _VERIFY_MODES[config.ssl_client_auth]
        server.num_tickets = 0
        client = _context(ssl.PROTOCOL_TLS_CLIENT, texts, config)
        client.check_hostname = bool(config.ssl_endpoint_identification_algorithm)
        if not texts.authorities:
            if server.verify_mode != ssl.CERT_NONE:
                raise ValueError(
                    "ssl.client.auth needs the authorities that sign the clients' certificates: "
                    "set ssl.truststore.location"
                )
            client.set_default_verify_paths()
        self._texts, self._server, self._client = texts, server, client
        self._expiry = min(each.not_after for each in chain)


def _read(config: BrokerConfig) -> _Texts:
    """Return the blocks from the files and options; raises ValueError."""
    keystore, truststore = config.ssl_keystore_location, config.ssl_truststore_location
    chain, key = config.ssl_keystore_certificate_chain.text, config.ssl_keystore_key.text
    authorities = config.ssl_truststore_certificates.text
    if bool(keystore) == bool(chain or key):
        raise ValueError(
            "TLS needs either ssl.keystore.location, a PEM file with the key and the certificate, "
            "or ssl.keystore.key with ssl.keystore.certificate.chain"
        )
    if truststore and authorities:
        raise ValueError("set either ssl.truststore.location or ssl.truststore.certificates")
    if keystore:
        chain = key = pem.read_pem(keystore)
    if truststore or authorities:
        text = pem.read_pem(truststore) if truststore else authorities
        authorities = _certificates(text, truststore or "ssl.truststore.certificates")
    # Only now, so that the error for a store of Java says how to convert it.
    if {config.ssl_keystore_type.upper(), config.ssl_truststore_type.upper()} != {"PEM"}:
        raise ValueError("set ssl.keystore.type and ssl.truststore.type to PEM")
    return _Texts(
        _certificates(chain, keystore or "ssl.keystore.certificate.chain"),
        pem.blocks(key, "PRIVATE KEY", keystore or "ssl.keystore.key"),
        authorities,
    )


def _certificates(text: str, source: str) -> str:
    if text.count("-----BEGIN") != text.count("-----END"):
        raise ValueError(f"{source} is cut short: a PEM block has no end")
    return pem.blocks(text, "CERTIFICATE", source)


def _context(side: int, texts: _Texts, config: BrokerConfig) -> ssl.SSLContext:
    context = ssl.SSLContext(side)
    context.minimum_version, context.maximum_version = version_range(config.ssl_enabled_protocols)
    context.options |= ssl.OP_NO_RENEGOTIATION | ssl.OP_NO_TICKET
    source = config.ssl_keystore_location or "ssl.keystore.key"
    pem.load_identity(context, texts.chain, texts.key, config.ssl_key_password.text, source)
    if texts.authorities:
        # As in Java, any certificate in the truststore is trusted, also one that is not a root.
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        try:
            context.load_verify_locations(cadata=texts.authorities)
        except ssl.SSLError, TypeError:  # TypeError: not ASCII
            source = config.ssl_truststore_location or "ssl.truststore.certificates"
            raise ValueError(f"a certificate in {source} is damaged") from None
    return context


def _split(chain: str) -> list[bytes]:
    """Return the certificates of a chain in DER."""
    blocks = re.findall(f"{ssl.PEM_HEADER}.*?{ssl.PEM_FOOTER}", chain, re.DOTALL)
    return [ssl.PEM_cert_to_DER_cert(each) for each in blocks]


def _check_dates(certificate: Certificate, source: str, *, is_first: bool) -> None:
    """Raise ValueError if clients would refuse a certificate because of its dates.

    A node starts with one that is not valid yet: its clock is probably behind that of its clients.
    """
    _, not_before, not_after = certificate
    now = datetime.fromtimestamp(WallClock().now_ms() / 1000, UTC)
    if now > not_after:
        raise ValueError(
            f"the certificate in {source} expired on {not_after}: renew it, or correct the clock"
        )
    if now < not_before:
        problem = f"the certificate in {source} is not valid before {not_before}: correct the clock"
        if not is_first:
            raise ValueError(problem)
        log.warning("%s", problem)
