"""`python -m benchmarks.security`: the cost of TLS beside Apache Kafka 4.4, and the cost of ACLs.

    round 1:   produce on A, on B;  consume on A, on B;  one-record requests with ACLs, without
    round 2:   the same again; the tables show medians over the rounds

TLS: librdkafka writes and reads records of 1 KiB over TLS 1.3, as in `workload`. Both brokers have
the same certificate, and neither waits for the disk. The first rounds are not counted, because Java
compiles a program while it runs.

ACLs: pipelined requests with one record, as in `data_path`, from a client that an ACL allows. They
use no TLS, whose cost would hide that of the authorizer.
"""

import argparse
import itertools
import multiprocessing
import subprocess
import sys
import tempfile
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import Final, NamedTuple

from minikafka.broker.config import STANDARD_AUTHORIZER, parse_address
from minikafka.broker.security.directory import SecurityDirectory
from minikafka.protocol.acls import Acl, AclOperation, ResourceType
from minikafka.sync import AdminClient
from minikafka.testing.ports import HOST, ReservedPorts
from minikafka.tests.kafka import apache_kafka

from . import data_path, process, workload
from .effort import Effort
from .job import Job
from .report import Report
from .target import Server, Target
from .transactions import JAVA, OTHER, OURS
from .wire import Address, BrokerError

RECORD_BYTES: Final = 1024
WITH_ACLS: Final = "with the authorizer"
WITHOUT_ACLS: Final = "without"


class TlsNode(NamedTuple):
    """A broker; topics are created through `address`, and the client has `settings`."""

    address: Address
    pid: int
    settings: dict[str, str]


def main() -> int:
    """Measure, print the tables, and return the exit status."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.security")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--warm-up", type=int, default=3, help="rounds that are not counted")
    parser.add_argument("--megabytes", type=int, default=256, help="size of a measurement of TLS")
    parser.add_argument("--seconds", type=float, default=1.5, help="duration of one of ACLs")
    options = parser.parse_args()
    process.exit_on_sigterm()
    records = options.megabytes * 1_000_000 // RECORD_BYTES
    jobs = [Job(f"{kind} 1 KiB", kind, records, RECORD_BYTES) for kind in ("produce", "consume")]
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="benchmarks-")))
        nodes, servers = _start_tls_nodes(stack, directory), _start_acl_nodes(stack, directory)
        tls, acls = Report(list(nodes)), Report(list(servers))
        for number in range(1 - options.warm_up, options.rounds + 1):
            step = f"round {number} of {options.rounds}" if number > 0 else "warming up"
            print(step, file=sys.stderr, flush=True)
            for job, (name, node) in itertools.product(jobs, nodes.items()):
                _measure_tls(job, name, node, tls if number > 0 else Report([]))
            for name, server in servers.items() if number > 0 else ():
                for value in data_path.one_record(server, Effort(seconds=options.seconds), None):
                    acls.add(*value[:2], name, value[2])
    print(tls.markdown(), acls.markdown(), sep="\n\n")
    return 0


def _start_tls_nodes(stack: ExitStack, directory: Path) -> dict[str, TlsNode]:
    files = SecurityDirectory(directory / "security")
    files.create()
    files.certify([HOST])
    options = {"ssl.keystore.location": str(files.keystore), "ssl.enabled.protocols": "TLSv1.3"}
    client = {"security.protocol": "SSL", "ssl.ca.location": str(files.authority)}
    ports = ReservedPorts(3)
    plain, ours, theirs = (Address(HOST, port) for port in ports.numbers)
    listeners = {
        "listeners": f"PLAINTEXT://{plain},SSL://{ours},CONTROLLER://{HOST}:0",
        "controller.listener.names": "CONTROLLER",
    }
    pid = _serve(stack, directory / "tls", options | listeners)
    nodes = {OURS: TlsNode(plain, pid, client | {"bootstrap.servers": str(ours)})}
    if reason := apache_kafka.missing():
        print(reason, file=sys.stderr)
        return nodes
    options["ssl.keystore.type"] = "PEM"
    options["listener.security.protocol.map"] = "PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT"
    kafka = apache_kafka.ApacheKafka(
        directory / "kafka", JAVA, more_listeners=[f"SSL://{theirs}"], **options
    )
    stack.callback(kafka.stop)
    kafka.start()
    address = Address(*parse_address(kafka.bootstrap_servers, "Kafka"))
    return nodes | {OTHER: TlsNode(address, kafka.pid, client | {"bootstrap.servers": str(theirs)})}


def _start_acl_nodes(stack: ExitStack, directory: Path) -> dict[str, Server]:
    authorizer = {
        "authorizer.class.name": STANDARD_AUTHORIZER,
        "allow.everyone.if.no.acl.found": "true",  # So that the client may create its ACL.
    }
    servers: dict[str, Server] = {}
    for name, options in {WITH_ACLS: authorizer, WITHOUT_ACLS: {}}.items():
        ports = ReservedPorts(1)
        address = Address(HOST, ports.numbers[0])
        pid = _serve(
            stack,
            directory / name,
            options | {"listen": str(address), "controller.listen": f"{HOST}:0"},
        )
        servers[name] = Server(Target(name, address, pid))
    acl = Acl("User:ANONYMOUS", AclOperation.ALL, ResourceType.TOPIC, data_path.TOPIC)
    with AdminClient(bootstrap_servers=str(servers[WITH_ACLS].address)) as admin:
        admin.create_acls([acl])
    return servers


def _serve(stack: ExitStack, data_dir: Path, options: dict[str, str]) -> int:
    """Start a node with these options, and return its process id when it is ready."""
    command = [Path(sys.executable).with_name("minikafka"), "serve", "--data-dir", data_dir]
    command += ["--flush=os", "--log-level=error"]
    command += [f"-c{name}={value}" for name, value in options.items()]
    node = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE))
    stack.callback(node.terminate)
    if node.stdout is None or not node.stdout.readline():
        raise BrokerError("minikafka did not start")
    return node.pid


def _measure_tls(job: Job, name: str, node: TlsNode, report: Report) -> None:
    assignment = workload.Assignment(job, *node.address, node.pid, settings=node.settings)
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as client:
        outcome = client.submit(workload.work, assignment).result()
    megabytes = job.records * job.record_bytes / 1e6
    report.add("Throughput over TLS 1.3, MB/s", job.row, name, megabytes / outcome.seconds)
    broker_us = (outcome.broker_s or 0.0) * 1e6
    report.add("CPU of the broker, µs per MB", job.row, name, broker_us / megabytes)


if __name__ == "__main__":
    sys.exit(main())
