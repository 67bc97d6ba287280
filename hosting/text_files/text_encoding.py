"""Turns the bytes of a user's file into text. PURE.

A file is in UTF-8, unless it begins with the byte order mark of UTF-16, as those from PowerShell
and Excel do. Nothing is guessed: a wrong guess would silently change a password.
"""


def decode(data: bytes, file: object) -> str:
    """Return the text with LF as its line ends; raises ValueError, which never quotes the text.

    `file` is the path, or other words for the file in that error.
    """
    import webencodings  # Imported on use: most nodes start without a file.

    error = ValueError(f"{file} is not text in UTF-8: save it as UTF-8")
    try:
        text, _ = webencodings.decode(data, "utf-8", errors="strict")
    except UnicodeDecodeError:
        raise error from None
    if "\0" in text:  # UTF-16 without its mark can be valid UTF-8, with a NUL beside each letter.
        raise error
    return text.replace("\r\n", "\n").replace("\r", "\n")
