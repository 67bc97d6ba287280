"""The ports and the directory of a cluster on this machine, for `cluster` and `serve --nodes`."""

from collections.abc import Iterable
from pathlib import Path
from typing import Final

import click

from ...broker.config.addresses import CONTROL_PORT_DISTANCE, LAST_PORT
from ...broker.log import ownership
from ...broker.log.checkpoints import META_PROPERTIES, CorruptCheckpoint, decode_meta_properties
from ...broker.log.files import Files, StorageError
from ...broker.raft.messages import UnknownRecord
from ...broker.raft.metadata_log import METADATA_DIRECTORY, READ_BYTES, initial_voters
from ...broker.raft.quorum_state import QUORUM_MANIFEST, QUORUM_STATE
from ...hosting.layout import node_directory, voter_count, why_unavailable
from ...protocol.primitives import ProtocolError
from ..failure import Failure
from ..terminal.table import counted
from .secure_option import refuse_to_open

FIRST_PORT: Final = 9092
MAX_NODES: Final = 100
FIRST_TEMPORARY_PORT: Final = 32_768
"""Linux uses ports from here on for outgoing connections; macOS starts higher."""
NODES_DIR: Final = Path("minikafka-data")
"""The default directory of `minikafka serve`. An old cluster may have its nodes here too."""
CLUSTER_DIR: Final = NODES_DIR / "cluster"
TWO_NODES: Final = (
    "a cluster of 2 nodes survives no failure, because a majority of 2 voters is both of them; "
    "3 nodes survive the loss of one"
)


def choose_directory(data_dir: Path, count: int, *, is_secure: bool) -> Path:
    """Return the cluster's directory; raises UsageError if its data needs other options."""
    if data_dir == CLUSTER_DIR:
        data_dir = default_directory(count)
    check_node_count(data_dir, count)
    if not is_secure:
        refuse_to_open(data_dir if count > 1 else node_directory(data_dir, 1))
    return data_dir


def create_directory(data_dir: Path) -> None:
    """Create the cluster's directory unless it exists; raises Failure."""
    try:
        ownership.make_directories(data_dir)
    except OSError as error:
        raise Failure(
            f"cannot create the directory {data_dir}: {error.strerror}; choose another "
            "directory with --data-dir"
        ) from error


def default_directory(count: int) -> Path:
    """Return CLUSTER_DIR, or NODES_DIR if only that has the nodes of a cluster."""
    if count == 1:
        return NODES_DIR  # A cluster of one node is the node that `minikafka serve` starts.
    is_old_cluster = (NODES_DIR / "node-1" / QUORUM_STATE).exists()
    return NODES_DIR if is_old_cluster and not CLUSTER_DIR.exists() else CLUSTER_DIR


def check_node_count(data_dir: Path, count: int) -> None:
    """Raise UsageError if the cluster in this directory was created with other voters.

    There may be more nodes than voters: those that the web UI has added have no vote.
    """
    existing = len(stored_voters(node_directory(data_dir, 1)))
    if existing and existing != (voter_count(count) or 1):
        raise click.UsageError(
            f"{data_dir} has the data of a cluster with {counted(existing, 'voter')}, and this "
            f"command cannot change that: use --nodes {existing}, or another --data-dir"
        )


def stored_voters(node_dir: Path) -> set[int]:
    """Return the ids of the voters in a node's data, or none if unknown; raises Failure."""
    path = node_dir / METADATA_DIRECTORY / f"{0:020d}.log"
    try:
        with path.open("rb") as file:
            voters = set(initial_voters(file.read(READ_BYTES)))
    except FileNotFoundError, NotADirectoryError:
        return set()
    except (OSError, ProtocolError, UnknownRecord) as error:
        raise Failure(f"cannot read {path}: {error}") from error
    if len(voters) == 1 and (node_dir / QUORUM_MANIFEST).exists():
        return set()  # `add-voters` has changed them; the node checks them.
    return voters


def last_node(data_dir: Path) -> int:
    """Return the highest id of the nodes whose data is in this directory; 0 if there is none.

    The web UI may have added nodes. A cluster may share its directory with `minikafka serve`, so
    nodes of other clusters do not count, nor do those that are running.
    """
    clusters: dict[int, str] = {}
    for path in data_dir.glob(f"node-*/{META_PROPERTIES}"):
        try:
            found = decode_meta_properties(path.read_bytes())
        except (OSError, CorruptCheckpoint) as error:
            raise Failure(f"cannot read {path}: {error}") from error
        if not is_running(path.parent):
            clusters[found.node_id] = found.cluster_id
    return max((each for each in clusters if clusters[each] == clusters.get(1)), default=0)


def is_running(node_dir: Path) -> bool:
    """Return whether a node uses this data directory."""
    from ...broker.node.data_dir import LOCK_FILE  # Imported on use, for a fast start.

    try:
        Files().lock(str(node_dir / LOCK_FILE)).close()
    except StorageError:
        return True
    return False


def ports_from(port: int, count: int) -> list[tuple[int, int]]:
    """Return the client port and the controller port of each node; raises Failure.

    Controller ports are 10000 higher, or lower where that would be a temporary port.
    """
    if port + count - 1 > LAST_PORT:
        raise Failure(f"--port {port} leaves no ports for {count} nodes; choose a lower one")
    distance = controller_distance(port, count)
    return [(each, each + distance) for each in range(port, port + count)]


def controller_distance(port: int, count: int) -> int:
    """Return how far the controller ports are above the client ports."""
    distance = CONTROL_PORT_DISTANCE
    while port + distance + count > FIRST_TEMPORARY_PORT or distance == 0:
        distance -= CONTROL_PORT_DISTANCE
    return distance


def check_are_free(ports: Iterable[int]) -> None:
    """Raise Failure if no node can listen on one of these ports."""
    for port in ports:
        if reason := why_unavailable(port):
            raise Failure(f"{reason} with --port")
