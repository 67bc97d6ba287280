"""The commands that `minikafka serve` suggests when a node is refused, waits, or runs alone.

The broker says what is wrong, but does not know how it was started. This module adds the user's own
command with corrections. It corrects all mistakes at once, so that the command does not run into
the next refusal.
"""

import itertools
import logging
import os
import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

import click

from ...broker.config import addresses
from ...broker.config.addresses import CONTROL_PORT_DISTANCE, LAST_PORT
from ...broker.config.broker import BrokerConfig
from ...broker.config.options import ConfigError, Secret, field_name, option_rules
from ...broker.log.checkpoints import META_PROPERTIES
from ...broker.node.data_dir import SECURITY_DIRECTORY, CannotLock, data_dir_of
from ...broker.node.ports import CannotListen
from ...broker.raft.link import NoAnswerInTime, WrongPeer
from ...broker.raft.peers import CannotJoinCluster, ForeignDirectory
from ...broker.security.exposure import check_exposure
from ...hosting.addresses import format_address, is_loopback
from ...hosting.layout import MAX_VOTERS, membership, node_directory, voter_count, why_unavailable
from ...hosting.system.terminal import shell_join
from ..failure import Failure
from ..pairs import read_pairs
from .local_cluster import FIRST_PORT, is_running, stored_voters
from .node_options import build_config

NEW_CLUSTER: Final = (
    "For a new cluster on this machine, stop the running nodes, and use one terminal for each of "
    + ", ".join(f"`minikafka serve --node-id {each} --nodes 3`" for each in (1, 2, 3))
)
_CORRECTED: Final = ("node_id", "listen", "controller_listen", "voters", "join", "data_dir")
_CORRECTABLE: Final = (CannotListen, CannotLock, CannotJoinCluster, ForeignDirectory)
_EVERY_INTERFACE: Final = re.compile(r"://(0\.0\.0\.0|\[::\])?:")
_SECRETS: Final = tuple(
    name for name, rule in option_rules(BrokerConfig).items() if isinstance(rule.default, Secret)
)

log = logging.getLogger("minikafka.node")


def command_with(**changes: object) -> str:
    """Return the running command in backticks, with other values for some options; "" removes one.

    Secrets are left out, because the command goes to the log.
    """
    context = click.get_current_context()
    values: dict[str, Any] = context.params | changes
    words = ["minikafka", "serve"]
    for option in context.command.params:
        value = values.pop(str(option.name), None)
        if value and isinstance(option, click.Option) and not option.multiple:
            words += option.opts[:1] if option.is_flag else [option.opts[0], str(value)]
    pairs = read_pairs(context.params["pairs"])
    kept = {name: text for name, text in pairs.items() if field_name(name) not in changes}
    # An option of the environment or the file can only be removed by overriding it.
    inherited = build_config({}, os.environ, context.params["file"], lambda _: None).given
    kept |= {name: "" for name in sorted(inherited) if changes.get(field_name(name)) == ""}
    for name, text in (kept | values).items():  # The remaining changes have no option but -c.
        words += ["-c", f"{name}={'...' if name.endswith(_SECRETS) else text}"]
    return f"`{shell_join(words)}`"


def log_alone(config: BrokerConfig) -> None:
    """Say that a new standalone node does not join the node 1 that its id suggests."""
    # Scripts and the test kit choose a directory, and may well want a single node with this id.
    level = logging.INFO if config.data_dir else logging.WARNING
    log.log(level, "node %d runs alone, as a cluster of its own. %s", config.node_id, NEW_CLUSTER)


