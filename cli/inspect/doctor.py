"""`minikafka doctor`: checks this machine, the data directory and the brokers.

    machine_findings   checks what a node needs on this machine
    broker_findings    checks the brokers at the bootstrap addresses, as a client sees them, and
                       their cluster

Each check prints one line: ok, warn or bad, and a remedy.
"""

import asyncio
import os
import platform
import shutil
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from enum import StrEnum
from importlib.metadata import PackageNotFoundError, version
from typing import Final, NamedTuple

import click
from click.core import ParameterSource

from ...broker.config.broker import BrokerConfig
from ...broker.log import checkpoints
from ...broker.log.ownership import find_owner
from ...broker.node.kafka_directory import refuse_kafka_directory
from ...broker.raft.peers import ForeignDirectory
from ...client.cluster import Cluster
from ...client.errors import AuthenticationFailed, KafkaError, WrongSecurityProtocol
from ...client.options.config import parse_servers
from ...hosting.addresses import format_address
from ...hosting.installation import how_to_install
from ...hosting.shell_command import shell_command
from ...hosting.system.sockets import (
    SOCKETS_ARE_FILES,
    SUPPORTS_UVLOOP,
    descriptor_limits,
    raise_descriptor_limit,
)
from ...protocol.api import api_name, request_class
from ...protocol.api.metadata import MetadataRequest, MetadataResponse
from ...protocol.api.produce import ProduceRequest
from ...protocol.compression import CompressionType, compress, decompress
from ...protocol.crc32c import crc32c
from ...protocol.errors import ErrorCode
from ...protocol.schema import schema_of
from ...transport.connection import BrokerIdentity, Connection
from ...transport.connector import Connector
from ...transport.errors import WrongBroker
from .. import command
from ..command import Bootstrap
from ..failure import Failure
from ..terminal.table import show
from .cluster_warnings import (
    NO_CONTROLLER,
    cluster_warnings,
    link_warnings,
    min_isr_warnings,
    nodes_down,
    quorum_if_known,
    redundancy_warnings,
    storage_warnings,
)

TIMEOUT_MS: Final = 5000
NEEDED_APIS: Final = (0, 1, 2, 3)
"""Produce, Fetch, ListOffsets and Metadata: no client can work without them."""
RESERVED_FILES: Final = 500
"""Files that a node opens in addition to connections: logs, indexes, its own sockets."""
LOW_SPACE_BYTES: Final = 1 << 30
LOW_SPACE_SHARE: Final = 0.05
FULL_BYTES: Final = 64 << 20
CHECK_INPUT: Final = b"123456789"
CHECK_CRC: Final = 0xE3069283
"""The check value of CRC-32C (Castagnoli): the checksum of CHECK_INPUT."""
_DENIED: Final = ErrorCode.CLUSTER_AUTHORIZATION_FAILED
MOUNTS: Final = "/proc/self/mounts"
_REMOTE: Final = frozenset({"nfs", "nfs4", "cifs", "smb3", "9p", "fuse.sshfs", "ceph", "glusterfs"})
_VOLATILE: Final = frozenset({"tmpfs", "ramfs"})


class Status(StrEnum):
    """The result of a check; a bad one makes the exit status 1."""

    OK = "ok"
    WARN = "warn"
    BAD = "bad"


class Finding(NamedTuple):
    """One line of the output; `what` is a sentence."""

    check: str
    status: Status
    what: str


def ok(check: str, what: str) -> Finding:
    """Return the finding of a check that passed."""
    return Finding(check, Status.OK, what)


def warn(check: str, what: str) -> Finding:
    """Return a finding that does not prevent a node or client from working."""
    return Finding(check, Status.WARN, what)


def bad(check: str, what: str) -> Finding:
    """Return the finding of a check that failed."""
    return Finding(check, Status.BAD, what)


@click.command()
@click.option(
    "--data-dir",
    metavar="DIR",
    envvar="MINIKAFKA_DATA_DIR",
    default="minikafka-data/node-1",
    show_default=True,
    help="Data directory to check.",
)
@command.output_option
@command.cluster_options
@click.pass_context
def doctor(context: click.Context, data_dir: str, output: str, bootstrap: Bootstrap) -> None:
    """Check this machine, the data directory and the brokers.

    The command changes nothing. The exit status is 1 if a check fails. A missing broker is a
    failure only if you named its address.

    \b
    Examples:
      minikafka doctor
      minikafka doctor -b broker.example:9092 --data-dir /var/lib/minikafka
    """
    is_expected = context.get_parameter_source("bootstrap") is not ParameterSource.DEFAULT
    findings = [*machine_findings(data_dir), *command.run(broker_findings(bootstrap, is_expected))]
    show(output, Finding._fields, findings)
    bad_checks = [finding.check for finding in findings if finding.status is Status.BAD]
    if bad_checks:
        raise Failure(f"failed checks: {', '.join(dict.fromkeys(bad_checks))}")


