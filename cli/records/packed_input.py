"""Recognizes compressed files, archives and containers of records by their first bytes. PURE.

Cut into lines, such a file would become a few broken records. Each signature is long enough that no
ordinary text begins with it.
"""

import re
from typing import Final, NamedTuple


class PackedFormat(NamedTuple):
    """A file format whose content has to be unpacked before it has lines."""

    name: str
    signature: bytes
    """A regular expression for the start of a file."""
    unpack: str
    """A command that prints the content of FILE."""


FORMATS: Final = (
    PackedFormat("a gzip file", rb"\x1f\x8b\x08", "gzip -dc FILE"),
    PackedFormat("a bzip2 file", rb"BZh[1-9](1AY&SY|\x17rE8P\x90)", "bzip2 -dc FILE"),
    PackedFormat("an xz file", rb"\xfd7zXZ\x00", "xz -dc FILE"),
    PackedFormat("a zstd file", rb"\x28\xb5\x2f\xfd", "zstd -dc FILE"),
    PackedFormat("an lz4 file", rb"\x04\x22\x4d\x18", "lz4 -dc FILE"),
    PackedFormat("a zip archive", rb"PK\x03\x04", "unzip -p FILE"),
    PackedFormat("a 7z archive", rb"7z\xbc\xaf\x27\x1c", "7z x -so FILE"),
    PackedFormat("a tar archive", rb".{257}ustar(\x00|  \x00)", "tar -xOf FILE"),
    PackedFormat("an Avro container", rb"Obj\x01", "fastavro FILE"),
    PackedFormat(
        "a Parquet file", rb"PAR1\x15", "duckdb -jsonlines -c \"FROM read_parquet('FILE')\""
    ),
)


def packed_format(start: bytes) -> PackedFormat | None:
    """Return the format of a file that begins with these bytes; None if it is not packed."""
    return next((each for each in FORMATS if re.match(each.signature, start, re.DOTALL)), None)
