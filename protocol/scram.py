"""SCRAM: client and server prove to each other that they know a password (RFC 5802, KIP-84). PURE.

    ScramClient                                                    ScramServer
    first          n,,n=USER,r=NONCE                          ──>  read_first
    read_challenge <──  r=NONCE+SERVER_NONCE,s=SALT,i=ITERATIONS   challenge
    final          c=biws,r=NONCE+SERVER_NONCE,p=PROOF        ──>  verify
    verify         <──  v=SIGNATURE

An object serves one exchange. The caller passes in a new random nonce of printable ASCII without
commas. It also calls `salt_password` itself, which takes milliseconds and so belongs in a thread.
A side is authenticated only when its peer's `verify` has returned.

Left out: channel binding and SASLprep, as in Kafka; delegation tokens.
"""

import base64
import hashlib
import hmac
import re
from dataclasses import dataclass, field
from typing import Final

from .sasl import SaslError, check_identity, text_of

HASHES: Final = {"SCRAM-SHA-256": "sha256", "SCRAM-SHA-512": "sha512"}
"""The hash function of each mechanism."""
MIN_ITERATIONS: Final = 4096
MAX_ITERATIONS: Final = 16_384
"""Kafka's limits. Without the upper one, a server could keep a client busy (CVE-2026-10143)."""

_NAME: Final = r"(?:[^\0=,]|=2C|=3D)++"
_NONCE: Final = r"[\x21-\x2b\x2d-\x7e]++"
_BASE64: Final = r"(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?"
_EXTENSIONS: Final = r"(?:,[A-Za-z]+=[^\0,]++)*"
_FIRST: Final = rf"([ny],(?:a=({_NAME}))?,)(n=({_NAME}),r=({_NONCE})({_EXTENSIONS}))"
_CHALLENGE: Final = rf"r=({_NONCE}),s=({_BASE64}),i=([0-9]{{1,10}}){_EXTENSIONS}"
_FINAL: Final = rf"(c=({_BASE64}),r=({_NONCE}){_EXTENSIONS}),p=({_BASE64})"
_SIGNATURE: Final = rf"v=({_BASE64}){_EXTENSIONS}"
_HEADER: Final = "n,,"


class WrongProof(SaslError):
    """The client does not know the password."""


@dataclass(frozen=True, slots=True)
class Credential:
    """What a server stores of a password; it is not enough to log in."""

    salt: bytes = field(repr=False)
    iterations: int
    stored_key: bytes = field(repr=False)
    server_key: bytes = field(repr=False)


def salt_password(mechanism: str, password: str, salt: bytes, iterations: int) -> bytes:
    """Return the salted password (PBKDF2); other threads run meanwhile."""
    return hashlib.pbkdf2_hmac(HASHES[mechanism], password.encode(), salt, iterations)


def credential_of(mechanism: str, salted: bytes, salt: bytes, iterations: int) -> Credential:
    """Return the credential for a password that was salted with this salt and these iterations."""
    name = HASHES[mechanism]
    stored_key = hashlib.new(name, hmac.digest(salted, b"Client Key", name)).digest()
    return Credential(salt, iterations, stored_key, hmac.digest(salted, b"Server Key", name))


