"""`python -m benchmarks.client`: several clients run the same jobs on one broker, in turn.

    round 1:   job 1 with A, job 1 with B, ...;  job 2 with A, job 2 with B, ...
    round 2:   the same again; the tables show medians over the rounds

Each job of each client runs in a separate process (see client_workload). The tables show records
and MB per second, CPU time per record, and the growth of resident memory. On a busy machine,
compare the CPU time.

All clients have the same settings: acks=all, no compression, batches of 64 KiB, a linger time of
5 ms, and otherwise their defaults. `send` awaits each call, but the acknowledgements only once, at
the end.

    send            one record after the other, then flush; with and without idempotence
    send_many       lists of records, if the client can send them
    async for       one record after the other: with the iterator, or the closest equivalent
    getmany         up to 500 records per call, Kafka's default of max.poll.records
    stalled broker  send 2 GB to a broker that is paused 90 % of the time: memory
    slow consumer   read one record every 10 ms from 100 partitions: memory

Each job has a new topic. The records of consumer jobs are written first, in batches of 64 KiB. The
measurement starts after the consumer has read a record and returned to the beginning.
"""

import argparse
import contextlib
import itertools
import json
import subprocess
import sys
import uuid
from dataclasses import asdict, dataclass
from pathlib import Path

from . import process
from .blocking_clients import produce_for_consumers
from .client_job import ClientJob, ClientOutcome
from .report import Report
from .target import Server, Target, parse_target, running
from .wire import BrokerError, Connection

JOB_DEADLINE_S = 300.0
ROOT = Path(__file__).parent.parent
CLIENTS = ("minikafka", "aiokafka", "kafka-python", "confluent-kafka")
BASELINE = "baseline"
SIZES = {100: "100 B", 1024: "1 KiB"}
STALLED = "stalled broker"
STALLED_RECORD_BYTES = 1024
SLOW = "slow consumer"
SLOW_PARTITIONS = 100
SLOW_RECORDS = 200_000


@dataclass(frozen=True, slots=True)
class Row:
    """A job for several clients: one row of the table."""

    name: str
    workload: str
    records: int
    record_bytes: int
    partitions: int
    is_idempotent: bool = False
    clients: tuple[str, ...] = CLIENTS


def plan(records: int, stalled_megabytes: int) -> list[Row]:
    """Return all rows; asyncio_clients and blocking_clients implement the workloads."""
    rows: list[Row] = []
    shapes = [(size, partitions) for size in SIZES for partitions in (1, 6)]
    for size, partitions in shapes:
        shape = f"{SIZES[size]}, {partitions} partition{'s' * (partitions > 1)}"
        can_send_lists = ("minikafka", "confluent-kafka")
        rows += [
            Row(f"send {shape}, idempotent", "send", records, size, partitions, is_idempotent=True),
            Row(f"send {shape}", "send", records, size, partitions),
            Row(
                f"send_many {shape}", "send_many", records, size, partitions, clients=can_send_lists
            ),
            Row(f"async for {shape}", "iterate", records, size, partitions),
            Row(f"getmany {shape}", "poll", records, size, partitions),
        ]
    stalled = stalled_megabytes * 1_000_000 // STALLED_RECORD_BYTES
    rows += [
        Row(STALLED, "send", stalled, STALLED_RECORD_BYTES, 6),
        Row(SLOW, "take_slowly", SLOW_RECORDS, 1024, SLOW_PARTITIONS),
    ]
    return rows


