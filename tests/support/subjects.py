"""Certificates with unusual subjects."""

from datetime import UTC, datetime

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import NameOID

CN, ORG = NameOID.COMMON_NAME, NameOID.ORGANIZATION_NAME
DATES = datetime(1999, 12, 31, 23, 59, 59, tzinfo=UTC), datetime(2050, 1, 2, tzinfo=UTC)
SUBJECTS = {
    "CN=alice,O=Shop,C=DE": [[(NameOID.COUNTRY_NAME, "DE")], [(ORG, "Shop")], [(CN, "alice")]],
    r"CN=a\,O\=Shop": [[(CN, "a,O=Shop")]],
    r"CN=\ \ \#\+\<\>\;\"\\ \00\ ": [[(CN, '  #+<>;"\\ \0 ')]],
    "CN=Jürgen 김": [[(CN, "Jürgen 김")]],
    "CN=a+O=b": [[(CN, "a"), (ORG, "b")]],
    "1.2.840.113549.1.9.1=#1603614062,UID=u,DC=d": [
        [(NameOID.DOMAIN_COMPONENT, "d")],
        [(NameOID.USER_ID, "u")],
        [(NameOID.EMAIL_ADDRESS, "a@b")],
    ],
    "2.5.4.5=#130137,STREET=s,L=l,ST=t": [
        [(NameOID.STATE_OR_PROVINCE_NAME, "t")],
        [(NameOID.LOCALITY_NAME, "l")],
        [(NameOID.STREET_ADDRESS, "s")],
        [(NameOID.SERIAL_NUMBER, "7")],
    ],
}
"""What Java's `X500Principal.getName` returns for these parts of a subject."""


def certificate_of(parts) -> bytes:
    key = Ed25519PrivateKey.from_private_bytes(bytes(32))
    name = x509.Name(
        x509.RelativeDistinguishedName(x509.NameAttribute(*each) for each in part) for part in parts
    )
    issuer = x509.Name([x509.NameAttribute(CN, "issuer")])
    builder = x509.CertificateBuilder(issuer, name, key.public_key(), 1)
    builder = builder.not_valid_before(DATES[0]).not_valid_after(DATES[1])
    return builder.sign(key, None).public_bytes(Encoding.DER)
