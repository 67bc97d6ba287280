"""Turns the bytes of a user's file into text. PURE.

A file is in UTF-8, unless it begins with the byte order mark of UTF-16, as those from PowerShell
and Excel do. Nothing is guessed: a wrong guess would silently change a password.
"""

from collections.abc import Iterable, Iterator
from io import IncrementalNewlineDecoder
from itertools import chain


def decode(data: bytes, file: object) -> str:
    """Return the text with LF as its line ends; raises ValueError, which never quotes the text.

    `file` is the path, or other words for the file in that error.
    """
    return "".join(decode_chunks([data], file))


def decode_chunks(chunks: Iterable[bytes], file: object) -> Iterator[str]:
    """Yield the text of `decode` in parts, for a file that may be too large for the memory."""
    import webencodings  # Imported on use: most nodes start without a file.

    error = ValueError(f"{file} is not text in UTF-8: save it as UTF-8")
    decoder = webencodings.IncrementalDecoder("utf-8", errors="strict")
    line_ends = IncrementalNewlineDecoder(None, translate=True)
    for chunk in chain(filter(None, chunks), [b""]):
        try:
            text = decoder.decode(chunk, final=not chunk)
        except UnicodeDecodeError:
            raise error from None
        if "\0" in text:  # UTF-16 without a mark can be valid UTF-8, with a NUL beside each letter.
            raise error
        yield line_ends.decode(text, final=not chunk)