def machine_findings(data_dir: str) -> Iterator[Finding]:
    """Check this machine and the data directory."""
    yield _versions()
    yield _event_loop()
    yield _checksum()
    yield _codecs()
    yield _open_files()
    yield _data_directory(data_dir)
    yield from _files_of_root(data_dir)
    nearest = _nearest_directory(data_dir)
    if os.path.isdir(nearest):
        yield _disk_space(nearest)
        yield _file_system(nearest)


def _versions() -> Finding:
    python = f"Python {platform.python_version()}, {platform.system()} {platform.release()}"
    return ok("versions", f"minikafka {version('minikafka')}, {python}")


def _event_loop() -> Finding:
    if not SUPPORTS_UVLOOP:
        return ok("event loop", "asyncio")
    try:
        return ok("event loop", f"uvloop {version('uvloop')}")
    except PackageNotFoundError:
        return warn("event loop", f"asyncio; uvloop is faster: {how_to_install('uvloop')}")


def _checksum() -> Finding:
    if crc32c(CHECK_INPUT) != CHECK_CRC:
        return bad("checksum", "crc32c computes wrong checksums: reinstall the package")
    import crc32c as package  # Only here: it is slow to import, and nodes use a part of it.

    if not package.hardware_based:
        return warn(
            "checksum", "checksums are slower here: this processor has no CRC-32C instruction"
        )
    return ok("checksum", f"crc32c {version('crc32c')}, with hardware support")


def _codecs() -> Finding:
    broken = [codec.name for codec in CompressionType if not _is_lossless(codec)]
    if broken:
        return bad("codecs", f"cramjam fails for {', '.join(broken)}: reinstall the package")
    names = ", ".join(codec.name for codec in CompressionType if codec)
    return ok("codecs", f"{names} by cramjam {version('cramjam')}")


def _is_lossless(codec: CompressionType) -> bool:
    """Return whether a text is unchanged after compression and decompression with `codec`."""
    return bytes(decompress(codec, compress(codec, CHECK_INPUT * 100))) == CHECK_INPUT * 100


def _open_files() -> Finding:
    raise_descriptor_limit()  # A node does the same at its start.
    limit, hard_limit = descriptor_limits()
    connections = BrokerConfig().max_connections
    if limit is None or not SOCKETS_ARE_FILES or limit >= connections + RESERVED_FILES:
        return ok("open files", "unlimited" if limit is None else f"{limit}")
    needed = connections + RESERVED_FILES
    more = "" if hard_limit is None else f" (maximum {hard_limit})"
    sentence = (
        f"limit {limit}, but {connections} connections need {needed}: ulimit -n {needed}{more}"
    )
    return warn("open files", sentence) if limit > RESERVED_FILES else bad("open files", sentence)


def _data_directory(data_dir: str) -> Finding:
    check = "data directory"
    if not os.path.lexists(data_dir):
        nearest = _nearest_directory(data_dir)
        if not os.path.isdir(nearest):
            return bad(check, f"{data_dir} cannot be created: there is no drive {nearest}")
        if not os.access(nearest, os.W_OK | os.X_OK):
            return bad(check, f"{data_dir} cannot be created: no permission to write to {nearest}")
        return ok(check, f"{data_dir} will be created")
    if not os.path.isdir(data_dir):
        return bad(check, f"{data_dir} is not a directory: choose another one with --data-dir")
    if not os.access(data_dir, os.R_OK | os.W_OK | os.X_OK):
        return bad(check, f"no permission to read and write {data_dir}: check its owner")
    try:
        refuse_kafka_directory(data_dir)
        with open(f"{data_dir}/{checkpoints.META_PROPERTIES}", "rb") as file:
            owner = checkpoints.decode_meta_properties(file.read())
    except FileNotFoundError:
        return ok(check, f"{data_dir}, not used by a node yet")
    except ForeignDirectory as error:
        return bad(check, f"{data_dir}: {error}")
    except (OSError, checkpoints.CorruptCheckpoint) as error:
        return bad(check, f"{data_dir}/{checkpoints.META_PROPERTIES}: {error}")
    return ok(check, f"{data_dir}, node {owner.node_id} of cluster {owner.cluster_id}")


def _files_of_root(data_dir: str) -> Iterator[Finding]:
    """Warn of files that root has copied into the directory of another user, or has left there."""
    owner = find_owner(data_dir)
    if owner is None or not os.path.exists(f"{data_dir}/{checkpoints.META_PROPERTIES}"):
        return
    paths: list[str] = []
    for parent, directories, files in os.walk(data_dir):
        # File systems have lost+found, and the secrets may be mounted read-only.
        directories[:] = sorted(set(directories) - {"lost+found", "security"})
        for name in directories + files:
            with suppress(OSError):  # A running node deletes files.
                if os.stat(path := os.path.join(parent, name)).st_uid == 0:
                    paths.append(path)
    if paths:
        yield warn(
            "owner",
            f"files that belong to root, not to the node's user: {len(paths)}, such as {paths[0]}; "
            f"run `{shell_command(f'chown -R {owner[0]}:{owner[1]}', data_dir)}`",
        )


