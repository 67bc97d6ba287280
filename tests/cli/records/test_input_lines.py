"""Reading lines of bytes from pipes and files."""

import asyncio
import bz2
import gzip
import io
import lzma
import os
import shutil
import sys
from contextlib import aclosing
from functools import partial
from pathlib import Path

import fastavro
import pytest

from minikafka.cli import command
from minikafka.cli.failure import Failure
from minikafka.cli.records.input_lines import READ_BYTES, line_batches
from minikafka.protocol.compression import CompressionType, compress

from ...support.waiting import DEADLINE_S


async def byte_lines(descriptor: int, **options):
    async with aclosing(line_batches(descriptor, **options)) as batches:
        async for lines in batches:
            for line in lines:
                yield line


async def _read(path: Path, **options) -> list[bytes]:
    with path.open("rb") as file:
        return [line async for line in byte_lines(file.fileno(), **options)]


@pytest.mark.parametrize(
    ("text", "lines"),
    [
        (b"", []),
        (b"a\nb\n", [b"a", b"b"]),
        (b"a\nb", [b"a", b"b"]),
        (b"\n\na\r\n", [b"", b"", b"a"]),
        (b"x" * 300_000 + b"\ny", [b"x" * 300_000, b"y"]),
    ],
    ids=["empty", "lines", "no last newline", "empty lines", "longer than a read"],
)
async def test_a_file_is_split_at_its_newlines(
    tmp_path: Path, text: bytes, lines: list[bytes]
) -> None:
    path = tmp_path / "lines"
    path.write_bytes(text)
    assert await _read(path) == lines


async def test_a_line_from_a_pipe_arrives_before_its_end_without_blocking_the_loop() -> None:
    reader, writer = os.pipe()
    try:
        lines = byte_lines(reader)
        os.write(writer, b"first\nsec")
        assert await anext(lines) == b"first"
        second = asyncio.ensure_future(anext(lines))
        await asyncio.sleep(0)
        assert not second.done()
        os.write(writer, b"ond\n")
        assert await second == b"second"
        await lines.aclose()
    finally:
        os.close(reader)
        os.close(writer)


def test_a_terminal_or_pipe_blocks_again_after_reading() -> None:
    """Other programs of a script share it, and most cannot read without blocking."""

    async def read_lines() -> list[bytes]:
        return [line async for line in byte_lines(reader)]

    reader, writer = os.pipe()
    try:
        os.write(writer, b"line\n")
        os.close(writer)
        assert command.run(read_lines()) == [b"line"]
        assert os.get_blocking(reader)
    finally:
        os.close(reader)


async def test_a_line_above_the_limit_is_rejected(tmp_path: Path) -> None:
    path = tmp_path / "lines"
    path.write_bytes(b"x" * 11)
    with pytest.raises(Failure, match="longer than 10 bytes"):
        await _read(path, max_bytes=10)


@pytest.mark.parametrize(
    ("text", "lines"),
    [
        (b"a\r\rb\r", [b"a", b"", b"b"]),
        ("a\rb".encode("utf-16"), [b"a", b"b"]),
        (b"abc\r" * 100_000, [b"abc"] * 100_000),
        (b"a\rb\nc\rd", [b"a\rb", b"c\rd"]),
        (b"\x08\r\x01", [b"\x08\r\x01"]),
        (b"x" * (READ_BYTES - 1) + b"\r\ny", [b"x" * (READ_BYTES - 1), b"y"]),
    ],
    ids=["CR", "UTF-16", "longer than a line may be", "CR as data", "binary", "CR LF in two reads"],
)
async def test_cr_ends_a_line_in_a_file_without_lf(
    tmp_path: Path, text: bytes, lines: list[bytes]
) -> None:
    path = tmp_path / "lines"
    path.write_bytes(text)
    assert await _read(path, max_bytes=200_000) == lines
    assert await _read(path, is_raw=True) == text.split(b"\n")


@pytest.mark.parametrize(
    ("text", "lines"),
    [
        ("\ufeffé\r\n\r\nb".encode(), ["é", "", "b"]),
        ("é\r\nb\r\n".encode("utf-16"), ["é", "b"]),
        (b"\xfe\xff" + "é\nb\n".encode("utf-16be"), ["é", "b"]),
        (("é" * 200_000 + "\n").encode("utf-16"), ["é" * 200_000]),
    ],
    ids=["UTF-8 with a byte order mark", "UTF-16", "big-endian UTF-16", "in several reads"],
)
async def test_all_encodings_and_line_ends_give_the_same_lines(
    tmp_path: Path, text: bytes, lines: list[str]
) -> None:
    path = tmp_path / "lines"
    path.write_bytes(text)
    assert [line.decode() for line in await _read(path)] == lines


