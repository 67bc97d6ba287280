"""Tests that all codecs read what Kafka clients write, and use limited memory for any input."""

import gzip
import random
import struct
import subprocess
import sys
from collections.abc import Callable
from contextlib import suppress

import aiokafka.codec as aiokafka_codec
import cramjam
import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from minikafka.protocol.compression import (
    MAX_DECOMPRESSED_BYTES,
    CompressionType,
    TooLarge,
    compress,
    decompress,
    has_linked_blocks,
)
from minikafka.protocol.primitives import ProtocolError

from ..support import effort

CODECS = list(CompressionType)
MIB = 1024 * 1024
NOISE = random.Random(1).randbytes(MIB)


@given(st.sampled_from(CODECS), st.binary(max_size=5000), st.integers(1, 40))
def test_round_trip(codec, data, times):
    data *= times
    assert bytes(decompress(codec, memoryview(compress(codec, memoryview(data))))) == data


@pytest.mark.parametrize("name", ["gzip", "snappy", "lz4", "zstd"])
def test_aiokafka_and_minikafka_read_each_others_data(name):
    codec, data = CompressionType[name], b"some text, and the same again; " * 4000
    encode: Callable[[bytes], bytes] = getattr(aiokafka_codec, f"{name}_encode")
    decode: Callable[[bytes], bytes] = getattr(aiokafka_codec, f"{name}_decode")
    assert decompress(codec, bytes(encode(data))) == data
    assert bytes(decode(compress(codec, data))) == data


@pytest.mark.parametrize("name", ["lz4", "zstd"])
def test_several_frames_are_one_stream(name):
    codec = CompressionType[name]
    assert decompress(codec, compress(codec, b"one") + compress(codec, b"two")) == b"onetwo"


def test_several_gzip_members_are_one_stream():
    members = gzip.compress(b"one") + gzip.compress(b"two")
    assert decompress(CompressionType.gzip, members) == b"onetwo"


def _xxh32(data: bytes) -> int:
    """Return the xxHash32 of up to 15 bytes, which lz4 uses as its checksum."""
    mask, rest = 0xFFFFFFFF, len(data) % 4
    state = 374761393 + len(data)
    for (word,) in struct.iter_unpack("<I", data[: len(data) - rest]):
        state = (state + word * 3266489917) & mask
        state = ((state << 17 | state >> 15) & mask) * 668265263 & mask
    for byte in data[len(data) - rest :]:
        state = (state + byte * 374761393) & mask
        state = ((state << 11 | state >> 21) & mask) * 2654435761 & mask
    state = (state ^ state >> 15) * 2246822519 & mask
    state = (state ^ state >> 13) * 3266489917 & mask
    return state ^ state >> 16


@pytest.mark.parametrize("block_checksum", [False, True])
@pytest.mark.parametrize("content_checksum", [False, True])
def test_an_lz4_frame_without_content_size_is_read(block_checksum, content_checksum):
    """The frame has one uncompressed block, and follows the description of the format."""
    flags = 0x60 | block_checksum << 4 | content_checksum << 2
    descriptor = bytes((flags, 0x40))
    frame = struct.pack("<I", 0x184D2204) + descriptor + bytes((_xxh32(descriptor) >> 8 & 0xFF,))
    frame += struct.pack("<I", 0x80000000 | 5) + b"hello"
    if block_checksum:
        frame += struct.pack("<I", _xxh32(b"hello"))
    frame += bytes(4)
    if content_checksum:
        frame += struct.pack("<I", _xxh32(b"hello"))
    assert decompress(CompressionType.lz4, frame) == b"hello"
    if block_checksum:
        with pytest.raises(ProtocolError):
            decompress(CompressionType.lz4, frame.replace(b"hello", b"jello"))


@pytest.mark.parametrize(
    ("size_bytes", "header"),
    [
        (0, "604082"),
        (64 * 1024, "604082"),
        (64 * 1024 + 1, "6050fb"),
        (256 * 1024 + 1, "606051"),
        (MIB + 1, "607073"),
        (5 * MIB, "607073"),
    ],
)
def test_lz4_frames_have_the_flags_that_java_reads(size_bytes, header):
    """They have version 1, independent blocks of the smallest sufficient size, and no checksum."""
    data = (NOISE + bytes(4 * MIB))[:size_bytes]
    frame = compress(CompressionType.lz4, data)
    assert frame[:7].hex() == "04224d18" + header
    assert frame[6] == _xxh32(frame[4:6]) >> 8 & 0xFF
    assert decompress(CompressionType.lz4, frame) == data


def test_linked_blocks_are_detected():
    assert has_linked_blocks(bytes(cramjam.lz4.compress(b"x" * 100)))
    assert not has_linked_blocks(compress(CompressionType.lz4, b"x" * 100))
    assert not has_linked_blocks(b"\x04\x22\x4d\x18")
    assert not has_linked_blocks(compress(CompressionType.zstd, b"x" * 100))


