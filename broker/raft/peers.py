"""Requests to the other nodes of the quorum, with one connection for each node and purpose.

    votes, fetches    requests of Raft, so that neither has to wait for the other
    session           registration and heartbeats: if it closes, the broker's session soon expires
    in sync           changes of in-sync replicas
    repair            batches for the holes of the metadata log
    forwarded         requests of clients, which may take minutes and must not delay a failover
    requests          everything else, such as reports of faults and log ends

For each node, the last error is kept. A node that waits for a quorum can therefore say why the
others do not respond. A response ends the error, also one to the handshake of a new connection.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping, Set
from dataclasses import field
from functools import partial
from random import Random
from typing import Any, Final

from ...hosting.addresses import Address, format_address
from ...hosting.shell_command import shell_command
from ...protocol.control import (
    AlterPartition,
    Forward,
    Heartbeat,
    ReadBatches,
    RegisterBroker,
    Voters,
    WhoVotes,
)
from ...protocol.lazy_dataclass import dataclass
from ...protocol.node_proof import ClusterSecret
from ...protocol.peer_release import refuse_release
from ...protocol.primitives import ProtocolError
from ...transport.connector import PLAINTEXT, Connector
from .link import (
    DEAD_AFTER_S,
    MAX_IDLE_S,
    WHO_VOTES,
    ControllerUnavailable,
    ForeignCluster,
    Link,
    NoAnswerInTime,
    WrongPeer,
)
from .messages import (
    RaftFetchRequest,
    RaftFetchResponse,
    ReplicaKey,
    Request,
    Response,
    VoteRequest,
)
from .metadata_log import SEGMENT_BYTES, check_fetched
from .timeouts import DEFAULT_TIMEOUTS, Timeouts
from .voters import majority_of

PURPOSES: Final[dict[type, str]] = {
    VoteRequest: "votes",
    RaftFetchRequest: "fetches",
    RegisterBroker: "session",
    Heartbeat: "session",
    AlterPartition: "in sync",
    ReadBatches: "repair",
    Forward: "forwarded",
}
"""Class of a request -> purpose of the connection that sends it; "requests" for all others."""
OF_ONE_CONTROLLER: Final = ("in sync", "forwarded", "requests")
"""The purposes whose requests wait long for the controller; see `Peers.note_leader`."""
MAX_RAFT_IDLE_S: Final = 5.0
"""Raft's connections are replaced after so long without use. Their node may have lost its power and
returned meanwhile, and a new leader resigns before a voter would give up a dead connection."""
FIND_VOTERS_TIMEOUT_MS = 2000
FIND_VOTERS_BACKOFF_S = 0.2
FIND_CLUSTER_BACKOFF_S = 0.05
WAIT_FOR_ALL_VOTERS_S = 3.0
"""Time before a majority creates a cluster without the others, which may be loading an old one."""
_HOW_TO_GROW: Final = "; for more voters, see `minikafka add-voters --help`"
_HOW_TO_REJOIN: Final = 'see "A node of another cluster" in troubleshooting.md'


@dataclass(frozen=True, slots=True)
class QuorumConfig:
    """This node's identity and the configured voters.

    directory_id  the id of its disk; may be empty for a node that was started alone
    cluster_id    the cluster to which its data belongs; empty for a new node
    voters        addresses of the control planes of all voters, possibly including this node
    join          for a node without a vote: control planes to ask for the voters
    secret        the cluster secret, with which the nodes authenticate each other
    is_member     whether the data directory has stored `cluster_id`, so that the cluster exists
    connector     opens the connections to the other nodes
    timeouts      the time limits of Raft

    The last two fields are the options `metadata.log.*`.
    """

    node_id: int
    directory_id: str = ""
    cluster_id: str = ""
    voters: Mapping[int, Address] = field(default_factory=dict[int, Address])
    join: tuple[Address, ...] = ()
    secret: ClusterSecret | None = None
    is_member: bool = False
    connector: Connector = PLAINTEXT
    timeouts: Timeouts = DEFAULT_TIMEOUTS
    segment_bytes: int = SEGMENT_BYTES
    snapshot_interval_bytes: int = SEGMENT_BYTES

    @property
    def is_only_voter(self) -> bool:
        """Return whether this node is the only voter and needs no other node."""
        return not self.join and set(self.voters) <= {self.node_id}

    @property
    def is_standalone(self) -> bool:
        """Return whether this node has neither --voters nor --join: it accepts no other nodes."""
        return not self.join and not self.voters

    @property
    def is_replaceable(self) -> bool:
        """Return whether the other nodes can elect a controller if this one loses its metadata."""
        return bool(self.join) or len(self.voters) > majority_of(len(self.voters))

    def check_voters(self, stored: Set[int], *, has_followed: bool) -> None:
        """Raise ForeignDirectory unless the configured voters fit those in this node's log.

        A node that is started with fewer voters, or alone, could otherwise form a majority by
        itself and write a second history of the cluster. For `has_followed`, see `QuorumState`.
        """
        expected = set(self.voters) or {self.node_id}
        if self.join:
            fits = self.node_id not in stored
        elif len(stored) == 1 and (has_followed or self.node_id not in stored):
            fits = stored < expected  # It has yet to copy the batch that adds the other voters.
        else:
            fits = stored == expected
        if fits or not stored:
            return
        if self.join:
            how = "with --join"
        elif self.voters:
            how = f"with {voter_list(expected)}"
        else:
            how = "standalone"
        is_partial = has_followed and stored == {self.node_id}
        hint = _HOW_TO_GROW if len(stored) == 1 < len(expected) else ""
        if stored == {self.node_id} and not has_followed:
            hint += (
                "; if the other nodes have a cluster already, this directory belongs to another "
                f"cluster, which this node has founded by itself: {_HOW_TO_REJOIN}"
            )
        raise ForeignDirectory(
            f"this node was started {how}, but its cluster has "
            f"{'several voters' if is_partial else voter_list(stored)}: start the node with the "
            "options for that cluster (--voters, --join or neither), or with another --data-dir"
            + hint
        )


class Peers:
    """Sends requests to the other nodes of the quorum.

    A node without a vote calls `find_voters` first to fill in `voters`.
    """

    def __init__(self, config: QuorumConfig, cluster_id: Callable[[], str], random: Random) -> None:
        """Create the peers; each connection is made for its first request."""
        self.voters: dict[int, Address] = dict(config.voters)
        self.errors: dict[str, ControllerUnavailable] = {}
        """The last error of each node that did not respond to its last request."""
        self.refused: set[int] = set()
        """The voters that have refused a connection since the last response of a leader. Their
        processes have ended, and whatever answers there now is a new one."""
        self.release_error: str | None = None
        """The error about a node whose release is too old, if one has responded."""
        self.created_ms: Callable[[], int | None] = lambda: None
        """Returns the time of this node's first committed metadata record, if it has one."""
        self._config = config
        self._cluster_id = cluster_id
        self._random = random
        self._find_timeout_ms = max(FIND_VOTERS_TIMEOUT_MS, config.timeouts.vote_request_ms)
        self._links: dict[tuple[int, str], Link] = {}
        self._leader_epoch: int | None = None
        self._in_other_quorum: set[int] = set()
        """The voters that have last responded as members of a cluster with other voters."""
        self._logged_errors: dict[Address, str] = {}
        self._join_links = [self._link(address, self._check_release) for address in config.join]

    @property
    def foreign_cluster(self) -> str | None:
        """Return an error if the configured nodes belong to another cluster, else None.

        It takes a majority of the voters, or all nodes to join. This node would then wait forever
        for its own cluster.
        """
        ids = [each.cluster_id for each in self.errors.values() if isinstance(each, ForeignCluster)]
        enough = majority_of(len(self.voters)) if self.voters else len(self._config.join)
        if len(ids) < enough:
            return None
        return (
            f"it belongs to another cluster, {self._cluster_id()!r}, than the nodes in --voters or "
            f"--join, which belong to {ids[0]!r}: correct the addresses or --data-dir, or "
            f"{_HOW_TO_REJOIN}"
        )

    def blocked_by(self, leader_id: int) -> str:
        """Return the reason why there is no quorum leader, "" if it is unknown."""
        errors = "; ".join(map(str, self.errors.values()))
        if not errors or leader_id in self.voters:
            return ""
        if not self.voters:
            return f"cannot get the list of voters: {errors}"
        if len(self.voters) - len(self.errors) >= majority_of(len(self.voters)):
            return f"no controller is elected yet: {errors}"
        return f"no majority of {voter_list(self.voters)} is reachable: {errors}"

    def note_leader(self, epoch: int, leader_id: int) -> None:
        """Note that this epoch has a leader, and close the connections to earlier controllers.

        A machine that loses its power closes no connection. Requests would wait there until they
        time out, also if its node returns on another machine, and is elected again.
        """
        self._config.connector.resolver.prepare(host for host, _ in self.voters.values())
        if self._leader_epoch not in (None, epoch):
            for (node_id, purpose), link in self._links.items():
                # The controller itself would take the end of a session's connection for a crash.
                if purpose in OF_ONE_CONTROLLER or (purpose == "session" and node_id != leader_id):
                    link.close()
        self._leader_epoch = epoch

    async def send_request(
        self,
        node_id: int,
        request: Any,
        timeout_ms: int,
        on_progress: Callable[[], None] | None = None,
    ) -> Any:
        """Send a request to a voter, as `Link.send_request`; raises ControllerUnavailable."""
        link = self._link_to(node_id, request.__class__)
        sending = link.send_request(request, timeout_ms, on_progress)
        return await self._note_error(f"node {node_id}", sending)

    async def send_raft_request(
        self, node_id: int, request: Request, on_progress: Callable[[], None]
    ) -> Response | None:
        """Send a Raft request to a voter; return the response, None if it is lost or invalid.

        Raises ControllerUnavailable if the voter is unreachable.
        """
        timeouts, is_vote = self._config.timeouts, isinstance(request, VoteRequest)
        timeout_ms = timeouts.vote_request_ms if is_vote else timeouts.fetch_request_ms
        try:
            response = await self.send_request(node_id, request, timeout_ms, on_progress)
            if isinstance(response, RaftFetchResponse):
                check_fetched(response.batches)
                if response.leader_id == node_id:
                    self.refused.clear()  # That leader may register them again.
        except NoAnswerInTime, ProtocolError:
            return None
        except ControllerUnavailable as error:
            if isinstance(error.__cause__, ConnectionRefusedError):
                self.refused.add(node_id)
            raise
        return response if isinstance(response, Response) else None

    async def wait_for_voters(self) -> None:
        """Call `find_voters` until a node responds; raises CannotJoinCluster."""
        while not self.voters:
            try:
                await self.find_voters(self._find_timeout_ms)
            except ControllerUnavailable:
                await asyncio.sleep(FIND_VOTERS_BACKOFF_S)

    async def find_voters(self, timeout_ms: int) -> None:
        """Ask the nodes in --join for the voters of the cluster, and store them in `voters`.

        Raises ControllerUnavailable if none responds, and CannotJoinCluster if this node is a
        voter.
        """
        for link, address in zip(self._join_links, self._config.join, strict=True):
            name = format_address(*address)
            try:
                response = await self._note_error(name, self._get_voters(link, name, timeout_ms))
            except ControllerUnavailable:
                link.close()
                continue
            for each in self._join_links:
                each.close()
            if self._config.node_id in (each.voter_id for each in response.voters):
                raise CannotJoinCluster(
                    f"node {self._config.node_id} is a voter of the cluster at {name}: start it "
                    "with --voters, or use another --node-id"
                )
            self.voters = {each.voter_id: (each.host, each.port) for each in response.voters}
            self.errors.clear()
            return
        raise ControllerUnavailable("; ".join(map(str, self.errors.values())))

    async def find_cluster(self) -> str | list[ReplicaKey]:
        """Return the id of the cluster that another voter belongs to, or the disks for a new one.

        A voter with an empty disk calls this first. It returns the disks of the other voters when
        none has a cluster, or when a majority has none and the rest has not responded for
        WAIT_FOR_ALL_VOTERS_S. It waits while one has a cluster with other voters: this node was
        probably meant to join that.
        """
        loop = asyncio.get_running_loop()
        others = sorted(set(self.voters) - {self._config.node_id})
        majority_since_s = loop.time()
        while True:
            disks: list[ReplicaKey] = []
            for response in filter(None, await asyncio.gather(*map(self._ask_who, others))):
                cluster_id = self._link_to(response.node_id, WhoVotes).their_cluster_id
                if cluster_id and response.cluster_exists:
                    return cluster_id
                disks.append(ReplicaKey(response.node_id, response.directory_id))
            if 1 + len(disks) < majority_of(len(self.voters)) or self._in_other_quorum:
                majority_since_s = loop.time()
            if len(disks) == len(others) or loop.time() > majority_since_s + WAIT_FOR_ALL_VOTERS_S:
                return disks
            await asyncio.sleep(FIND_CLUSTER_BACKOFF_S)

    async def _ask_who(self, node_id: int) -> Voters | None:
        try:
            response = await self.send_request(node_id, WHO_VOTES, self._find_timeout_ms)
        except ControllerUnavailable:
            return None
        return response if isinstance(response, Voters) else None

    def close(self) -> None:
        """Close all connections to other nodes."""
        for link in (*self._links.values(), *self._join_links):
            link.close()

    async def _note_error[Result](self, name: str, request: Awaitable[Result]) -> Result:
        """Await a request to the node `name`; keep its error in `errors`, and raise it again."""
        try:
            result = await request
        except ControllerUnavailable as error:
            self.errors[name] = error
            raise
        self.errors.pop(name, None)
        return result

    async def _get_voters(self, link: Link, address: str, timeout_ms: int) -> Voters:
        response = await link.get_voters(timeout_ms)
        if not response.voters:
            options = "--node-id", response.node_id, "--voters", f"{response.node_id}@{address}"
            raise WrongPeer(
                f"{link} belongs to a standalone node, which does not accept other nodes: "
                f"restart node {response.node_id} with --voters (it can be the only voter), as in "
                f"`{shell_command('minikafka serve', options=options)}`, and keep its other options"
            )
        return response

    def _link_to(self, node_id: int, request_class: type) -> Link:
        """Return the connection to a voter for this class of requests."""
        key = node_id, PURPOSES.get(request_class, "requests")
        if key not in self._links:
            is_of_raft = request_class in (VoteRequest, RaftFetchRequest)
            max_idle_s = MAX_RAFT_IDLE_S if is_of_raft else MAX_IDLE_S
            check_peer = partial(self._check_peer, node_id)
            self._links[key] = self._link(self.voters[node_id], check_peer, max_idle_s)
        return self._links[key]

    def _link(
        self,
        address: Address,
        check_peer: Callable[[Voters], str | None],
        max_idle_s: float = MAX_IDLE_S,
    ) -> Link:
        connector, secret = self._config.connector, self._config.secret
        return Link(
            connector,
            address,
            self._cluster_id,
            check_peer,
            secret,
            self._random,
            self._logged_errors,
            max_idle_s,
            # Longer limits of Raft mean that its nodes are expected to be silent for longer.
            max(DEAD_AFTER_S, 2 * self._config.timeouts.check_quorum_ms / 1000),
        )

    def _check_release(self, response: Voters) -> str | None:
        error = refuse_release(response.release)
        self.release_error = error or self.release_error
        return error

    def _check_peer(self, node_id: int, response: Voters) -> str | None:
        """Return why the node at a voter's address is the wrong one; None if it is right."""
        if response.node_id != node_id:
            return (
                f"it belongs to node {response.node_id}, not to node {node_id}; check the "
                "addresses in --voters"
            )
        theirs = sorted(each.voter_id for each in response.voters)
        self._in_other_quorum.discard(node_id)
        if theirs != sorted(self.voters):
            if response.cluster_exists:
                self._in_other_quorum.add(node_id)
            ours = sorted(self.voters)
            return (
                f"node {node_id} was started with voters {theirs}, this node with {ours}: "
                f"--voters must be the same on every node{_HOW_TO_GROW if len(theirs) < 2 else ''}"
            )
        if len({response.created_ms, self.created_ms()} - {None}) > 1:
            return (
                f"node {node_id} belongs to another cluster with the same cluster.id, which empty "
                f"nodes have created; {_HOW_TO_REJOIN}"
            )
        self.errors.pop(f"node {node_id}", None)  # It runs, even if its disk delays the request.
        return self._check_release(response)


class CannotJoinCluster(Exception):
    """This node cannot be part of the configured cluster. The message is one sentence."""


class ForeignDirectory(Exception):
    """The data directory belongs to another node or cluster. The message is one sentence."""


def voter_list(voter_ids: Collection[int]) -> str:
    """Return node ids as text for messages: "voters 1, 2, 3"."""
    ids = ", ".join(map(str, sorted(voter_ids)))
    return f"voter {ids}" if len(voter_ids) == 1 else f"voters {ids}"
