"""A cluster on one machine: its voters, its directories, and the check of its ports.

The test kit, `minikafka cluster` and `minikafka serve --nodes` share these rules, so each of them
opens the data of the others.
"""

import errno
import socket
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from .system.sockets import refuse_shared_port, reuse_address

HOST: Final = "127.0.0.1"
MAX_VOTERS: Final = 5


def voter_count(nodes: int) -> int:
    """Return how many nodes of a cluster vote; 0 for a single node, which needs no election."""
    if nodes == 1:
        return 0
    return MAX_VOTERS if nodes >= MAX_VOTERS else min(nodes, 3)


def membership(node_id: int, voters: Mapping[int, str]) -> dict[str, str]:
    """Return a node's option `voters` or `join`, given the HOST:PORT of each voter by its id."""
    if node_id in voters:
        return {"voters": ",".join(f"{each}@{address}" for each, address in voters.items())}
    return {"join": ",".join(voters.values())} if voters else {}


def node_directory(cluster_dir: Path, node_id: int) -> Path:
    """Return the data directory of a node."""
    return cluster_dir / f"node-{node_id}"


def why_unavailable(port: int) -> str:
    """Return why no server can listen on this port, with a remedy; "" if one can."""
    with socket.socket() as probe:
        reuse_address(probe)
        try:
            refuse_shared_port(port)
            probe.bind((HOST, port))
        except OverflowError:
            return f"there is no port {port}; choose another port"
        except OSError as error:
            is_used = error.errno == errno.EADDRINUSE
            stop = "stop the program that uses this port, or " if is_used else ""
            return f"cannot listen on {HOST}:{port}: {error.strerror}; {stop}choose another port"
    return ""
