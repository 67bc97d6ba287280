"""Writes the archives of a stopped node, a killed node and a cluster, and lists their content."""

import base64
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from ...support.agreement import Cluster
from ...support.waiting import block_until
from ..archives import NO_EXPIRY, pack
from ..content import confluent, read_content
from . import topics

ARCHIVES = {"lone-clean": 1, "lone-killed": 1, "cluster-clean": 3}
"""The number of nodes in each archive."""
WITHOUT_DELAYS = ("-clog.cleaner.backoff.ms=200", "-cgroup.initial.rebalance.delay.ms=0")
LONG_TIMEOUTS = (
    "-cbroker.session.timeout.ms=30000",
    "-ccontroller.quorum.fetch.timeout.ms=10000",
    "-ccontroller.quorum.election.timeout.ms=5000",
)
"""On a busy machine, the leaders would otherwise change while the content is written or read."""
FIRST_SEGMENT = f"{0:020d}.log"
RECORDS_BEFORE_KILL = 3000


def record_nodes(release: Mapping[str, str], recording: Path) -> dict[str, Any]:
    """Write the archives with nodes in this environment; return their entries of the manifest."""
    entries = {}
    for name in ARCHIVES:
        print(f"Writing {name}", flush=True)
        with tempfile.TemporaryDirectory() as directory:
            entries[name] = _record(name, release, Path(directory), recording)
    return entries


def _record(
    name: str, release: Mapping[str, str], directory: Path, recording: Path
) -> dict[str, Any]:
    count, acknowledged = ARCHIVES[name], 0
    nodes = {"nodes": count, "data_dir": directory, "environment": release}
    with Cluster(*WITHOUT_DELAYS, *LONG_TIMEOUTS, **nodes) as cluster:
        topics.fill(cluster.bootstrap_servers)
        written = read_content(cluster.bootstrap_servers, topics.GROUPS)
        if name == "lone-killed":
            acknowledged = _kill_under_load(cluster)
            _tear(directory / "node-1/torn-0" / FIRST_SEGMENT)
        else:
            assert cluster.stop() == [0] * count, cluster.log
    pack(directory, recording / f"{name}.tar.gz")
    resend = [_first_batch(directory, "idempotent")] if count == 1 else []

    # Later versions must find what the release itself finds after a restart.
    with Cluster(*NO_EXPIRY, *LONG_TIMEOUTS, **nodes) as cluster:
        content = read_content(cluster.bootstrap_servers, topics.GROUPS)
    assert content["topics"]["busy"]["partitions"]["0"]["records"] >= acknowledged
    for kind, entries in written.items():
        for key in entries.keys() - {"busy", "compacted"}:
            before, after = entries[key], content[kind].get(key)
            assert before == after, f"a restart has changed {key} from {before} to {after}"
    return {"nodes": count, "content": content, "resend": resend}


def _kill_under_load(cluster: Cluster) -> int:
    """Kill the nodes while a producer writes; return the number of acknowledged records."""
    options = {"enable.idempotence": True, "linger.ms": 0, "batch.num.messages": 10, "log_level": 0}
    producer = confluent.Producer({"bootstrap.servers": cluster.bootstrap_servers, **options})
    results = []

    def write_more() -> bool:
        producer.poll(0)
        while len(producer) < 500:
            producer.produce(
                "busy", b"load " * 10, on_delivery=lambda error, _: results.append(error is None)
            )
        return sum(results) >= RECORDS_BEFORE_KILL

    block_until(write_more)
    cluster.kill()
    producer.purge()
    producer.flush()
    return sum(results)


def _tear(segment: Path) -> None:
    """Append the beginning of a batch. A power cut can leave that, but a kill cannot."""
    data = segment.read_bytes()
    segment.write_bytes(data + topics.RECORDS.to_bytes(8) + data[8:70])


def _first_batch(directory: Path, topic: str) -> dict[str, Any]:
    """Return a stored batch, which a test sends again to see that its producer is still known."""
    data = (directory / f"node-1/{topic}-0" / FIRST_SEGMENT).read_bytes()
    batch = data[: 12 + int.from_bytes(data[8:12])]  # The length follows the base offset.
    return {"topic": topic, "partition": 0, "offset": 0, "batch": base64.b64encode(batch).decode()}