def refuse_beside_cluster(config: BrokerConfig, cluster_dir: str) -> None:
    """Raise click.UsageError if a standalone node seems meant to be a node of this cluster.

    It would take that node's port, and acknowledge records that the cluster never gets. Beside a
    stopped cluster, a plain `minikafka serve` is taken for the single broker that it says.
    """
    nodes = [each.parent for each in Path(cluster_dir).glob(f"node-*/{META_PROPERTIES}")]
    twin, own_dir = node_directory(Path(cluster_dir), config.node_id), Path(data_dir_of(config))
    voters = set[int]()
    with suppress(Failure):
        voters = max(map(stored_voters, nodes), key=len, default=voters)
    is_absent = not is_running(twin) if twin in nodes else config.node_id in voters
    has_data = (own_dir / META_PROPERTIES).exists()
    names_node = not has_data if config.data_dir else "node.id" in config.given
    if len(voters) < 2 or not is_absent or not (names_node or any(map(is_running, nodes))):
        return
    port = addresses.client_address(config)[1] - (config.node_id - 1)
    has_port = "listen" in config.given and port > 0 and port != FIRST_PORT
    in_cluster = command_with(
        node_id=config.node_id,
        nodes=len(nodes) if voter_count(len(nodes)) == len(voters) else len(voters),
        port=port if has_port else "",
        secure=(nodes[0] / SECURITY_DIRECTORY).exists(),
        listen="",
        controller_listen="",
    )
    alone = command_with(data_dir=_unused_path(own_dir) if config.data_dir else own_dir)
    raise click.UsageError(
        f"node {config.node_id} belongs to the cluster in {cluster_dir}, but without --nodes it "
        "would run alone, and its records would never reach that cluster. To start it in the "
        f"cluster, run {in_cluster}. For a separate broker, run {alone}"
    )


def log_wait(config: BrokerConfig, errors: Mapping[str, Exception]) -> None:
    """Say what to run while a node waits; `errors` is `broker/raft/peers.py::Peers.errors`."""
    if _has_nodes_option():
        voters = config.voter_addresses or dict(enumerate(config.join_addresses, 1))
        for node_id, address in voters.items():
            error = errors.get(f"node {node_id}") or errors.get(format_address(*address))
            if error and not isinstance(error, NoAnswerInTime):  # That node may only be slow.
                first = (
                    "stop the node that uses its port, and " if isinstance(error, WrongPeer) else ""
                )
                # Only one node can have the ports of these options.
                command = command_with(node_id=node_id, ui="", registry="", metrics="")
                text = "waiting for node %d: %sin another terminal in this directory, run %s"
                log.warning(text, node_id, first, command)
    elif _is_plain(config):
        for host, port in config.join_addresses:
            control = port + CONTROL_PORT_DISTANCE
            is_taken = control <= LAST_PORT and why_unavailable(port) and why_unavailable(control)
            if is_taken and format_address(host, port) in errors:
                command = command_with(join=format_address(host, control))
                log.warning(
                    "--join takes a controller port; if %d is for clients, run %s", port, command
                )
        if config.voters and any(isinstance(each, WrongPeer) for each in errors.values()):
            log.warning("the nodes do not accept each other. %s", NEW_CLUSTER)


def with_remedy(error: Exception, config: BrokerConfig) -> str:
    """Return the message of a refused start, with a command that works if there is one."""
    if not _has_nodes_option():
        with suppress(ConfigError, Failure, OSError):  # The first error is the one to report.
            if remedy := _remedy(error, config):
                return f"{error}. {remedy}"
    return str(error)


def refuse_open_listeners(config: BrokerConfig) -> None:
    """Raise click.UsageError if a local node would be refused for listeners without a host.

    For a node without --insecure-listen. Kafka's own server.properties has such listeners, and the
    node's own error would ask for a cluster secret.
    """
    local = replace(config, listeners=_EVERY_INTERFACE.sub("://localhost:", config.listeners))
    with suppress(ConfigError):  # The node reports all other mistakes.
        is_intended = config.secure or addresses.secure_listeners(config)
        if local.listeners == config.listeners or is_intended or not _is_local(local):
            return
        if _fails(check_exposure, config):
            raise click.UsageError(
                "these listeners would let other machines read and write without a password, "
                "which needs --insecure-listen. To serve only this machine, run "
                + command_with(listeners=local.listeners)
            )


def _has_nodes_option() -> bool:
    return click.get_current_context().params["nodes"] is not None


def _is_local(config: BrokerConfig) -> bool:
    """Return whether all addresses of a node and its voters are on loopback."""
    known = [addresses.client_address(config), *addresses.advertised_addresses(config).values()]
    known += [*config.voter_addresses.values(), *config.join_addresses]
    return all(is_loopback(host) for host, _ in known)


def _is_plain(config: BrokerConfig) -> bool:
    """Return whether a node is local, and nothing else depends on its ports and its directory."""
    is_tied = config.listeners or config.advertise or config.secure
    return not is_tied and _is_local(config)


