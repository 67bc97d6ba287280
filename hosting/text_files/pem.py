"""Certificates and keys in PEM (RFC 7468), the only format that Python's `ssl` loads.

Errors are ValueErrors that name the file or option, and never quote its content.
"""

import os
import re
import ssl
import textwrap
from typing import Final

from ..shell_command import shell_command
from ..system.secret_file import secret_file
from .text_encoding import decode

MAX_FILE_BYTES: Final = 16 << 20
_BLOCK: Final = re.compile(r"-----BEGIN ([A-Z0-9 ]+)-----(.*?)-----END \1-----", re.DOTALL)
_JKS: Final = (b"\xfe\xed\xfe\xed", b"\xce\xce\xce\xce")
_PKCS12: Final = re.compile(rb"\x30(\x80|\x81.|\x82..|\x83...)\x02\x01\x03", re.DOTALL)


def read_pem(path: str | os.PathLike[str]) -> str:
    """Return the text of a file; for another format, the error says how to convert it."""
    if "-----BEGIN" in str(path) or "\n" in str(path):
        raise ValueError("an option for the path of a PEM file contains the text of that file")
    data = read_file(path)
    if data.startswith(_JKS):
        options = "-srckeystore", path, "-destkeystore", "store.p12", "-deststoretype", "PKCS12"
        raise ValueError(
            f"{path} is a JKS store, but only PEM is supported: convert it with "
            f"`{shell_command('keytool -importkeystore', options=options)}` "
            "and `openssl pkcs12 -in store.p12 -out store.pem`"
        )
    if _PKCS12.match(data):
        command = shell_command("openssl pkcs12", options=("-in", path, "-out", "store.pem"))
        raise ValueError(
            f"{path} is a PKCS#12 store, but only PEM is supported: convert it with `{command}`"
        )
    if data.startswith((b"\x30\x81", b"\x30\x82")):
        options = "-inform", "DER", "-in", path, "-out", "file.pem"
        raise ValueError(
            f"{path} is in DER, but only PEM is supported: convert it with "
            f"`{shell_command('openssl x509', options=options)}` (for a key: `openssl pkey`)"
        )
    return decode(data, path)


def read_file(path: str | os.PathLike[str]) -> bytes:
    """Return the content of a file with credentials."""
    try:
        with open(os.path.expanduser(path), "rb") as file:
            return file.read(MAX_FILE_BYTES)
    except OSError as error:
        raise ValueError(f"cannot read {path}: {error.strerror}") from error


def blocks(text: str, kind: str, source: str) -> str:
    """Return the blocks whose label ends with `kind`, such as "CERTIFICATE"; there must be one.

    Restores the line breaks, which a value in a properties file or a variable has lost.
    """
    found: list[str] = []
    for label, body in _BLOCK.findall(text.replace("\\n", "\n").replace("\r", "")):
        if label.endswith(kind):
            has_headers = ":" in body  # an encrypted key in OpenSSL's old format
            lines = [body.strip()] if has_headers else textwrap.wrap("".join(body.split()), 64)
            found += [f"-----BEGIN {label}-----", *lines, f"-----END {label}-----"]
    if not found:
        raise ValueError(f"{source} contains no {kind.lower()} in PEM: -----BEGIN {kind}-----")
    return "\n".join(found) + "\n"


def load_identity(
    context: ssl.SSLContext, chain: str, key: str, password: str | bytes | None, source: str
) -> None:
    """Let a context present this chain of certificates; `source` names the key in errors."""
    is_encrypted = "ENCRYPTED" in key
    if is_encrypted and not password:
        raise ValueError(f"the key in {source} is encrypted: set its password")
    try:
        with secret_file((key + chain).encode()) as path:  # `ssl` loads keys only from files.
            # Without a password, OpenSSL would ask for one at the terminal.
            context.load_cert_chain(path, password=password or "")
    except ssl.SSLError as error:
        problem = "the key or its certificate is damaged"
        if error.reason in ("KEY_VALUES_MISMATCH", "NO_CERTIFICATE_ASSIGNED"):
            problem = "the key does not belong to the first certificate"
        elif error.reason and "TOO_" in error.reason:
            problem = f"OpenSSL regards the key or its certificate as too weak ({error.reason})"
        elif is_encrypted:
            problem = "the password of the key is wrong"
        raise ValueError(f"cannot load {source}: {problem}") from error
