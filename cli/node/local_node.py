"""`minikafka serve --nodes N`: one node of the cluster that `minikafka cluster` would run."""

import time
from contextlib import closing, suppress
from pathlib import Path
from typing import Final

import click

from ...broker.config.broker import BrokerConfig
from ...broker.config.options import ConfigError
from ...broker.log.checkpoints import META_PROPERTIES
from ...broker.log.files import Files, StorageError
from ...broker.node.data_dir import LOCK_FILE, SECURITY_DIRECTORY
from ...hosting.layout import HOST, membership, node_directory, voter_count
from ..failure import Failure
from .local_cluster import (
    CLUSTER_DIR,
    FIRST_PORT,
    MAX_NODES,
    check_are_free,
    choose_directory,
    create_directory,
    ports_from,
)

CONTRADICTING: Final = (
    "listen",
    "listeners",
    "advertise",
    "advertised.listeners",
    "controller.listen",
    "voters",
    "join",
)
LOCK_ATTEMPTS: Final = 200
LOCK_RETRY_S: Final = 0.1


def prepare_node(
    config: BrokerConfig, count: int, port: int | None, data_dir: str | None
) -> dict[str, str]:
    """Create the cluster's directory, and return the options that make a node one of `count`.

    `config` has the user's own options. `port` and `data_dir` mean the same as for `minikafka
    cluster`. Raises click.UsageError or Failure.
    """
    _check_options(config, count, data_dir)
    node_id = config.node_id
    cluster_dir = choose_directory(Path(data_dir or CLUSTER_DIR), count, is_secure=config.secure)
    node_dir = node_directory(cluster_dir, node_id)
    was_added = count > 1 and node_dir.exists()  # The web UI adds nodes with higher ids.
    if node_id < 1 or (node_id > count and not was_added):
        raise click.UsageError(f"with --nodes {count}, --node-id is 1 to {count}, not {node_id}")
    ports = dict(enumerate(ports_from(port or FIRST_PORT, max(count, node_id)), 1))
    check_are_free(ports[node_id])
    voters = {each: f"{HOST}:{ports[each][1]}" for each in range(1, voter_count(count) + 1)}
    create_directory(cluster_dir)
    if config.secure and voters:
        _certify(cluster_dir, node_dir)
    return {
        "listen": f"{HOST}:{ports[node_id][0]}",
        "controller.listen": f"{HOST}:{ports[node_id][1]}",
        "data.dir": str(node_dir),
        **membership(node_id, voters),
    }


def _check_options(config: BrokerConfig, count: int, data_dir: str | None) -> None:
    if not 1 <= count <= MAX_NODES:
        raise click.UsageError(f"--nodes is 1 to {MAX_NODES}, not {count}")
    names = CONTRADICTING if data_dir else (*CONTRADICTING, "data.dir")
    if given := [*filter(config.texts_set().get, names)]:
        raise click.UsageError(
            "--nodes chooses the addresses, the voters and the directory of each node: remove "
            f"{', '.join(map(repr, given))} from the command, the environment or the file of "
            "--config. To move the whole cluster, use --port and --data-dir"
        )
    if data_dir and Path(data_dir, META_PROPERTIES).exists():
        raise click.UsageError(
            f"{data_dir} has the data of one node; with --nodes, --data-dir is the directory that "
            "contains node-1, node-2 and so on"
        )


def _certify(cluster_dir: Path, node_dir: Path) -> None:
    """Give a node its files for --secure, from the authority that the first node creates."""
    from ...broker.security.directory import SecurityDirectory  # It loads a large library.

    authority = SecurityDirectory(cluster_dir / SECURITY_DIRECTORY)
    # Without the lock, nodes that start together could each create an authority.
    for _ in range(LOCK_ATTEMPTS):
        with suppress(StorageError), closing(Files().lock(str(cluster_dir / LOCK_FILE))):
            try:
                authority.create()
                authority.equip(SecurityDirectory(node_dir / SECURITY_DIRECTORY), [HOST])
            except ConfigError as error:
                raise Failure(str(error)) from error
            return
        time.sleep(LOCK_RETRY_S)
    raise Failure(f"cannot lock {cluster_dir / LOCK_FILE}: check its permissions")
