"""Finds the English sentences that the checks can say, with `{}` for their values."""

import ast
import re
from collections.abc import Iterator

from minikafka.tutorials.checks.check import claims_before
from minikafka.tutorials.support.language import SENTENCE_END

from .notebooks import TUTORIALS

SPEAKERS = (
    "checker/*.py",
    "checks/*.py",
    "exercises/*.py",
    "support/kernel.py",
    "support/workshop.py",
)
LABEL = re.compile(r"^(Not yet: |Hint: )|(?<=\.)\{\}$")
SENTENCE = re.compile(r"(?!from )(?=.*[a-z]{2})(.* .*|Right)[.?]")


def sentences() -> list[str]:
    """Return the claims of the checks, and each sentence in a string that is not a docstring."""
    files = [file for pattern in SPEAKERS for file in sorted(TUTORIALS.glob(pattern))]
    texts = [text for file in files for text in _strings(ast.parse(file.read_text()))]
    lines = "\n".join([*texts, *sorted(claims_before(9))]).splitlines()
    found = (each for line in lines for each in SENTENCE_END.split(LABEL.sub("", line).strip()))
    return [*dict.fromkeys(filter(SENTENCE.fullmatch, found))]


def _strings(node: ast.AST) -> Iterator[str]:
    match node:
        case ast.Expr(ast.Constant()):
            pass
        case ast.Constant(str(text)):
            yield text
        case ast.JoinedStr(parts):
            yield "".join(each.value if isinstance(each, ast.Constant) else "{}" for each in parts)
        case _:
            for child in ast.iter_child_nodes(node):
                yield from _strings(child)