class ScramClient:
    """The client's side of one exchange; call its methods in order. They raise SaslError."""

    def __init__(self, mechanism: str, user: str, nonce: str) -> None:
        self._hash = HASHES[mechanism]
        self._nonce = nonce
        self._first = f"n={user.replace('=', '=3D').replace(',', '=2C')},r={nonce}"
        self._challenge = ""
        self._signature: bytes | None = None

    def first(self) -> bytes:
        """Return the first message."""
        return (_HEADER + self._first).encode()

    def read_challenge(self, message: bytes) -> tuple[bytes, int]:
        """Return the salt and the iterations for `salt_password`."""
        found = _parse(_CHALLENGE, message, "the server's first")
        nonce, salt, iterations = found[1], base64.b64decode(found[2]), int(found[3])
        if not nonce.startswith(self._nonce) or nonce == self._nonce:
            raise SaslError("the server's nonce does not extend that of the client")
        if not MIN_ITERATIONS <= iterations <= MAX_ITERATIONS:
            limits = f"{MIN_ITERATIONS} to {MAX_ITERATIONS}"
            raise SaslError(f"the server asks for {iterations} iterations, not {limits}")
        self._challenge, self._nonce = found[0], nonce
        return salt, iterations

    def final(self, salted: bytes) -> bytes:
        """Return the message with the proof, from the salted password."""
        start = f"c={_base64(_HEADER.encode())},r={self._nonce}"
        signed = f"{self._first},{self._challenge},{start}".encode()
        client_key = hmac.digest(salted, b"Client Key", self._hash)
        stored_key = hashlib.new(self._hash, client_key).digest()
        server_key = hmac.digest(salted, b"Server Key", self._hash)
        self._signature = hmac.digest(server_key, signed, self._hash)
        proof = _xor(client_key, hmac.digest(stored_key, signed, self._hash))
        return f"{start},p={_base64(proof)}".encode()

    def verify(self, message: bytes) -> None:
        """Check that the server knows the password too."""
        signature = base64.b64decode(_parse(_SIGNATURE, message, "the server's final")[1])
        if self._signature is None or not hmac.compare_digest(signature, self._signature):
            raise SaslError("the server's signature is wrong: it does not know the password")


class ScramServer:
    """The server's side of one exchange; call its methods in order. They raise SaslError."""

    def __init__(self, mechanism: str, nonce: str) -> None:
        self._hash = HASHES[mechanism]
        self._own_nonce = nonce
        self._header = self._first = self._nonce = self._challenge = ""
        self._credential: Credential | None = None

    def read_first(self, message: bytes) -> str:
        """Return the name of the user that the client claims to be."""
        found = _parse(_FIRST, message, "the client's first")
        self._header, identity, self._first, user, nonce, extensions = found.groups("")
        check_identity(identity, user)
        if "tokenauth=true" in extensions.lower().split(","):
            raise SaslError("delegation tokens are not supported")
        self._nonce = nonce + self._own_nonce
        return user.replace("=2C", ",").replace("=3D", "=")

    def challenge(self, credential: Credential) -> bytes:
        """Return the first message; a made-up credential hides that a user does not exist."""
        self._credential = credential
        self._challenge = f"r={self._nonce},s={_base64(credential.salt)},i={credential.iterations}"
        return self._challenge.encode()

    def verify(self, message: bytes) -> bytes:
        """Check the client's proof, once, and return the final message."""
        credential, self._credential = self._credential, None
        start, header, nonce, text = _parse(_FINAL, message, "the client's final").groups()
        # The whole nonce counts (CVE-2024-56128).
        if credential is None or (header, nonce) != (_base64(self._header.encode()), self._nonce):
            raise SaslError("the client's final SCRAM message belongs to another exchange")
        signed = f"{self._first},{self._challenge},{start}".encode()
        proof = base64.b64decode(text)
        signature = hmac.digest(credential.stored_key, signed, self._hash)
        if len(proof) != len(signature) or not hmac.compare_digest(
            hashlib.new(self._hash, _xor(proof, signature)).digest(), credential.stored_key
        ):
            raise WrongProof("the user name or the password is wrong")
        return f"v={_base64(hmac.digest(credential.server_key, signed, self._hash))}".encode()


def _parse(pattern: str, message: bytes, which: str) -> re.Match[str]:
    found = re.fullmatch(pattern, text_of(message))
    if found is None:
        raise SaslError(f"{which} SCRAM message is malformed")
    return found


def _base64(data: bytes) -> str:
    return base64.b64encode(data).decode()


def _xor(left: bytes, right: bytes) -> bytes:
    return bytes(a ^ b for a, b in zip(left, right, strict=True))