@pytest.mark.parametrize(
    ("codec", "levels"),
    [
        (CompressionType.gzip, (1, -1, 9)),
        (CompressionType.lz4, (9, 3, 17)),
        (CompressionType.zstd, (-131072, 3, 22)),
    ],
)
def test_a_higher_level_compresses_better(codec, levels):
    data = b"".join(b"user %d: %d\n" % (number % 77, number**3) for number in range(9000))
    packed = [compress(codec, data, level) for level in levels]
    assert [decompress(codec, each) for each in packed] == [data] * 3
    assert len(packed[0]) > len(packed[1]) > len(packed[2])
    assert compress(codec, data) in packed


@given(st.binary(max_size=200_000))
@settings(max_examples=effort.scaled(20))
@example(b"")
@example(b"x" * 32 * 1024)
@example(b"x" * (32 * 1024 + 1))
def test_snappy_reads_raw_blocks_and_writes_xerial_frames(data):
    assert decompress(CompressionType.snappy, bytes(cramjam.snappy.compress_raw(data))) == data
    framed = compress(CompressionType.snappy, data)
    assert framed[:16] == b"\x82SNAPPY\x00\x00\x00\x00\x01\x00\x00\x00\x01"
    assert decompress(CompressionType.snappy, framed) == data


def _bomb(name: str, size_bytes: int, noise: bytes = b"") -> bytes:
    """Return compressed data that expands to `size_bytes`: `noise`, followed by zeros."""
    data = noise + bytes(size_bytes - len(noise))
    if name == "raw snappy":
        return bytes(cramjam.snappy.compress_raw(data))
    return compress(CompressionType[name], data)


@pytest.mark.parametrize("name", ["lz4", "gzip", "snappy", "raw snappy", "zstd"])
def test_data_above_the_limit_is_rejected(name):
    codec = CompressionType[name.removeprefix("raw ")]
    largest = _bomb(name, MAX_DECOMPRESSED_BYTES, NOISE)
    assert len(decompress(codec, largest)) == MAX_DECOMPRESSED_BYTES
    with pytest.raises(TooLarge, match="67108864 bytes"):
        decompress(codec, _bomb(name, MAX_DECOMPRESSED_BYTES + 1, NOISE))
    with pytest.raises(TooLarge, match="1000 bytes"):
        decompress(codec, _bomb(name, 1001), max_bytes=1000)


@pytest.mark.parametrize("name", ["gzip", "snappy", "raw snappy", "lz4", "zstd"])
def test_a_high_compression_ratio_is_allowed_below_the_limit(name):
    codec = CompressionType[name.removeprefix("raw ")]
    assert decompress(codec, _bomb(name, 20_000_000)) == bytes(20_000_000)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["gzip", "snappy", "raw snappy", "lz4", "zstd"])
def test_a_decompression_bomb_of_a_gibibyte_uses_limited_memory(name):
    """A new process decompresses it, because this one may have had a higher peak before."""
    piece = _bomb(name, 64 * MIB)
    if name == "raw snappy":
        bomb = b"\xff\xff\xff\xff\x0f" + piece[4:]  # declares a size of 4 GiB
    elif name == "snappy":
        bomb = piece + piece[16:] * 15
    else:
        bomb = piece * 16
    code = (
        "import resource, sys, cramjam\n"
        "from minikafka.protocol.compression import decompress\n"
        "from minikafka.protocol.primitives import ProtocolError\n"
        "bomb = sys.stdin.buffer.read()\n"
        "before = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss\n"
        "try:\n"
        f"    decompress({CompressionType[name.removeprefix('raw ')].value}, bomb)\n"
        "except ProtocolError:\n"
        "    print(resource.getrusage(resource.RUSAGE_SELF).ru_maxrss - before)\n"
    )
    done = subprocess.run([sys.executable, "-c", code], input=bomb, capture_output=True, check=True)
    unit_bytes = 1 if sys.platform == "darwin" else 1024
    assert int(done.stdout) * unit_bytes < 150 * MIB


@given(st.sampled_from(CODECS[1:]), st.binary(max_size=300), st.integers(0, 10_000), st.binary())
@settings(max_examples=effort.scaled(300))
def test_hostile_bytes_raise_only_protocol_errors(codec, data, position, noise):
    good = bytearray(compress(codec, data))
    position %= len(good) + 1
    good[position : position + len(noise)] = noise
    for hostile in (bytes(good), noise, bytes(good[:position])):
        with suppress(ProtocolError):
            decompress(codec, hostile)


@pytest.mark.parametrize("codec", [5, 6, 7, -1, 99])
def test_an_unknown_codec_is_rejected(codec):
    with pytest.raises(ProtocolError):
        decompress(codec, b"x")
    with pytest.raises(ValueError, match="is not a valid"):
        compress(codec, b"x")


def test_without_a_codec_the_data_is_not_copied():
    data = memoryview(b"abc")
    assert decompress(CompressionType.none, data) is data
