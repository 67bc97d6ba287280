"""What the repair of one damaged batch in a large partition costs: traffic, disk space and waits.

Each round flips a bit in a full segment of the leader, which finds it in the next fetch. Traffic is
counted on the loopback interface, so it includes that of the clients that measure the waits.

Two nodes with `fsync` hold the partition. During the repair, a client of each node writes a record
to another topic every 5 ms, with `acks=1`.
"""

import os
from contextlib import ExitStack, closing, suppress
from dataclasses import replace
from pathlib import Path
from time import sleep
from typing import Final

from minikafka.protocol.api.fetch import FetchResponse

from .. import wire
from ..cluster import Cluster
from ..suite import Case, Effort, Figures, Rounds, Suite
from ..targets import FSYNC, Node, Setup

BATCH_RECORDS: Final = 1_000
BATCH_BYTES: Final = 1_000_000
BATCHES: Final = 10_000
CHECK_EVERY_S: Final = 0.02
AFTERMATH_S: Final = 2.0
"""How long the waits still count after the repair: the node has yet to delete the old segment."""


def _one_batch(cluster: Cluster, effort: Effort) -> Rounds:
    batch = wire.make_batch(BATCH_BYTES // BATCH_RECORDS, BATCH_RECORDS)
    with cluster.topic() as topic, cluster.topic(len(cluster.nodes)) as other:
        cluster.fill(topic, batch, effort.count(BATCHES))
        while True:
            with cluster.connect() as connection, ExitStack() as stack:
                (address,) = connection.leaders(topic)
                (leader,) = (each for each in cluster.nodes.values() if each.address == address)
                latencies_s: list[list[float]] = []
                for address, partitions in connection.leaders(other).items():
                    client = stack.enter_context(closing(wire.Connection(address)))
                    record = wire.produce_request(other, wire.make_batch(100), partitions)
                    client.produce(record)
                    latencies_s.append(stack.enter_context(client.repeating(record, 0.005)))
                figures = _damage_and_wait(cluster, leader, topic, len(batch))
                sleep(effort.seconds(AFTERMATH_S))
            longest_s = max(each for of_node in latencies_s for each in of_node)
            yield figures | {"longest wait of another client, ms": longest_s * 1000}


def _damage_and_wait(cluster: Cluster, leader: Node, topic: str, batch_bytes: int) -> Figures:
    """Flip a bit in the middle of the partition, and wait until the file has it back."""
    data_dir = leader.directory / "data"
    segments = sorted(data_dir.glob(f"{topic}-0/*.log"))
    segment = segments[(len(segments) - 1) // 2]
    segment_bytes = segment.stat().st_size
    number = segment_bytes // batch_bytes // 2
    position = number * batch_bytes + batch_bytes // 2
    with segment.open("r+b") as file:
        intact = os.pread(file.fileno(), 1, position)
        os.pwrite(file.fileno(), bytes([intact[0] ^ 1]), position)

    fetch = wire.fetch_request(topic, int(segment.stem) + number * BATCH_RECORDS, batch_bytes)
    sent_bytes, sizes = _loopback_bytes(), [_size_bytes(data_dir)]
    with cluster.meter() as meter, closing(wire.Connection(leader.address)) as connection:
        connection.ask(fetch, FetchResponse)
        while _byte_at(segment, position) != intact:
            if meter.elapsed_s() > wire.TIMEOUT_S:
                raise TimeoutError(f"{segment} was not repaired")
            sizes.append(_size_bytes(data_dir))
            sleep(CHECK_EVERY_S)
    return {
        "size of the segment, MB": segment_bytes / 1e6,
        "traffic, MB": (_loopback_bytes() - sent_bytes) / 1e6,
        "additional disk space, MB": (max(sizes) - sizes[0]) / 1e6,
        "time until it is repaired, ms": meter.seconds * 1000,
    }


def _byte_at(path: Path, position: int) -> bytes:
    with suppress(FileNotFoundError), path.open("rb") as file:  # The node may be replacing it.
        return os.pread(file.fileno(), 1, position)
    return b""


def _size_bytes(data_dir: Path) -> int:
    total = 0
    for path in data_dir.glob("*/*"):
        with suppress(FileNotFoundError):
            total += path.stat().st_size
    return total


def _loopback_bytes() -> int:
    return int(Path("/proc/net/dev").read_text().partition(" lo:")[2].split()[0])


SUITE: Final = Suite(
    "repair",
    [replace(FSYNC, name="minikafka", has_versions=False)],
    [Case("one batch of 1 MB in a partition of 10 GB", _one_batch, warm_up_s=None)],
    Setup(nodes=2),
)
