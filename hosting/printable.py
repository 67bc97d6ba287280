r"""Makes text from clients safe for a terminal, and short. PURE.

Clients choose group ids, client ids and transactional ids, and any character is valid in them. A
terminal would execute an escape sequence in such a name, and show a newline as another row.

    "billing\x1b[2J"  ->  billing\x1b[2J
"""

from typing import Final

MAX_TEXT_CHARACTERS: Final = 200


def printable(text: str) -> str:
    """Return the text with Python's escapes for control and other invisible characters."""
    if text.isprintable():
        return text
    return "".join(each if each.isprintable() else repr(each)[1:-1] for each in text)


def shortened(text: str, length: int = MAX_TEXT_CHARACTERS) -> str:
    """Return at most `length` characters, with escapes for the lone surrogates that JSON allows."""
    text = text[: length + 1].encode(errors="backslashreplace").decode()
    return text if len(text) <= length else f"{text[: length - 1]}…"
