"""Translates what the checks say, sentence by sentence.

The checks are written in English, and some run in other processes. So their text is translated
where it is shown. ko/sentences.txt has each English sentence, with `{}` for its values, and below
it the Korean one, in the syntax of `str.format`. Values are translated in turn. Other text, such as
a Python error, stays as it is.
"""

import re
from functools import cache
from html import escape, unescape
from importlib.resources import files
from typing import Final

LABEL: Final = re.compile(r" *(?:\d+\. |ok  )?")
SENTENCE_END: Final = re.compile(r"(?<=[.?]) ")
HTML_TEXT: Final = re.compile(r"(?<=>)[^<]+")


def translated(text: str, language: str) -> str:
    """Return English text in the language "en" or "ko"."""
    return text if language == "en" else "\n".join(map(_line, text.split("\n")))


def translated_html(html: str, language: str) -> str:
    """Translate the text between the tags."""
    return HTML_TEXT.sub(lambda text: escape(translated(unescape(text[0]), language)), html)


@cache
def korean_sentences() -> dict[str, str]:
    """Return the Korean form of each English sentence or phrase."""
    text = (files(__name__.rpartition(".")[0]) / "ko/sentences.txt").read_text(encoding="utf-8")
    lines = [line for line in text.splitlines() if line]
    return dict(zip(lines[::2], lines[1::2], strict=True))


def _line(line: str) -> str:
    text = LABEL.sub("", line, count=1)
    if text.startswith((">", ":")):  # What the reader has printed, or the states of nodes.
        return line
    return line.removesuffix(text) + " ".join(map(_sentence, SENTENCE_END.split(text)))


def _sentence(text: str) -> str:
    for pattern, korean in _patterns():
        if found := pattern.fullmatch(text):
            return korean.format(*map(_sentence, found.groups()))
    return text


@cache
def _patterns() -> list[tuple[re.Pattern[str], str]]:
    """Return labels such as "Hint: {}" first, and then the sentences with the most fixed text."""
    sentences = korean_sentences()
    order = sorted(sentences, key=lambda it: (not it.endswith(" {}"), -len(it.replace("{}", ""))))
    return [
        (re.compile("(.*?)".join(map(re.escape, each.split("{}")))), sentences[each])
        for each in order
    ]