def main() -> int:
    """Measure, print the tables, and return the exit status."""
    options = _parser().parse_args()
    process.exit_on_sigterm()
    clients: list[str] = options.clients or list(CLIENTS)
    records = 20_000 if options.quick else options.records
    rows = plan(records, 100 if options.quick else options.stalled_megabytes)
    rows = [row for row in rows if any(only in row.name for only in options.only or [""])]
    rounds = 1 if options.quick else options.rounds
    pythons = dict.fromkeys(clients, sys.executable)
    if options.baseline:
        pythons[BASELINE] = options.baseline
    report = Report(list(pythons))
    failures = 0
    try:
        for index in range(rounds):
            _say(f"round {index + 1} of {rounds}")
            with running(options.bootstrap) as server:
                # The first job finds a cold broker, so every other round takes the reverse order.
                columns = list(pythons.items())[:: -1 if index % 2 else 1]
                for row, (column, python) in itertools.product(rows, columns):
                    client = "minikafka" if column == BASELINE else column
                    if client in row.clients:
                        _say(f"  {row.name}: {column}")
                        outcome = _measure(row, client, python, server, options.uvloop)
                        failures += outcome is None
                        _add(row, column, outcome, report)
    except BrokerError as error:
        print(error, file=sys.stderr)
        return 1
    print(report.markdown())
    if options.json:
        report.write_json(options.json, rounds)
    return 1 if failures else 0


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.client", description=__doc__)
    parser.formatter_class = argparse.RawDescriptionHelpFormatter
    parser.add_argument("clients", nargs="*", metavar="CLIENT", help=", ".join(CLIENTS))
    parser.add_argument("--quick", action="store_true", help="run one round of small jobs")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument(
        "--records", type=int, default=100_000, help="records per job; default 100,000"
    )
    parser.add_argument(
        "--stalled-megabytes", type=int, default=2_000, help="size of that job; default 2,000"
    )
    parser.add_argument(
        "--only", action="append", metavar="TEXT", help="run only rows that contain TEXT"
    )
    parser.add_argument(
        "--baseline", metavar="PYTHON", help="also measure the minikafka that this Python has"
    )
    parser.add_argument("--uvloop", action="store_true", help="run the asyncio clients on uvloop")
    parser.add_argument("--json", type=Path, metavar="FILE", help="also write all values to FILE")
    parser.add_argument(
        "--bootstrap",
        type=parse_target,
        default=Target("minikafka"),
        metavar="NAME=HOST:PORT[:PID]",
        help="use a running broker instead of starting one",
    )
    return parser


def _measure(
    row: Row, client: str, python: str, server: Server, uses_uvloop: bool
) -> ClientOutcome | None:
    """Run the job of a row with one client, on a new topic."""
    topic = f"bench-{uuid.uuid4().hex}"
    connection = Connection(server.address)
    connection.create_topic(topic, row.partitions)
    job = ClientJob(
        client=client,
        workload=row.workload,
        topic=topic,
        bootstrap=str(server.address),
        records=row.records,
        record_bytes=row.record_bytes,
        partitions=row.partitions,
        is_idempotent=row.is_idempotent,
        uses_uvloop=uses_uvloop,
    )
    if not row.workload.startswith("send"):
        produce_for_consumers(job)
    stops = row.name == STALLED and server.pid is not None
    with process.mostly_stopped(server.pid or 0) if stops else contextlib.nullcontext():
        outcome = _run(job, python)
    connection.delete_topic(topic)
    connection.close()
    return outcome


def _run(job: ClientJob, python: str) -> ClientOutcome | None:
    """Run the job in a separate process; if it fails, print the error and return None."""
    command = [python, "-m", f"{__package__}.client_workload", json.dumps(asdict(job))]
    try:
        done = subprocess.run(
            command, cwd=ROOT, stdout=subprocess.PIPE, check=True, timeout=JOB_DEADLINE_S
        )
    except (subprocess.CalledProcessError, subprocess.TimeoutExpired) as error:
        _say(f"  {job.client} failed: {type(error).__name__}")
        return None
    return ClientOutcome(**json.loads(done.stdout))


def _add(row: Row, client: str, outcome: ClientOutcome | None, report: Report) -> None:
    if outcome is None:
        return
    if row.name not in (STALLED, SLOW):
        per_second = outcome.records / outcome.seconds
        report.add("Records/s", row.name, client, per_second)
        report.add("MB/s", row.name, client, per_second * row.record_bytes / 1e6)
        client_us = outcome.client_s * 1e6 / outcome.records
        report.add("CPU of the client, µs per record", row.name, client, client_us)
    report.add("Memory above the start, MB", row.name, client, outcome.memory_bytes / 1e6)


def _say(line: str) -> None:
    print(line, file=sys.stderr, flush=True)


if __name__ == "__main__":
    sys.exit(main())
