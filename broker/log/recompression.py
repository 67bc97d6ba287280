"""Rewriting stored lz4 batches that Java cannot read: `minikafka log recompress`.

A stored batch may have an lz4 frame with linked blocks, which Java's clients and brokers refuse
(see `protocol/compression`). Only segments with such batches are rewritten. Offsets,
timestamps, leader epochs, producer ids and sequence numbers stay the same; sizes and checksums
change. The result depends on the batches only, so replicas stay identical if each is rewritten on
its own node.

The rewritten segment replaces the old one as after a compaction (see `cleaner`), so a crash at any
time leaves the old or the new one. The node must not be running.
"""

from collections.abc import Iterator
from contextlib import suppress

from ...protocol.batch import HEADER_BYTES, read_header
from ...protocol.compression import CompressionType
from ...protocol.primitives import NO_EPOCH
from ...protocol.rewrite import is_linked, unlink_blocks
from .files import Files
from .recovery import list_segments, rewriting
from .scan import REPLAY_WINDOW_BYTES, Expectations, scan, walk
from .segment import Segment

_LZ4_FLAGS_BYTES = 8
"""How many bytes of a batch's compressed records to read, to get the flags of the lz4 frame."""


def segments_with_linked_blocks(files: Files, directory: str) -> Iterator[tuple[Segment, int]]:
    """Yield (segment, number of its batches that Java cannot read) for each such segment.

    These are lz4 batches with linked blocks. Raises CorruptLog if a segment has invalid headers.
    """
    for segment in list_segments(files, directory, Expectations()):
        file, count = segment.file, 0
        for position, header in walk(file, 0, file.size_bytes, REPLAY_WINDOW_BYTES):
            if header.compression == CompressionType.lz4:
                count += is_linked(file.pread(HEADER_BYTES + _LZ4_FLAGS_BYTES, position), header)
        if count:
            yield segment, count
        segment.rest()


def recompress_segment(files: Files, directory: str, base_offset: int) -> None:
    """Replace the segment with this base offset by one that Java can read.

    Raises CorruptLog or ProtocolError if a batch is damaged, and StorageError if the disk is full.
    In these cases the old segment stays.
    """
    old = files.open(f"{directory}/{base_offset:020d}.log")
    with rewriting(files, directory, base_offset) as new:
        for position, header in scan(old, base_offset, NO_EPOCH):
            batch = unlink_blocks(old.pread(header.size_bytes, position), header)
            new.append([(memoryview(batch), read_header(batch))])
        with suppress(FileNotFoundError):  # Most segments have no aborted transactions.
            files.flush_now(new.save_aborted(files.read_bytes(f"{old.path[:-3]}txnindex")))
