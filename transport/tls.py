"""The client's side of TLS: its versions, and what a failed handshake means. Imported on use."""

import ssl
from typing import Final

from .errors import (
    AuthenticationFailed,
    CertificateExpired,
    ClientCertificateRejected,
    UnknownAuthority,
    WrongHostName,
)

_VERSIONS: Final = {"TLSv1.2": ssl.TLSVersion.TLSv1_2, "TLSv1.3": ssl.TLSVersion.TLSv1_3}

# OpenSSL's X509_V_ERR codes
_EXPIRED: Final = {9: "is not valid yet", 10: "has expired"}
_NO_AUTHORITY: Final = (2, 7, 18, 19, 20, 21)
_OTHER_HOST: Final = (62, 64)

_CERTIFICATE_ALERTS: Final = ("CERTIFICATE", "UNKNOWN_CA", "DECRYPT_ERROR", "ACCESS_DENIED")
_NO_AGREEMENT: Final = ("HANDSHAKE_FAILURE", "PROTOCOL_VERSION", "UNSUPPORTED_PROTOCOL")


def version_range(names: str) -> tuple[ssl.TLSVersion, ssl.TLSVersion]:
    """Return the lowest and highest version in `ssl.enabled.protocols`; raises ValueError."""
    enabled = {name.strip() for name in names.split(",")}
    versions = [version for name, version in _VERSIONS.items() if name in enabled]
    if not versions:
        raise ValueError(f"ssl.enabled.protocols must contain {' or '.join(_VERSIONS)}")
    return versions[0], versions[-1]


def refusal_of(error: BaseException | None, host: str, port: int) -> AuthenticationFailed | None:
    """Return the error for a TLS handshake that one side has refused; None for other failures."""
    address = f"{host}:{port}"
    if isinstance(error, ssl.SSLCertVerificationError):
        return _untrusted(error, host, f"the certificate of {address}")
    reason = (getattr(error, "reason", None) or "") if isinstance(error, ssl.SSLError) else ""
    said = reason.lower().replace("_", " ")
    if "ALERT" in reason and any(each in reason for each in _CERTIFICATE_ALERTS):
        return certificate_rejected(address, said)
    if any(each in reason for each in _NO_AGREEMENT):
        return AuthenticationFailed(
            f"the TLS handshake with {address} failed ({said}): the broker needs another version "
            "of TLS, other ciphers, or a client certificate"
        )
    return None


def certificate_rejected(address: str, evidence: str) -> ClientCertificateRejected:
    """Return the error for a server that wants a client certificate, or another one."""
    return ClientCertificateRejected(
        f"{address} requires a valid client certificate ({evidence}): set ssl_certfile and "
        "ssl_keyfile (ssl.certificate.location, ssl.key.location) to one that the broker trusts"
    )


def trusting_context() -> ssl.SSLContext:
    """Return a context that accepts any server, only to find out whether it uses TLS."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


def _untrusted(error: ssl.SSLCertVerificationError, host: str, what: str) -> AuthenticationFailed:
    code = error.verify_code
    if code in _EXPIRED:
        return CertificateExpired(
            f"{what} {_EXPIRED[code]}: renew it, or correct the clock of this machine"
        )
    if code in _OTHER_HOST:
        return WrongHostName(
            f"{what} is not valid for the host name {host!r}: connect to a name that it lists, or "
            "give the broker a certificate for the name that it advertises"
        )
    if code in _NO_AUTHORITY:
        return UnknownAuthority(
            f"{what} is from an unknown authority ({error.verify_message}): set ssl_cafile "
            "(ssl.ca.location) to the certificate of the cluster's authority"
        )
    return AuthenticationFailed(f"{what} is not valid: {error.verify_message}")
