"""The decisions of the nodes have Korean sentences in the web UI."""

import ast
import re
from collections.abc import Iterable, Iterator
from pathlib import Path

import pytest

PACKAGE = Path(__file__).parents[2]
SENTENCES = PACKAGE / "ui" / "static" / "texts" / "ko.sentences.js"
SENTENCE = re.compile(r'^  "(.+?)":', re.MULTILINE)
PLACEHOLDER = re.compile(r"%[\d.]*[a-z]|\{\}")
BETWEEN_PHRASES = re.compile(r"%[\d.]*[a-z]|\{\w*\}|: ")
WORDS = re.compile(r"[a-z]{2}.* |.* [a-z]{2}")


def test_every_decision_has_a_korean_sentence():
    known = SENTENCE.findall(SENTENCES.read_text())
    decisions = {
        *texts_of("broker/controller/cluster_log.py"),
        *texts_of("broker/group/classic/group.py"),
        *texts_of("broker/share/events.py"),
    }
    parts = {part.strip(" ,;:") for text in decisions for part in PLACEHOLDER.split(text)}
    missing = [part for part in sorted(parts) if not any(part in each for each in known)]
    assert missing == [], f"add these texts to {SENTENCES.relative_to(PACKAGE)}"


def test_the_phrases_of_a_log_line_are_translated_whole():
    """A line that has lost some words is still a part of its old sentence, but does not match."""

    def phrases(texts: Iterable[str]) -> set[str]:
        return {part.strip() for text in texts for part in BETWEEN_PHRASES.split(text)}

    missing = phrases(logged_decisions()) - phrases(SENTENCE.findall(SENTENCES.read_text()))
    assert not missing, f"add these texts to {SENTENCES.relative_to(PACKAGE)}"


def texts_of(file: str) -> Iterator[str]:
    """Yield the parts of sentences in a module; the others are names, types and docstrings."""
    tree = ast.parse((PACKAGE / file).read_text())
    docstrings = [node.value for node in ast.walk(tree) if isinstance(node, ast.Expr)]
    for node in ast.walk(tree):
        if isinstance(node, ast.Constant) and isinstance(node.value, str):
            is_type = "[" in node.value or "|" in node.value
            if node not in docstrings and not is_type and WORDS.search(node.value):
                yield node.value


def logged_decisions() -> Iterator[str]:
    """Yield the log lines of the level "info" in the broker."""
    for path in (PACKAGE / "broker").rglob("*.py"):
        for node in ast.walk(ast.parse(path.read_text())):
            match node:
                case ast.Call(ast.Attribute(attr="info"), [ast.Constant(str() as text), *_]):
                    yield text
                case _:
                    pass


@pytest.mark.parametrize("page", ["cluster", "flow"])
def test_a_page_has_each_text_in_both_languages(page):
    english, korean = (SENTENCES.with_name(f"{each}.{page}.js") for each in ("en", "ko"))
    assert SENTENCE.findall(english.read_text()) == SENTENCE.findall(korean.read_text())
