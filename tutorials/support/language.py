"""Translates what the checks say, sentence by sentence, and the labels of figures.

The checks are written in English, and some run in other processes. So their text is translated
where it is shown. ko/sentences.txt has each English sentence, with `{}` for its values, and below
it the Korean one, in the syntax of `str.format`. Values are translated in turn. Other text, such as
a Python error, stays as it is. ko/labels.txt has the labels in the same form.
"""

import re
from functools import cache
from html import escape, unescape
from importlib.resources import files
from typing import Final

LABEL: Final = re.compile(r" *(?:\d+\. |ok  )?")
SENTENCE_END: Final = re.compile(r"(?<=[.?]) ")
HTML_TEXT: Final = re.compile(r"(?<=>)[^<]+")
SVG_TEXT: Final = re.compile(r"(?<=>)[^<>]+(?=</text>)")
COLORED: Final = re.compile(r"((?:\x1b\[\d+m)+)(.*)(\x1b\[0m)")
SENTENCES: Final = "ko/sentences.txt"
FIGURE_LABELS: Final = "ko/labels.txt"


def translated(text: str, language: str) -> str:
    """Return English text in the language "en" or "ko"."""
    return text if language == "en" else "\n".join(map(_line, text.split("\n")))


def translated_html(html: str, language: str) -> str:
    """Translate the text between the tags."""
    return HTML_TEXT.sub(lambda text: escape(translated(unescape(text[0]), language)), html)


def translated_svg(svg: str, language: str) -> str:
    """Translate the labels of a figure."""
    if language == "en":
        return svg
    return SVG_TEXT.sub(lambda text: escape(_label(unescape(text[0]))), svg)


@cache
def korean_sentences(file: str = SENTENCES) -> dict[str, str]:
    """Return the Korean form of each English sentence or phrase."""
    text = (files(__name__.rsplit(".", 2)[0]) / file).read_text(encoding="utf-8")
    lines = [line for line in text.splitlines() if line]
    return dict(zip(lines[::2], lines[1::2], strict=True))


def _line(line: str) -> str:
    if colored := COLORED.fullmatch(line):
        return colored[1] + _line(colored[2]) + colored[3]
    text = LABEL.sub("", line, count=1)
    if text.startswith((">", ":")):  # What the reader has printed, or the states of nodes.
        return line
    return line.removesuffix(text) + " ".join(map(_sentence, SENTENCE_END.split(text)))


def _label(text: str) -> str:
    return text.replace(text.strip(), _sentence(text.strip(), FIGURE_LABELS))


def _sentence(text: str, file: str = SENTENCES) -> str:
    for pattern, korean in _patterns(file):
        if found := pattern.fullmatch(text):
            return korean.format(*(_sentence(each, file) for each in found.groups()))
    return text


@cache
def _patterns(file: str) -> list[tuple[re.Pattern[str], str]]:
    """Return the patterns of a file, those with the most fixed text first."""
    sentences = korean_sentences(file)
    order = sorted(sentences, key=lambda it: -len(it.replace("{}", "")))
    if file == SENTENCES:  # A prefix such as "Hint: {}" must not end up in a sentence's value.
        order.sort(key=lambda it: not it.endswith(" {}"))
    return [
        (re.compile("(.*?)".join(map(re.escape, each.split("{}")))), sentences[each])
        for each in order
    ]
