"""Mutual authentication of two nodes with the cluster secret, which is never sent.

    client                                        server
    Hello(a)                                ──>
                                            <──   Challenge(b)
    Proof(HMAC("asks", handshake))          ──>   if it is wrong: refuse after 100 ms, and close
    if it is wrong: close                   <──   Proof(HMAC("answers", handshake))

a and b are 32 random bytes, new for each connection, so a recorded proof cannot be used again. The
two proofs differ, so a proof cannot be sent back to its sender. The client sends its proof first:
an unauthenticated client receives no proof against which it could test guesses of the secret.

The *handshake* consists of both nonces and the cluster ids that both sides sent. A proof for one
cluster is therefore invalid for another cluster with the same secret.

Inside TLS it also has a value that is unique to the connection, so a peer with a valid certificate
cannot pass another node's proof on. Without TLS, messages after the handshake are neither signed
nor encrypted: an attacker who can change packets between two nodes does not need the secret.
"""

import hmac
from typing import TYPE_CHECKING

from .lazy_dataclass import dataclass

if TYPE_CHECKING:
    from ssl import SSLObject

CLIENT_ROLE, SERVER_ROLE = "asks", "answers"
"""The roles in the proofs; these values are part of the protocol."""
NONCE_BYTES = 32
MIN_SECRET_BYTES = 16
MAX_SECRET_BYTES = 4096


@dataclass(frozen=True, slots=True)
class Handshake:
    """The nonces and cluster ids that both sides have sent; a cluster id may be empty."""

    client_nonce: bytes
    server_nonce: bytes
    client_cluster_id: str
    server_cluster_id: str
    binding: bytes = b""
    """See `channel_binding`."""


def channel_binding(tls: SSLObject | None) -> bytes:
    """Return bytes that only the two ends of a TLS connection share; none without TLS.

    They are the client's Finished message ("tls-unique", RFC 5929), because `ssl` cannot export
    keys. Its known weakness needs a resumed session, and nodes resume none.
    """
    return b"" if tls is None else tls.get_channel_binding("tls-unique") or b""


class ClusterSecret:
    """The secret that the nodes of a cluster share. It never appears in logs and errors."""

    __slots__ = ("_secret", "is_optional")

    def __init__(self, content: bytes, *, is_optional: bool = False) -> None:
        """Use the content of a file as the secret; raises ValueError if its length is invalid."""
        secret = content.strip()
        if not MIN_SECRET_BYTES <= len(secret) <= MAX_SECRET_BYTES:
            raise ValueError(
                f"the cluster secret must have {MIN_SECRET_BYTES} to {MAX_SECRET_BYTES} bytes, "
                f"not {len(secret)}"
            )
        self._secret = secret
        self.is_optional = is_optional
        """Whether this node also works with nodes that have no secret yet."""

    def prove(self, role: str, handshake: Handshake) -> bytes:
        """Return the proof that the side with this role knows the secret."""
        proof = hmac.new(self._secret, digestmod="sha256")
        for part in (
            role.encode(),
            handshake.client_nonce,
            handshake.server_nonce,
            handshake.client_cluster_id.encode(),
            handshake.server_cluster_id.encode(),
            *([handshake.binding] if handshake.binding else []),  # Only with TLS.
        ):
            # With lengths, no two greetings are the same bytes.
            proof.update(len(part).to_bytes(4, "big") + part)
        return proof.digest()

    def is_proof(self, proof: bytes, role: str, handshake: Handshake) -> bool:
        """Return whether the other side's proof is correct, in constant time."""
        return hmac.compare_digest(proof, self.prove(role, handshake))

    def derive(self, purpose: str) -> bytes:
        """Return a key for this purpose, which does not give the secret away."""
        return hmac.digest(self._secret, f"key for {purpose}".encode(), "sha256")

    def __repr__(self) -> str:
        """Return a text that does not contain the secret, for logs."""
        return "ClusterSecret(...)"
