"""The stored data directories of earlier releases."""

import subprocess
import tarfile
from pathlib import Path

from minikafka.broker.log.checkpoints import META_PROPERTIES
from minikafka.broker.log.reserve import RESERVED_SPACE

from ..support.agreement import Cluster
from ..support.releases import STORED

CENTURY_MS = 100 * 365 * 86_400_000
_NO_EXPIRY = {
    "log.retention.ms": -1,
    "log.retention.check.interval.ms": CENTURY_MS,
    "log.cleaner.enable": "false",
    "offsets.retention.minutes": CENTURY_MS // 60_000,
    "producer.id.expiration.ms": 2**31 - 1,
    "transactional.id.expiration.ms": 2**31 - 1,
    # Expired producers are removed with a checkpoint.
    "log.flush.offset.checkpoint.interval.ms": 3_600_000,
}
NO_EXPIRY = [f"-c{key}={value}" for key, value in _NO_EXPIRY.items()]
"""Options for nodes: the archives grow old, and what is in them must not expire."""
NODES = {"tasks-lone": 1, "tasks-cluster": 3}


def pack(directory: Path, archive: Path) -> None:
    """Write the data directories in `directory` to an archive; their nodes must have ended."""
    for reserve in directory.glob(f"*/{RESERVED_SPACE}"):
        reserve.write_bytes(bytes(reserve.stat().st_size))  # Random bytes do not compress.
    with tarfile.open(archive, "w:gz") as tar:
        for file in sorted(directory.glob(f"*/{META_PROPERTIES}")):
            tar.add(file.parent, file.parent.name, filter=_without_owner)


def _without_owner(member: tarfile.TarInfo) -> tarfile.TarInfo:
    member.uid = member.gid = 0
    member.uname = member.gname = ""
    return member


def extract(release: str, archive: str, directory: Path) -> None:
    """Unpack an archive of a release."""
    path = STORED / release / f"{archive}.tar.gz"
    subprocess.run(["tar", "-xf", path, "-C", directory], check=True)


def cluster_of(release: str, archive: str, directory: Path) -> Cluster:
    """Unpack an archive, and return the cluster that serves it."""
    extract(release, archive, directory)
    return Cluster(*NO_EXPIRY, nodes=NODES[archive], data_dir=directory)
