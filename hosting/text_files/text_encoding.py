"""The encodings of text files: UTF-8 or UTF-16, with or without a byte order mark. PURE.

EF BB BF ...         UTF-8 with a byte order mark      Notepad, Excel ("CSV UTF-8")
FF FE / FE FF ...    UTF-16 with a byte order mark     Notepad, Excel ("Unicode text"), PowerShell
61 00 62 00 ...      UTF-16 without one                iconv
anything else        UTF-8
"""

from typing import Final

UTF_8: Final = "utf-8"
UTF_8_WITH_MARK: Final = "utf-8-sig"
UTF_16_WITH_MARK: Final = "utf-16"
START_BYTES: Final = 64
"""Number of bytes that `encoding_of` needs."""

_MARKS: Final = {
    b"\xef\xbb\xbf": UTF_8_WITH_MARK,
    b"\xff\xfe": UTF_16_WITH_MARK,
    b"\xfe\xff": UTF_16_WITH_MARK,
}


def encoding_of(start: bytes) -> str:
    """Return Python's name for the encoding of a text that begins with these bytes."""
    for mark, encoding in _MARKS.items():
        if start.startswith(mark):
            return encoding
    start = start[:START_BYTES]
    even, odd = start[::2], start[1::2]
    if len(start) >= 4 and not any(odd) and all(even):
        return "utf-16le"
    if len(start) >= 4 and not any(even) and all(odd):
        return "utf-16be"
    return UTF_8


def decode(text: bytes) -> str:
    """Return the text without its byte order mark; raises UnicodeDecodeError."""
    return text.decode(encoding_of(text))


def unify_line_ends(text: str) -> str:
    """Return the text with LF in place of CR LF and CR."""
    return text.replace("\r\n", "\n").replace("\r", "\n")


def is_part_of_mark(start: bytes) -> bool:
    """Return whether these bytes may be the beginning of a longer byte order mark."""
    return any(mark.startswith(start) and mark != start for mark in _MARKS)
