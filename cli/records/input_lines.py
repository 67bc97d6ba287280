"""Reads the input of `minikafka produce` as lines of bytes.

    pipe, terminal or file -> chunks -> UTF-8 -> lines

Lines end with LF or CR LF. A CR alone ends a line only in text without any LF, such as a file
from classic Mac OS; elsewhere it is data. Pipes and terminals are read without blocking the event
loop, so that the producer can send while the command waits for input.
"""

import codecs
import re
from collections.abc import AsyncIterator
from typing import Final

import webencodings

from ...hosting.system.terminal import cuts_long_lines, discard_input, read_chunks
from ..failure import Failure

READ_BYTES: Final = 128 << 10
MAX_LINE_BYTES: Final = 16 << 20
TERMINAL_LINE_BYTES: Final = 4095
"""A terminal of Linux drops the rest of a longer line, and tells no program about it."""
FOR_BINARY_DATA: Final = (
    'To write binary data as one record, pass {"value": {"base64": "..."}} with --input-format '
    "json; --raw accepts any bytes, but ends a record at each newline byte"
)
MAX_MARK_BYTES: Final = len(codecs.BOM_UTF8)
_CONTROL: Final = re.compile(rb"[\x00-\x08]")
_LF_OR_BINARY: Final = re.compile(rb"[\n\x00-\x08]")


async def line_batches(
    descriptor: int,
    *,
    is_raw: bool = False,
    allows_binary: bool = False,
    max_bytes: int = MAX_LINE_BYTES,
) -> AsyncIterator[list[bytes]]:
    """Yield the lines of each read from a file descriptor, without their line ends.

    Raises Failure for a line longer than `max_bytes`, for one that the terminal has cut, and for
    input that is binary or cannot be decoded.
    """
    chunks = _chunks(descriptor)
    rest = bytearray()
    if not is_raw:
        chunks = _with_newlines(_in_utf_8(chunks), max_bytes, allows_binary)
    async for chunk in chunks:
        rest += chunk
        if b"\n" in chunk:
            text = bytes(rest)
            if not is_raw and b"\r" in text:  # The search for one byte is much faster.
                text = text.replace(b"\r\n", b"\n")
            lines = text.split(b"\n")
            rest = bytearray(lines.pop())
            yield lines
        if len(rest) > max_bytes:
            raise Failure(
                f"a line is longer than {max_bytes} bytes: the input needs a newline after "
                "each record"
            )
    if rest:
        yield [bytes(rest)]


async def _with_newlines(
    chunks: AsyncIterator[bytes], max_bytes: int, allows_binary: bool
) -> AsyncIterator[bytes]:
    """Replace CR by LF if the input has no LF where its first line must have ended.

    Raises Failure if the chunks up to there are binary.
    """
    start: list[bytes] = []
    size_bytes, line_end = 0, b"\r"
    async for chunk in chunks:
        start.append(chunk)
        size_bytes += len(chunk)
        if _LF_OR_BINARY.search(chunk):
            line_end = b"\n"
        if line_end == b"\n" or size_bytes > max_bytes:
            break
    if not allows_binary and _is_binary(b"".join(start)):
        raise Failure(
            "the input is binary, or UTF-16 without a byte order mark. Save text as UTF-8, and "
            "unpack a compressed file first, as in "
            f"`gzip -dc FILE | minikafka produce ...`. {FOR_BINARY_DATA}"
        )
    for chunk in start:
        yield chunk.replace(line_end, b"\n")
    async for chunk in chunks:
        yield chunk if line_end == b"\n" else chunk.replace(line_end, b"\n")


def _is_binary(start: bytes) -> bool:
    """Text has no NUL. It may have other control characters, or not be UTF-8, but hardly both."""
    if b"\0" in start or not _CONTROL.search(start):
        return b"\0" in start
    try:
        codecs.getincrementaldecoder("utf-8")().decode(start)
    except UnicodeDecodeError:
        return True
    return False


async def _chunks(descriptor: int) -> AsyncIterator[bytes]:
    """Read the file descriptor until its end."""
    async for chunk in read_chunks(descriptor, READ_BYTES):
        if cuts_long_lines(descriptor) and len(chunk.removesuffix(b"\n")) >= TERMINAL_LINE_BYTES:
            discard_input(descriptor)  # The shell would run the other lines.
            raise Failure(
                f"the terminal cuts a line after {TERMINAL_LINE_BYTES} bytes, so this line and the "
                "following ones were not written: use --file or a pipe"
            )
        yield chunk


async def _in_utf_8(chunks: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    """Convert UTF-16 to UTF-8, and remove a byte order mark; other bytes stay as they are."""
    start = b""
    async for chunk in chunks:
        start += chunk
        if len(start) >= MAX_MARK_BYTES or b"\n" in start:  # A short line must not wait for more.
            break
    _, encoding = webencodings.decode(start[:MAX_MARK_BYTES], "utf-8")
    if encoding.name == "utf-8":
        yield start.removeprefix(codecs.BOM_UTF8)
        async for chunk in chunks:
            yield chunk
        return
    decoder = webencodings.IncrementalDecoder("utf-8", errors="strict")
    try:
        yield decoder.decode(start).encode()
        async for chunk in chunks:
            yield decoder.decode(chunk).encode()
        decoder.decode(b"", final=True)
    except UnicodeDecodeError as error:
        raise Failure(
            "the input begins with a UTF-16 byte order mark, but is not valid UTF-16 "
            f"({error.reason}): save it as UTF-8. {FOR_BINARY_DATA}"
        ) from error
