"""Creates a certificate authority, and the certificates of nodes (RFC 5280).

All keys are ECDSA P-256, which every Kafka client accepts. The extensions are those that OpenSSL's
strict verification demands, which is Python's default. Keys and certificates are PEM texts.

This is the only module that imports `cryptography`.
"""

from collections.abc import Iterable
from contextlib import suppress
from datetime import datetime, timedelta
from ipaddress import ip_address
from typing import Final, NamedTuple

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from ...hosting.text_files.text_encoding import decode

AUTHORITY_LIFETIME: Final = timedelta(days=20 * 365)
NODE_LIFETIME: Final = timedelta(days=730)
CLOCK_SKEW: Final = timedelta(days=90)
"""A certificate is valid from this much earlier, in case the clock is ahead. With NODE_LIFETIME, it
stays below the 825 days that macOS accepts."""
_PURPOSES: Final = (ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH)
_KEY_USAGES: Final = (
    *("digital_signature", "content_commitment", "key_encipherment", "data_encipherment"),
    *("key_agreement", "key_cert_sign", "crl_sign", "encipher_only", "decipher_only"),
)


class Identity(NamedTuple):
    """A certificate and its private key."""

    certificate: bytes
    key: bytes

    def __repr__(self) -> str:
        return "Identity(...)"


class Validity(NamedTuple):
    """For which hosts, as `normal_host` spells them, and when a certificate is valid."""

    hosts: frozenset[str]
    start: datetime
    end: datetime
    issuer: bytes
    """The certificate of the authority."""


def new_authority(now: datetime) -> Identity:
    """Return a self-signed authority. Its name is unique, so a client can trust several."""
    key = ec.generate_private_key(ec.SECP256R1())
    key_id = x509.SubjectKeyIdentifier.from_public_key(key.public_key()).digest.hex()
    name = _name(f"minikafka authority {key_id[:8]}")
    certificate = (
        _builder(name, key, now - CLOCK_SKEW, now + AUTHORITY_LIFETIME)
        .issuer_name(name)
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(_key_usage("key_cert_sign", "crl_sign"), critical=True)
        .sign(key, hashes.SHA256())
    )
    return _identity(certificate, key)


def authorities_in(truststore: bytes) -> list[bytes]:
    """Return the certificates in a text, the oldest first; none if one of them is damaged."""
    try:
        found = x509.load_pem_x509_certificates(decode(truststore, "the truststore").encode())
    except ValueError:
        return []
    found.sort(key=lambda each: each.not_valid_before_utc)
    return [each.public_bytes(serialization.Encoding.PEM) for each in found]


def authority_of(key: bytes, truststore: bytes) -> Identity:
    """Return the authority in a text to which this key belongs; raises ValueError."""
    public_key = _signer(key).public_key()
    for each in reversed(authorities_in(truststore)):
        if x509.load_pem_x509_certificate(each).public_key() == public_key:
            return Identity(each, key)
    raise ValueError("the authority's key does not belong to its certificate")


def period(certificate: bytes) -> tuple[datetime, datetime]:
    """Return when a certificate starts and ends."""
    found = x509.load_pem_x509_certificate(certificate)
    return found.not_valid_before_utc, found.not_valid_after_utc


def issue(authority: Identity, hosts: Iterable[str], start: datetime, end: datetime) -> Identity:
    """Return a new key and its certificate for these names and addresses; raises ValueError."""
    issuer, signer = x509.load_pem_x509_certificate(authority.certificate), _signer(authority.key)
    key = ec.generate_private_key(ec.SECP256R1())
    names = [_alternative_name(host) for host in dict.fromkeys(map(normal_host, hosts))]
    issuer_id = x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.public_key())
    certificate = (
        _builder(_name("minikafka node"), key, start, end)
        .issuer_name(issuer.subject)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(_key_usage("digital_signature"), critical=True)
        .add_extension(x509.ExtendedKeyUsage(_PURPOSES), critical=False)
        .add_extension(x509.SubjectAlternativeName(names), critical=False)
        .add_extension(issuer_id, critical=False)
        .sign(signer, hashes.SHA256())
    )
    return _identity(certificate, key)


def validity(certificate: bytes, truststore: bytes) -> Validity | None:
    """Describe the first certificate in a text; None unless a trusted authority has signed it."""
    for authority in authorities_in(truststore):
        with suppress(ValueError, TypeError, InvalidSignature, x509.ExtensionNotFound):
            found = x509.load_pem_x509_certificate(certificate)
            found.verify_directly_issued_by(x509.load_pem_x509_certificate(authority))
            names = found.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
            hosts = frozenset(str(name.value) for name in names)
            return Validity(hosts, *period(certificate), authority)
    return None


def has_key(keystore: bytes) -> bool:
    """Return whether the key in a text can sign for the first certificate in it."""
    try:
        key = serialization.load_pem_private_key(keystore, None)
        if isinstance(key, ec.EllipticCurvePrivateKey):  # Its stored public part proves nothing.
            key = ec.derive_private_key(key.private_numbers().private_value, key.curve)
        return key.public_key() == x509.load_pem_x509_certificate(keystore).public_key()
    except TypeError:
        return True  # It is encrypted, and checked when the listener loads it.
    except ValueError, UnsupportedAlgorithm:
        return False


def normal_host(host: str) -> str:
    """Return a name or an IP address as a certificate has it; raises ValueError."""
    try:
        return str(ip_address(host.strip("[]").partition("%")[0]))
    except ValueError:
        pass
    try:
        name = host.removesuffix(".").encode("idna").decode().lower()
    except UnicodeError:
        name = ""
    if not name or not all(each.isalnum() or each in "-_." for each in name.removeprefix("*.")):
        raise ValueError(f"{host!r} is not a host name or an IP address, without a port")
    return name


def _signer(key: bytes) -> ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey:
    try:
        signer = serialization.load_pem_private_key(key, None)
    except TypeError, ValueError, UnsupportedAlgorithm:
        raise ValueError("the authority's key is damaged or encrypted") from None
    if not isinstance(signer, (ec.EllipticCurvePrivateKey, rsa.RSAPrivateKey)):
        raise ValueError("the authority's key is neither for ECDSA nor for RSA")
    return signer


def _alternative_name(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ip_address(host))
    except ValueError:
        return x509.DNSName(host)


def _name(text: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, text)])


def _key_usage(*allowed: str) -> x509.KeyUsage:
    return x509.KeyUsage(**{name: name in allowed for name in _KEY_USAGES})


def _builder(
    subject: x509.Name, key: ec.EllipticCurvePrivateKey, start: datetime, end: datetime
) -> x509.CertificateBuilder:
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(start)
        .not_valid_after(end)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
    )


def _identity(certificate: x509.Certificate, key: ec.EllipticCurvePrivateKey) -> Identity:
    pem, form = serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8
    private = key.private_bytes(pem, form, serialization.NoEncryption())
    return Identity(certificate.public_bytes(pem), private)
