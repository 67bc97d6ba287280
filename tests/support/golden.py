"""Golden scripts: a text file beside a test, with scenes of commands and what comes of them.

    # a follower dies: the leader epoch stays
    fence 3         1      1 2 3           1 2     -     -    0 1

    # the next scene ...

A test plays the commands of a scene, and the result must equal the text. MINIKAFKA_REWRITE=1 makes
the tests write their results to the files instead; review them with `git diff`.
"""

import os
from difflib import unified_diff
from pathlib import Path
from typing import NamedTuple

import pytest

IS_REWRITING = bool(os.environ.get("MINIKAFKA_REWRITE"))


class Scene(NamedTuple):
    """One part of a golden script."""

    file: Path
    title: str
    text: str

    def check(self, result: str) -> None:
        """Compare a result with the text, or write it."""
        if IS_REWRITING:
            old, new = (f"# {self.title}\n{text}\n" for text in (self.text, result))
            self.file.write_text(self.file.read_text().replace(old, new))
        elif result != self.text:
            difference = unified_diff(self.text.splitlines(), result.splitlines(), lineterm="")
            pytest.fail("\n".join([self.title, *difference]), pytrace=False)


def scenes(*files: Path) -> pytest.MarkDecorator:
    """Run a test once for each scene of these files: its argument `scene`."""
    parts: list[Scene] = []
    for file in files:
        for part in file.read_text().removeprefix("# ").split("\n\n# "):
            title, _, text = part.partition("\n")
            parts.append(Scene(file, title, text.rstrip("\n")))
    return pytest.mark.parametrize("scene", parts, ids=[each.title for each in parts])