@pytest.mark.posix
@pytest.mark.parametrize("line", [b"", b"a", b"\xff"])
async def test_a_short_first_line_does_not_wait_for_more_input(line: bytes) -> None:
    source, sink = os.pipe()
    os.write(sink, line + b"\n")
    batches = line_batches(source)
    try:
        async with asyncio.timeout(DEADLINE_S):
            assert await anext(batches) == [line]
    finally:
        os.close(sink)
        assert [each async for each in batches] == []
        os.close(source)


async def test_raw_lines_keep_every_byte(tmp_path: Path) -> None:
    path = tmp_path / "lines"
    path.write_bytes(b"\xef\xbb\xbfa\r\n\xff\xfe\n")
    assert await _read(path, is_raw=True) == [b"\xef\xbb\xbfa\r", b"\xff\xfe"]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("text\n".encode("utf-16le"), "without a byte order mark. Save text as UTF-8"),
        (b"\xff\xfea\n\x00", "is not valid UTF-16"),
    ],
)
async def test_text_that_cannot_be_decoded_is_rejected_with_a_remedy(
    tmp_path: Path, text: bytes, message: str
) -> None:
    path = tmp_path / "lines"
    path.write_bytes(text)
    with pytest.raises(Failure, match=message) as refused:
        await _read(path)
    assert "--raw" in str(refused.value)


@pytest.mark.skipif(sys.platform != "linux", reason="other terminals refuse the keys instead")
async def test_a_line_that_the_terminal_has_cut_is_refused():
    keyboard, terminal = os.openpty()
    lines = byte_lines(terminal)
    try:
        os.write(keyboard, b"x" * 4094 + b"\n")
        assert await anext(lines) == b"x" * 4094
        os.write(keyboard, b"x" * 5000 + b"\n")
        with pytest.raises(Failure, match="4095"):
            await anext(lines)
    finally:
        os.close(keyboard)
        os.close(terminal)


TEXT = b"".join(b'{"id": %d}\n' % number for number in range(2000))


def _archive(kind: str, tmp_path: Path) -> bytes:
    (tmp_path / "orders.jsonl").write_bytes(TEXT)
    made = shutil.make_archive(str(tmp_path / "orders"), kind, tmp_path, "orders.jsonl")
    return Path(made).read_bytes()


def _avro_container() -> bytes:
    file = io.BytesIO()
    fastavro.writer(file, "int", range(2000))
    return file.getvalue()


BINARY = {
    "gzip": lambda _: gzip.compress(TEXT),
    "bzip2": lambda _: bz2.compress(TEXT),
    "xz": lambda _: lzma.compress(TEXT),
    "zstd": lambda _: compress(CompressionType.zstd, TEXT),
    "lz4": lambda _: compress(CompressionType.lz4, TEXT),
    "zip": partial(_archive, "zip"),
    "tar": partial(_archive, "tar"),
    "Avro": lambda _: _avro_container(),
    "PNG": lambda _: b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR",
    "without NUL": lambda _: b"\x08\x96\x01\n\x02hi",
    "UTF-32": lambda _: "a\n".encode("utf-32"),
}


@pytest.mark.parametrize("kind", BINARY)
async def test_binary_input_is_refused_before_its_first_line(tmp_path: Path, kind: str) -> None:
    path, data = tmp_path / "input", BINARY[kind](tmp_path)
    path.write_bytes(data)
    with path.open("rb") as file, pytest.raises(Failure, match="binary"):
        await anext(byte_lines(file.fileno()))
    assert b"\n".join(await _read(path, is_raw=True)) == data.removesuffix(b"\n")


@pytest.mark.parametrize(
    "line",
    [
        b"PAR1 is a gene",
        b"BZh9",
        b"PK",
        b"Obj",
        b"m" * 257 + b"ustard",
        b"8=FIX\x019=5",
        b"s\xfc\xdf",
    ],
)
async def test_text_that_resembles_a_signature_is_read(tmp_path: Path, line: bytes) -> None:
    (tmp_path / "input").write_bytes(line + b"\n")
    assert await _read(tmp_path / "input") == [line]
