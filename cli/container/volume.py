"""Keeps a node's data in a volume, where it outlives the container.

The default data directory, `minikafka-data/node-ID`, is relative. The image's working directory is
its volume, but compose files often set another `working_dir`. The first matching row decides:

    an option names a directory                       that directory
    the working directory has the node's data         the working directory
    Bitnami's volume is mounted, and the node is new  that volume, see bitnami.py
    the working directory is at or below a mount      the working directory
    otherwise                                         the image's volume

Data is never moved, and the working directory stays, so other relative paths keep their meaning.
"""

import os
import re
from collections.abc import Iterator
from contextlib import suppress
from glob import glob
from pathlib import Path
from typing import Final, NamedTuple

from ...broker.config.broker import BrokerConfig
from ...broker.log.checkpoints import META_PROPERTIES, CorruptCheckpoint, decode_meta_properties
from ...broker.node.data_dir import data_dir_of
from ...broker.node.kafka_directory import refuse_kafka_directory
from ...broker.raft.peers import ForeignDirectory
from ...hosting.system.processes import current_user
from . import bitnami

VOLUME: Final = "var/lib/kafka/data"
DEFAULT_DATA_PARENT: Final = "minikafka-data"
MOUNT_TABLE: Final = Path("/proc/self/mountinfo")


class UnusableVolume(Exception):
    """A node cannot keep its data there; the message names the volume and a remedy."""


class Placement(NamedTuple):
    """Where a node keeps its data, and what the user has to know about that."""

    data_dir: str
    """The value for the option `data.dir`; empty for its default."""
    warnings: list[str]


def place_data(root: Path, config: BrokerConfig) -> Placement:
    """Choose the data directory, without changing any file; raises UnusableVolume."""
    chosen, warnings = config.data_dir, list[str]()
    path = Path(data_dir_of(config)).absolute()
    if not _is_on_volume(root, path):
        if _has_data(path):
            warnings.append(
                f"the data in {path} is on no volume, and is lost when the container is removed: "
                "copy it to a volume, and name the copy in KAFKA_LOG_DIRS"
            )
        elif not chosen:
            path = root / VOLUME / data_dir_of(config)
            chosen = str(path)
    _check_usable(root, path, is_default=not config.data_dir)
    if not os.path.exists(path / META_PROPERTIES):
        warnings += [
            f"this node starts empty in {path}, but {other} has earlier data; to use that, set "
            f"KAFKA_LOG_DIRS={other} and KAFKA_NODE_ID={node_id}"
            for other, node_id in _find_data(root, path)
            # The nodes of a cluster may share a volume.
            if node_id == config.node_id or node_id not in config.voter_addresses
        ]
    return Placement(chosen, warnings)


def has_default_data(root: Path) -> bool:
    """Return whether a node has used the default directory, so that Bitnami's is not for it."""
    if os.path.exists(DEFAULT_DATA_PARENT):
        return True
    return (
        os.path.exists(root / VOLUME / DEFAULT_DATA_PARENT)
        and not _is_on_volume(root, Path(DEFAULT_DATA_PARENT))
        and not os.path.exists(root / bitnami.DATA_DIR / META_PROPERTIES)
    )


def _has_data(data_dir: Path) -> bool:
    """Any file counts: a node can restore a lost meta.properties."""
    try:
        return bool(os.listdir(data_dir))
    except OSError:
        return os.path.exists(data_dir)


def _check_usable(root: Path, data_dir: Path, *, is_default: bool) -> None:
    """Raise UnusableVolume unless the node can create or use this directory."""
    existing = next((e for e in (data_dir, *data_dir.parents) if os.path.exists(e)), data_dir)
    # Kafka allows no foreign directory, such as the default one, within its own.
    if existing == (data_dir.parents[1] if is_default else data_dir):
        try:
            refuse_kafka_directory(str(existing))
        except ForeignDirectory as error:
            raise UnusableVolume(f"volume {existing}: {error}") from error
    if not os.access(existing, os.W_OK | os.X_OK):  # Docker creates a missing bind mount for root.
        user, volume = current_user(), existing if _is_on_volume(root, existing) else data_dir
        raise UnusableVolume(
            f"volume {volume}: user {user} cannot write to it: mount a folder of the host there "
            f"that belongs to this user (`sudo chown -R {user} FOLDER`), or keep the data in a "
            f"named volume at /{VOLUME}"
        )


def _find_data(root: Path, data_dir: Path) -> Iterator[tuple[Path, int]]:
    """Yield the data directories in the volumes and near `data_dir`, with their node ids."""
    places = {*_volumes(root), root / bitnami.DATA_DIR, Path.cwd(), data_dir, data_dir.parent}
    files = {
        Path(os.path.realpath(place / name))
        for place in places
        for pattern in (".", "*", f"{DEFAULT_DATA_PARENT}/*")
        for name in glob(f"{pattern}/{META_PROPERTIES}", root_dir=place)
    }
    for file in sorted(files):
        with suppress(OSError, CorruptCheckpoint, ForeignDirectory):
            refuse_kafka_directory(str(file.parent))
            yield file.parent, decode_meta_properties(file.read_bytes()).node_id


def _is_on_volume(root: Path, path: Path) -> bool:
    """Return whether a path is outside the container's own file system, which begins at `root`."""
    path = Path(os.path.realpath(path))
    return not path.is_relative_to(root.resolve()) or any(map(path.is_relative_to, _volumes(root)))


def _volumes(root: Path) -> list[Path]:
    """Return the image's volume, and all mount points below `root`; see proc_pid_mountinfo(5).

    `os.path.ismount` would miss a bind mount within one file system.
    """
    root, points = root.resolve(), list[Path]()
    with suppress(OSError):
        for line in MOUNT_TABLE.read_bytes().splitlines():
            name = re.sub(rb"\\([0-7]{3})", lambda code: bytes([int(code[1], 8)]), line.split()[4])
            points.append(Path(os.fsdecode(name)))
    return [root / VOLUME, *(each for each in points if root in each.parents)]
