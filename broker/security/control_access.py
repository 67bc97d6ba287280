"""What the peer of one connection to the control port may do, on a node without TLS, SASL and ACLs.

    unproven ──Hello──> challenged ──correct Proof──> proven
                            └────────wrong Proof────> failed: the connection is closed

Every peer may send the requests of clients. Those of nodes need the proof, if the cluster has a
secret. A peer that fails may connect again. `control_security.py` has the rules of other nodes.
"""

import asyncio
import logging
from collections.abc import Callable
from typing import Any, Final

from ...protocol.control import Authenticate, Authenticated, Challenge, Hello, Proof, Refused
from ...protocol.node_proof import CLIENT_ROLE, NONCE_BYTES, SERVER_ROLE, ClusterSecret, Handshake

FAILURE_DELAY_S: Final = 0.1
"""Delay of the response to a wrong proof of the cluster secret, which slows down guessing (as in
Kafka)."""
_NOT_PROVEN: Final = (
    "a node must prove that it knows the cluster secret: "
    "start every node with the same --cluster-secret-file"
)
_WRONG: Final = "the two nodes have different secrets in --cluster-secret-file"
_NO_SECRET: Final = (
    "the node at this address has no cluster secret: "
    "start every node with the same --cluster-secret-file"
)
log = logging.getLogger("minikafka.control")

type Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class PeerAccess:
    """The access of one connection. Each `refuse_` method returns None to allow a request."""

    def __init__(self, secret: ClusterSecret | None, random_bytes: Callable[[int], bytes]) -> None:
        self.is_node = False
        """Whether the peer has got an answer to WhoVotes, as only nodes do."""
        self.is_stranger = False
        """Whether the peer could authenticate, and has not."""
        self.deadline_s: float | None = None
        """The loop's time at which the connection is closed: the peer must authenticate by then."""
        self.failure = ""
        """Why the peer has failed to authenticate; the connection is then closed."""
        self._needs_proof = secret is not None and not secret.is_optional
        self._secret = secret
        self._random_bytes = random_bytes
        self._binding = b""
        self._handshake: Handshake | None = None

    async def greet(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> Streams:
        """Return the streams for the frames; raises ConnectionError or ProtocolError."""
        return reader, writer

    def challenge(
        self, hello: Hello, peer_cluster_id: str, own_cluster_id: str
    ) -> Challenge | Refused:
        """Return the challenge for a peer that wants to prove that it knows the cluster secret."""
        if self._secret is None:
            return not_authorized(_NO_SECRET)
        if len(hello.nonce) != NONCE_BYTES:
            return not_authorized(f"a nonce must have {NONCE_BYTES} bytes")
        nonce = self._random_bytes(NONCE_BYTES)
        cluster_ids = peer_cluster_id, own_cluster_id
        self._handshake = Handshake(hello.nonce, nonce, *cluster_ids, self._binding)
        return Challenge(nonce)

    async def check(self, proof: Proof) -> Proof | Refused:
        """Allow requests of nodes if the proof is correct; each challenge allows one attempt."""
        handshake, self._handshake = self._handshake, None
        if self._secret is None or handshake is None:
            return not_authorized(_NOT_PROVEN)
        if not self._secret.is_proof(proof.proof, CLIENT_ROLE, handshake):
            self.reject(
                "the peer has a different cluster secret; check --cluster-secret-file on both nodes"
            )
            await asyncio.sleep(FAILURE_DELAY_S)
            return not_authorized(_WRONG)
        self._needs_proof, self.is_stranger, self.deadline_s = False, False, None
        return Proof(self._secret.prove(SERVER_ROLE, handshake))

    async def authenticate(self, request: Authenticate) -> Authenticated | Refused:
        """Return the answer to the next message of SASL."""
        del request
        return Refused("UNSUPPORTED_SASL_MECHANISM", "this control port does not use SASL")

    def reject(self, reason: str) -> None:
        """Close the connection after the response; the reason is for the log."""
        self.failure = reason

    def refuse_connection(self) -> Refused | None:
        """Return the response to every request, if the peer may send none."""
        return None

    def refuse_node(self) -> Refused | None:
        """Return why the peer may not act as a node."""
        return not_authorized(_NOT_PROVEN) if self._needs_proof else None

    def refuse_client(self, request: Any) -> Refused | None:
        """Return why the peer may not send this request of a client."""
        del request
        return None

    def warn(self, message: str, *values: object) -> None:
        """Log a warning about the connection."""
        log.warning(message, *values, stacklevel=2)


def not_authorized(message: str) -> Refused:
    """Return the response for a peer that is not a node."""
    return Refused("CLUSTER_AUTHORIZATION_FAILED", message)
