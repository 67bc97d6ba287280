"""A connection to the control plane of another node, for requests of this node.

    closed ──> connect ──────> Hello, Proof ──> WhoVotes ──> is it the right ──> request, response,
       ^       50 ms to 1 s    if there is a                 node and voters?    request …
       │       after the       cluster secret                       │ no               │
       │       last failure                                         v                  v
       └──────────────────────────────────────────────────────────── error, or a long silence

One request is sent at a time, and the others wait. An error closes the connection. After a failure
it is unknown whether the other node has executed the request.

A secured connection takes five round trips to open. If they all had to fit into the timeout of one
request, slow nodes would close each connection just before it is usable. So a timeout limits the
other node's *silence*: it restarts with each round trip, and with each part of a long response.
Pauses of this node's own process hardly count, because the response may be waiting to be read.

A request to a slow controller may wait for minutes, and a firewall may drop the packets of only its
connection. So the other node sends keep-alives until it responds, and a connection without them is
given up long before such a timeout.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterator
from random import Random
from typing import Any

from ...hosting.addresses import Address, format_address
from ...protocol.control import NODE_ANSWERS, Challenge, Hello, Proof, Refused, Voters, WhoVotes
from ...protocol.control_frame import Known, message_type
from ...protocol.node_proof import (
    CLIENT_ROLE,
    NONCE_BYTES,
    SERVER_ROLE,
    ClusterSecret,
    Handshake,
    channel_binding,
)
from ...transport.connection import SOFTWARE_VERSION
from ...transport.connector import Connector
from ...transport.control_connection import ControlConnection
from ...transport.errors import AuthenticationFailed
from ...transport.timeouts import wait_in_steps
from .messages import RaftFetchResponse, VoteResponse

CONNECT_MS = 10_000
MIN_SILENCE_S = 2.0
"""A request with a shorter timeout waits this long too: a new connection would not be faster."""
SILENCE_STEP_S = 0.25
"""Silence is counted in steps, and a pause of this process counts as one."""
KEEP_ALIVE_INTERVAL_S = 1.0
DEAD_AFTER_S = 5.0
"""A connection is dead if a request gets neither its response nor a keep-alive for this time."""
FIRST_BACKOFF_S = 0.05
LONGEST_BACKOFF_S = 1.0
MAX_IDLE_S = 30.0
"""A connection that was idle for longer is replaced: the other node may be about to close it."""
WHO_VOTES = WhoVotes(keep_alive=True, release=SOFTWARE_VERSION)
RESPONSES: Known = {
    **NODE_ANSWERS,
    "VoteResponse": VoteResponse,
    "FetchResponse": RaftFetchResponse,
}
log = logging.getLogger("minikafka.controller")


class Link:
    """A connection to another node, made when it is needed and again after each failure.

    `check_peer` returns why the node at the address must not be used, or None.
    """

    def __init__(
        self,
        connector: Connector,
        address: Address,
        cluster_id: Callable[[], str],
        check_peer: Callable[[Voters], str | None],
        secret: ClusterSecret | None,
        random: Random,
        logged_errors: dict[Address, str] | None = None,
        max_idle_s: float = MAX_IDLE_S,
        dead_after_s: float = DEAD_AFTER_S,
    ) -> None:
        """Links that share `logged_errors` log the same error only once."""
        self._max_idle_s = max_idle_s
        self._dead_after_s = dead_after_s
        self._connector = connector
        self._address = address
        self._cluster_id = cluster_id
        self._check_peer = check_peer
        self._secret = secret
        self._random = random
        self._their_cluster_id = ""
        """The cluster id of the last frame that was received."""
        self._lock = asyncio.Lock()
        self._work: asyncio.Task[Any] | None = None
        """The handshake and the exchange of the latest request, for `close` to cancel."""
        self._silent_s = self._unheard_s = 0.0
        """The time since the last part of a response, and since that or the last keep-alive."""
        self._connection: ControlConnection | None = None
        self._voters = Voters(0, ())
        self._used_s = 0.0
        self._failures = 0
        self._next_attempt_s = 0.0
        self._logged_errors = {} if logged_errors is None else logged_errors

    async def send_request(
        self, request: Any, timeout_ms: int, on_progress: Callable[[], None] | None = None
    ) -> Any:
        """Send a request and return the response, maybe Refused; raises ControllerUnavailable.

        The timeout also limits the wait for earlier requests. `on_progress` is called for each part
        of a long response.
        """

        def note_progress() -> None:
            self._restart_silence()
            if on_progress is not None:
                on_progress()

        async def exchange() -> Any:
            await self._connect()
            return await self._exchange(request, note_progress)

        return await self._in_turn(exchange, message_type(request), timeout_ms)

    async def get_voters(self, timeout_ms: int) -> Voters:
        """Return the voters that the other node has configured; raises ControllerUnavailable."""
        await self._in_turn(self._connect, message_type(WHO_VOTES), timeout_ms)
        return self._voters

    @property
    def their_cluster_id(self) -> str:
        """Return the cluster id in the other node's last frame; empty if it has none."""
        return self._their_cluster_id

    def close(self) -> None:
        """Close the connection at once; a request in flight raises ControllerUnavailable."""
        if self._work is not None:
            self._work.cancel()
        self._disconnect()

    def __str__(self) -> str:
        """Return the name of the other node for messages."""
        return f"the control plane at {format_address(*self._address)}"

    def _disconnect(self) -> None:
        if self._connection is not None:
            self._connection.close()
            self._connection = None

    async def _in_turn[Message](
        self, work: Callable[[], Awaitable[Message]], name: str, timeout_ms: int
    ) -> Message:
        """Do the work of a request after that of earlier ones, while the other node answers."""
        limit_s = max(timeout_ms / 1000, MIN_SILENCE_S)
        try:
            async with asyncio.timeout(limit_s) as waiting, self._lock:
                waiting.reschedule(None)
                self._work = asyncio.ensure_future(work())
                return await wait_in_steps(self._work, self._steps_s(limit_s))
        except TimeoutError:
            limit_s = min(limit_s, self._dead_after_s)
            raise NoAnswerInTime(f"{self} did not answer {name} within {limit_s:g} s") from None
        except asyncio.CancelledError:
            if (caller := asyncio.current_task()) is not None and caller.cancelling():
                raise
            raise ControllerUnavailable(f"the connection to {self} was closed") from None

    def _steps_s(self, limit_s: float) -> Iterator[float]:
        self._restart_silence()
        while self._silent_s < limit_s and self._unheard_s < self._dead_after_s:
            yield SILENCE_STEP_S
            self._silent_s += SILENCE_STEP_S
            self._unheard_s += SILENCE_STEP_S

    def _restart_silence(self) -> None:
        self._silent_s = self._unheard_s = 0.0

    def _note_keep_alive(self) -> None:
        self._unheard_s = 0.0

    async def _connect(self) -> None:
        """Connect to the other node and check it, unless there is a usable connection."""
        loop = asyncio.get_running_loop()
        if self._connection is not None:
            is_old = loop.time() > self._used_s + self._max_idle_s
            if not (self._connection.is_closed or is_old):
                return
            self._disconnect()
        if (wait_s := self._next_attempt_s - loop.time()) > 0:
            await asyncio.sleep(wait_s)
        self._failures += 1
        backoff_s = min(FIRST_BACKOFF_S * 2 ** min(self._failures - 1, 10), LONGEST_BACKOFF_S)
        self._next_attempt_s = loop.time() + backoff_s
        await self._open()

    async def _open(self) -> None:
        self._restart_silence()
        try:
            self._connection = await self._connector.connect_control(*self._address, CONNECT_MS)
        except (OSError, AuthenticationFailed) as error:
            reason = getattr(error, "strerror", None) or str(error) or "it does not answer"
            raise ControllerUnavailable(f"cannot connect to {self}: {reason}") from error
        self._connection.on_keep_alive = self._note_keep_alive
        try:
            if self._secret is not None:
                await self._authenticate(self._secret, channel_binding(self._connection.tls))
            self._check_voters(await self._exchange(WHO_VOTES))
        except WrongPeer as error:
            self._disconnect()
            if str(error) != self._logged_errors.get(self._address):
                log.error("%s", error)
            self._logged_errors[self._address] = str(error)
            raise
        self._failures = 0
        self._logged_errors.pop(self._address, None)

    async def _authenticate(self, secret: ClusterSecret, binding: bytes) -> None:
        """Prove to the other node that this one knows the cluster secret, and check its proof."""
        nonce, cluster_id = self._random.randbytes(NONCE_BYTES), self._cluster_id()
        response = await self._exchange(Hello(nonce))
        if secret.is_optional and isinstance(response, Refused):
            return  # It has no secret yet. Any other reason refuses the next request too.
        challenge = self._expect(Challenge, response)
        handshake = Handshake(nonce, challenge.nonce, cluster_id, self._their_cluster_id, binding)
        own_proof = Proof(secret.prove(CLIENT_ROLE, handshake))
        proof = self._expect(Proof, await self._exchange(own_proof)).proof
        if not secret.is_proof(proof, SERVER_ROLE, handshake):
            raise WrongPeer(
                f"{self} has a different cluster secret; check --cluster-secret-file on both nodes"
            )

    def _check_voters(self, response: Any) -> None:
        self._voters = self._expect(Voters, response)
        if (reason := self._check_peer(self._voters)) is not None:
            raise WrongPeer(f"{self}: {reason}")

    def _expect[Message](self, message_class: type[Message], response: Any) -> Message:
        """Return the response if it is of this class, otherwise raise WrongPeer."""
        if isinstance(response, message_class):
            return response
        if isinstance(response, Refused):
            if response.error == "INCONSISTENT_CLUSTER_ID":
                raise ForeignCluster(self._their_cluster_id, str(self))
            raise WrongPeer(f"{self} answered: {response.message}")
        raise WrongPeer(f"{self} sent an unexpected response; check that it runs minikafka")

    async def _exchange(self, request: Any, on_progress: Callable[[], None] | None = None) -> Any:
        if self._connection is None:
            raise ControllerUnavailable(f"the connection to {self} was closed")
        self._restart_silence()
        try:
            exchange = self._connection.exchange(
                request, self._cluster_id(), RESPONSES, on_progress
            )
            self._their_cluster_id, response = await exchange
        except ConnectionError as error:
            # In TLS 1.3, a server checks the client's certificate after the handshake.
            if self._connector.tls_refusal(error.__cause__, *self._address):
                raise WrongPeer(
                    f"{self} does not accept the certificate of this node: check "
                    "ssl.keystore.location here, and ssl.truststore.location there"
                ) from error
            raise ControllerUnavailable(f"{self}: {error}") from error
        self._check_cluster_id(response)
        self._used_s = asyncio.get_running_loop().time()
        return response

    def _check_cluster_id(self, response: Any) -> None:
        own, theirs = self._cluster_id(), self._their_cluster_id
        if own and theirs and own != theirs and not isinstance(response, Refused):
            self._disconnect()
            raise ForeignCluster(theirs, str(self))


class ControllerUnavailable(Exception):
    """A request to a controller failed: no leader, a lost connection, or no response in time."""


class WrongPeer(ControllerUnavailable):
    """The node at the address is not the expected one, or refuses this node."""


class ForeignCluster(WrongPeer):
    """The node at the address belongs to another cluster."""

    def __init__(self, cluster_id: str, peer: str) -> None:
        super().__init__(f"{peer} belongs to another cluster, {cluster_id!r}")
        self.cluster_id = cluster_id


class NoAnswerInTime(ControllerUnavailable):
    """The response did not arrive in time. The node may be gone, or only slow."""
