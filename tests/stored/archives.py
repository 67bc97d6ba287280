"""The stored data directories of earlier releases."""

import subprocess
from pathlib import Path

from ..support.agreement import Cluster

RELEASES = Path(__file__).parent
CENTURY_MS = 100 * 365 * 86_400_000
NO_EXPIRY = {
    "log.retention.ms": -1,
    "log.retention.check.interval.ms": CENTURY_MS,
    "log.cleaner.enable": "false",
    "offsets.retention.minutes": CENTURY_MS // 60_000,
    "producer.id.expiration.ms": 2**31 - 1,
    "transactional.id.expiration.ms": 2**31 - 1,
    # Expired producers are removed with a checkpoint.
    "log.flush.offset.checkpoint.interval.ms": 3_600_000,
}
"""The archives grow old, and what is in them must not expire."""
NODES = {"tasks-lone": 1, "tasks-cluster": 3}


def cluster_of(release: str, archive: str, directory: Path) -> Cluster:
    """Unpack an archive, and return the cluster that serves it."""
    path = RELEASES / release / f"{archive}.tar.gz"
    subprocess.run(["tar", "-xf", path, "-C", directory], check=True)
    options = [part for key, value in NO_EXPIRY.items() for part in ("-c", f"{key}={value}")]
    return Cluster(*options, nodes=NODES[archive], data_dir=directory)
