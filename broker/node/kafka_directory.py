"""Recognizes a data directory that Apache Kafka has used, so that a node leaves it unchanged.

Both programs use the same file names, but neither can read the other's metadata log.

    the metadata log starts with    the directory belongs to
    a control batch                 Kafka, whose log starts with the election of a leader (KIP-595)
    any other batch                 minikafka
    nothing                         Kafka, if it wrote `meta.properties` and there are records: the
                                    metadata is in ZooKeeper, in `metadata.log.dir` or in a snapshot

So a node can use a directory that `kafka-storage format` has only prepared.
"""

import re
from glob import iglob
from typing import Final

from ...protocol.batch import crc_matches, iterate_batches, read_header
from ...protocol.primitives import ProtocolError
from ..log.checkpoints import META_PROPERTIES
from ..raft.metadata_log import METADATA_DIRECTORY
from ..raft.peers import ForeignDirectory

FIRST_SEGMENT: Final = f"{METADATA_DIRECTORY}/{0:020}.log"
READ_BYTES: Final = 64 << 10
_JAVA_DATE: Final = re.compile(rb"^#\w{3} \w{3} \d\d \d\d:\d\d:\d\d ", re.MULTILINE)
"""The comment that Java puts into every properties file."""


def refuse_kafka_directory(data_dir: str) -> None:
    """Raise ForeignDirectory if Apache Kafka has stored data in the directory. Only reads."""
    if _belongs_to_kafka(data_dir):
        raise ForeignDirectory(
            "it contains data of Apache Kafka, which minikafka cannot use: choose an empty "
            "directory with --data-dir, or a new volume for a container; `minikafka topic copy` "
            "copies topics from a running Kafka"
        )


def _belongs_to_kafka(data_dir: str) -> bool:
    if metadata := _read_start(f"{data_dir}/{FIRST_SEGMENT}"):
        return _starts_with_control_batch(metadata)
    if not _JAVA_DATE.search(_read_start(f"{data_dir}/{META_PROPERTIES}")):
        return False
    segments = iglob("*/*.log", root_dir=data_dir)
    return any(_read_start(f"{data_dir}/{each}") for each in segments)


def _starts_with_control_batch(data: bytes) -> bool:
    """Return False for a damaged batch too: log recovery has the right message for that."""
    try:
        batch = next(iterate_batches(data), b"")
        header = read_header(batch)
    except ProtocolError:
        return False
    return header.is_control and crc_matches(batch, header)


def _read_start(path: str) -> bytes:
    """Return the first bytes of a file; none after an error, which the node's start reports."""
    try:
        with open(path, "rb") as file:
            return file.read(READ_BYTES)
    except OSError:
        return b""