def _disk_space(directory: str) -> Finding:
    total_bytes, _, free_bytes = shutil.disk_usage(directory)
    sentence = f"{_size(free_bytes)} of {_size(total_bytes)} free for {directory}"
    remedy = (
        "free some space, or lower retention.bytes for topics of events; do not limit the topics "
        "of task queues or delayed jobs, which would lose waiting jobs"
    )
    if free_bytes < FULL_BYTES:
        return bad("disk space", f"{sentence}: {remedy}")
    if free_bytes < min(LOW_SPACE_BYTES, total_bytes) or free_bytes < LOW_SPACE_SHARE * total_bytes:
        return warn("disk space", f"{sentence}: {remedy}")
    return ok("disk space", sentence)


def _file_system(directory: str) -> Finding:
    check, kind = "file system", file_system_of(directory)
    if kind is None:
        return ok(check, f"unknown for {directory}")
    if kind in _VOLATILE:
        return warn(check, f"{kind} is in memory: all records are lost when the machine restarts")
    if kind in _REMOTE:
        return warn(check, f"{kind} is a network file system: locks and fsync may not be reliable")
    return ok(check, kind)


def file_system_of(directory: str) -> str | None:
    """Return the type of the file system that contains a directory, or None if unknown."""
    try:
        with open(MOUNTS, encoding="utf-8", errors="replace") as file:
            mounts = [line.split()[1:3] for line in file]
    except OSError:
        return None
    path = os.path.realpath(directory)
    parents = [mount for mount in mounts if f"{path}/".startswith(f"{mount[0].rstrip('/')}/")]
    parents.sort(key=lambda mount: len(mount[0]))  # Stable: the last mount at a path hides others.
    return parents[-1][1] if parents else None


def _nearest_directory(path: str) -> str:
    """Return the path, or its nearest parent, that is an existing directory, or else its drive."""
    path = os.path.abspath(path)
    while not os.path.isdir(path) and path != os.path.dirname(path):
        path = os.path.dirname(path)
    return path


def _size(size_bytes: int) -> str:
    return f"{size_bytes / (1 << 30):.1f} GiB"


async def broker_findings(bootstrap: Bootstrap, is_expected: bool) -> list[Finding]:
    """Check the broker at each address; a missing broker is bad only if one `is_expected`."""
    findings: list[Finding] = []
    for host, port in parse_servers(bootstrap.servers):
        findings += await _broker(bootstrap.connector, host, port, is_expected)
    if any(each.check == "advertised" and each.status is not Status.BAD for each in findings):
        findings += await _cluster(bootstrap) + await _between_nodes(bootstrap)
        findings += await _different_clusters(bootstrap)
    return findings


async def _broker(connector: Connector, host: str, port: int, is_expected: bool) -> list[Finding]:
    connection = None
    try:
        connection = await connector.connect(host, port, timeout_ms=TIMEOUT_MS)
        apis, advertised = _apis(connection), await _advertised(connector, connection)
    except KafkaError as failure:
        error = await connector.diagnose(host, port, failure, TIMEOUT_MS)
        if isinstance(error, WrongSecurityProtocol):
            return [bad("security", f"{error}{command.SECURITY_HINT}")]
        if isinstance(error, AuthenticationFailed):
            return [bad("security", str(error))]
        if connection is not None:
            problem = f"{host}:{port} accepts connections, but: {error}"
            return [_apis(connection), bad("broker", problem)]
        sentence = f"{error}; start one with `minikafka serve`, or name another with -b"
        return [(bad if is_expected else warn)("broker", sentence)]
    finally:
        if connection is not None:
            connection.close()
            await connection.wait_closed()
    security = ok("security", f"{host}:{port} accepts this client by {connector.security_protocol}")
    is_secured = connector.tls is not None or connector.login is not None
    return [apis, *([security] if is_secured else []), *advertised]


async def _different_clusters(bootstrap: Bootstrap) -> list[Finding]:
    """Warn if the bootstrap addresses lead to more than one cluster."""
    addresses = [format_address(*each) for each in parse_servers(bootstrap.servers)]
    ids = await asyncio.gather(*(_cluster_id(replace(bootstrap, servers=e)) for e in addresses))
    found = {address: each for address, each in zip(addresses, ids, strict=True) if each}
    if len(set(found.values())) < 2:
        return []
    members = ", ".join(f"{address} to {each}" for address, each in found.items())
    sentence = (
        f"these addresses belong to different clusters ({members}), so clients would split their "
        "records between them: list the nodes of one cluster, such as that of `minikafka cluster`"
    )
    return [warn("addresses", sentence)]