def _remedy(error: Exception, config: BrokerConfig) -> str:
    try:
        _ = config.voter_addresses, config.join_addresses
    except ConfigError:
        return NEW_CLUSTER  # Nobody can tell what the user meant.
    cause, directory = error.__cause__, Path(data_dir_of(config))
    is_invalid = _fails(addresses.check_cluster_options, config)
    if not _is_plain(config) or not (is_invalid or isinstance(cause, _CORRECTABLE)):
        return ""
    stored = stored_voters(directory)
    if isinstance(cause, ForeignDirectory) and stored - {config.node_id}:
        return _for_member(config, directory, stored)
    if not config.is_clustered:
        is_second = isinstance(cause, CannotListen) and config.node_id > 1
        return f"On another port, this node would run alone. {NEW_CLUSTER}" if is_second else ""
    fixed = _with_one_role(config)
    is_in_use = directory.exists() and is_running(directory)
    lacks_id = "node.id" not in config.given and (is_in_use or not stored)
    if fixed.join and (lacks_id or isinstance(cause, CannotJoinCluster)):
        fixed = _with_new_id(fixed)
    elif is_in_use:
        return ""  # The node runs already.
    elif stored == {config.node_id} and fixed.needs_other_nodes:
        fixed = replace(fixed, data_dir=_unused_path(directory))
    fixed = _with_usable_ports(fixed)
    if addresses.client_address(fixed)[1] in (port for _, port in config.voter_addresses.values()):
        return f"--voters takes controller ports, not those for clients. {NEW_CLUSTER}"
    if why_unavailable(addresses.control_address(fixed)[1]):
        return ""  # A voter needs exactly this port.
    changes = {
        name: getattr(fixed, name)
        for name in _CORRECTED
        if getattr(fixed, name) != getattr(config, name)
    }
    how = "as a new, empty node" if data_dir_of(fixed) != data_dir_of(config) else "this node"
    return f"To start {how}, run {command_with(**changes)}" if changes else ""


def _fails(check: Callable[[BrokerConfig], None], config: BrokerConfig) -> bool:
    try:
        check(config)
    except ConfigError:
        return True
    return False


def _for_member(config: BrokerConfig, directory: Path, stored: set[int]) -> str:
    """Return the remedy for a node that lacks the options of its cluster; it keeps its data."""
    is_usual = directory == node_directory(directory.parent, config.node_id) and len(stored) > 1
    if not is_usual or stored == config.voter_addresses.keys():
        return ""
    changes = dict.fromkeys(_CORRECTED, "") | {
        "node_id": config.node_id,
        "data_dir": directory.parent,
    }
    command = command_with(**changes, nodes=len(stored))
    return f"If its cluster has the default ports of `minikafka cluster`, run {command}"


def _with_one_role(config: BrokerConfig) -> BrokerConfig:
    """Let a node vote if it is among the voters, and join them otherwise."""
    voters = {each: format_address(*address) for each, address in config.voter_addresses.items()}
    role = membership(config.node_id, voters) or {"join": config.join}
    return replace(config, voters=role.get("voters", ""), join=role.get("join", ""))


def _with_new_id(config: BrokerConfig) -> BrokerConfig:
    """Give a node an id above those that voters usually have, and an unused directory."""
    ids = itertools.count(max(config.node_id, MAX_VOTERS) + 1)
    data_dir = config.data_dir and _unused_path(Path(config.data_dir))
    candidates = (replace(config, node_id=each, data_dir=data_dir) for each in ids)
    return next(each for each in candidates if not Path(data_dir_of(each)).exists())


def _unused_path(path: Path) -> str:
    names = (f"{path}-new{number or ''}" for number in itertools.count())
    return next(each for each in names if not Path(each).exists())


def _with_usable_ports(config: BrokerConfig) -> BrokerConfig:
    """Give a node free ports; a voter gets the controller port that --voters has for it."""
    host, port = addresses.client_address(config)
    own = config.voter_addresses.get(config.node_id)
    if "listen" not in config.given:  # Leave the default port to node 1, which may start later.
        port = FIRST_PORT + max(config.node_id - 1, 0) % CONTROL_PORT_DISTANCE
    port = _free_port(port)
    config = replace(config, listen=format_address(host, port))
    control = addresses.control_address(config)
    needed = own or (control[0], _free_port(control[1]))
    return (
        config if needed == control else replace(config, controller_listen=format_address(*needed))
    )


def _free_port(first: int) -> int:
    return next((each for each in range(first, LAST_PORT + 1) if not why_unavailable(each)), 0)