async def _cluster_id(bootstrap: Bootstrap) -> str | None:
    try:
        async with await command.connect_admin(bootstrap, TIMEOUT_MS) as admin:
            return (await admin.describe_cluster()).cluster_id
    except KafkaError:
        return None  # The check of the broker has reported it.


async def _cluster(bootstrap: Bootstrap) -> list[Finding]:
    """Check the leaders of partitions, and the votes, files and links of the nodes."""
    check = "cluster"
    try:
        async with await command.connect_admin(bootstrap, TIMEOUT_MS) as admin:
            cluster, topics = await admin.describe_cluster(), await admin.describe_topics()
            quorum = await quorum_if_known(admin)
            down = await nodes_down(admin, cluster, topics, quorum)
            below_min_isr = await min_isr_warnings(admin, topics)
    except KafkaError as error:
        return [warn(check, f"cannot describe the cluster: {error}")]
    except TimeoutError:
        return [warn(check, NO_CONTROLLER)]
    warnings = [*await storage_warnings(bootstrap), *cluster_warnings(cluster, topics, quorum)]
    warnings += below_min_isr + redundancy_warnings(cluster, topics, quorum)
    warnings += (f"node {each} is down: start it" for each in down.values())
    warnings += await link_warnings(bootstrap)
    findings = [warn(check, each) for each in warnings]
    return findings or [ok(check, "every partition has a leader")]


async def _between_nodes(bootstrap: Bootstrap) -> list[Finding]:
    """Ask each node for its problems with the security of the traffic between nodes."""
    try:
        cluster = Cluster(**bootstrap.options, request_timeout_ms=TIMEOUT_MS)
        async with await command.connect(cluster):
            found = await asyncio.gather(*(_node(cluster, each.id) for each in cluster.brokers))
    except KafkaError:
        return []  # The check of the cluster has reported it.
    return [finding for findings in found for finding in findings]


async def _node(cluster: Cluster, node_id: int) -> list[Finding]:
    check = "nodes"
    try:
        report = await cluster.security_report(node_id)
    except KafkaError as error:
        if not isinstance(error, AuthenticationFailed) and error.code is not _DENIED:
            return []  # It has no control port, or this machine need not reach it.
        return [warn(check, f"cannot ask the control port of node {node_id}: {error}")]
    return [
        *(bad(check, f"node {node_id} {each}") for each in report.failures),
        *(warn(check, f"node {node_id}: {each}") for each in report.warnings),
    ]


def _apis(connection: Connection) -> Finding:
    """Check that the broker supports the APIs that a client needs."""
    served = connection.versions
    missing = [api_name(key) for key in NEEDED_APIS if not _is_served(connection, key)]
    if missing:
        names = ", ".join(missing)
        return bad(
            "broker", f"{connection.address} does not support a compatible version of: {names}"
        )
    newest = served[schema_of(ProduceRequest).key][1]
    return ok("broker", f"{connection.address} serves {len(served)} APIs, Produce up to v{newest}")


def _is_served(connection: Connection, key: int) -> bool:
    request = request_class(key)
    return request is not None and connection.serves(request)


async def _advertised(connector: Connector, connection: Connection) -> list[Finding]:
    """Check that each broker of the cluster can be reached at its advertised address."""
    request = MetadataRequest(topics=[], allow_auto_topic_creation=False)
    response = await connection.request(request, MetadataResponse, TIMEOUT_MS)
    check = "advertised"
    if not response.brokers:
        return [bad(check, f"{connection.address} returns an empty list of brokers")]
    findings: list[Finding] = []
    cluster_id = response.cluster_id if connection.can_check_identity else None
    for broker in response.brokers:
        address = f"{broker.host}:{broker.port}"
        expected = BrokerIdentity(cluster_id, broker.node_id) if cluster_id else None
        try:
            reached = await connector.connect(
                broker.host, broker.port, timeout_ms=TIMEOUT_MS, expected=expected
            )
        except WrongBroker as error:
            remedy = "check --advertise, host names and forwarded ports"
            findings.append(warn(check, f"{error}; {remedy}"))
            continue
        except AuthenticationFailed as error:
            findings.append(bad("security", f"broker {broker.node_id}: {error}"))
            continue
        except KafkaError as error:
            remedy = "set --advertise on that broker to an address that this machine can reach"
            sentence = f"broker {broker.node_id} advertises {address}: {error}; {remedy}"
            findings.append(bad(check, sentence))
            continue
        reached.close()
        await reached.wait_closed()
        findings.append(ok(check, f"broker {broker.node_id} is reachable at {address}"))
    return findings
