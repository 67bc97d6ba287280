"""Copies the course into a reader's folder, for `minikafka tutorial copy`.

    00_use_it.ipynb, ...   the chapters and pages of one language, with their figures/
    demos/                 small programs
    manual/                the glossary, and the other pages of docs/, to which the chapters link

A copy has no output, so that readers see only their own results. Its links lead to the copied
files. A link to another file, such as one from the manual to the source code, becomes plain text.
"""

import json
import os
import posixpath
import re
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Final

from ...hosting.installation import is_installed
from ...registry.formats.parsing import PACKAGES as REGISTRY_PACKAGES

COURSE: Final = Path(os.path.abspath(__file__)).parent.parent
LANGUAGES: Final = {"en": COURSE, "ko": COURSE / "ko"}
DEMOS: Final = COURSE / "demos"
MANUAL: Final = COURSE.parent / "docs"
PAGES: Final = ("README.md", "choosing_values.md", "interview_questions.md")
PACKAGES: Final = {
    "jupyterlab": "jupyterlab",
    "matplotlib": "matplotlib",
    "confluent_kafka": "confluent-kafka",
    "kafka": "kafka-python",
    "aiohttp": "aiohttp",
    "markdown_it": "markdown-it-py",
    "sqlalchemy": "sqlalchemy",
    "prometheus_client": "prometheus-client",
    "fastavro": "confluent-kafka[avro]",
    **{module: package for package, module in REGISTRY_PACKAGES.items()},
}
"""The modules that the notebooks need, and their packages."""
LINK: Final = re.compile(
    r"^```(?s:.*?)^```|`[^`\n]+`"  # Code may look like a link.
    r"|(?P<mark>!?)\[(?P<words>[^\[\]]+)\]\((?!https?:)(?P<path>[^)#\s]*)#?(?P<anchor>[^)\s]*)\)",
    re.MULTILINE,
)
OTHER_LANGUAGE: Final = re.compile(r"^\[(English|한국어)\]\(\S+\)\n\n", re.MULTILINE)
HEADING: Final = re.compile(r"^#+ (.+)$", re.MULTILINE)


def copy_course(directory: Path, language: str) -> tuple[list[str], list[str]]:
    """Write the files that the directory lacks; return their names, and those of the others.

    Raises OSError.
    """
    names = _names(language)
    kept = [name for name in names.values() if os.path.lexists(directory / name)]
    written = {file: name for file, name in names.items() if name not in kept}
    for file, name in written.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        try:
            (directory / name).write_bytes(_content(file, names))
        except OSError:
            (directory / name).unlink(missing_ok=True)  # The next attempt would keep a part.
            raise
    return [*written.values()], kept


def missing_packages() -> list[str]:
    """Return the packages that the notebooks need and this environment lacks."""
    return [package for module, package in PACKAGES.items() if not is_installed(module)]


def _names(language: str) -> dict[Path, str]:
    """Return the files to copy, each with its path in the copy."""
    parts = (
        (LANGUAGES[language], "", ("[0-9]*.ipynb", "figures/*.svg", *PAGES)),
        (COURSE, "", ("small_broker.py",)),
        (DEMOS, "demos/", ("*.md", "**/*.py")),
        (MANUAL, "manual/", ("**/*.md", "**/*.png")),
    )
    return {
        file: prefix + file.relative_to(folder).as_posix()
        for folder, prefix, patterns in parts
        for pattern in patterns
        for file in sorted(folder.glob(pattern))
    }


def _content(file: Path, names: Mapping[Path, str]) -> bytes:
    if file.suffix in (".png", ".svg"):
        return file.read_bytes()
    text = file.read_text(encoding="utf-8")
    if file.suffix == ".ipynb":
        return _notebook(text, file, names).encode()
    if names[file] in PAGES:
        text = OTHER_LANGUAGE.sub("", text)
    if DEMOS in file.parents:
        text = text.replace("tutorials/demos/", "demos/")
    return (_with_local_links(text, file, names) if file.suffix == ".md" else text).encode()


def _notebook(text: str, file: Path, names: Mapping[Path, str]) -> str:
    notebook = json.loads(text)
    for cell in notebook["cells"]:
        if cell["cell_type"] == "code":
            cell.update(outputs=[], execution_count=None)
        else:
            # The sources mark quoted code as `py`, a name that JupyterLab does not highlight.
            source = "".join(cell["source"]).replace("```py\n", "```python\n")
            cell["source"] = _with_local_links(source, file, names)
    return json.dumps(notebook, ensure_ascii=False, indent=1) + "\n"


def _with_local_links(text: str, file: Path, names: Mapping[Path, str]) -> str:
    """Return Markdown from `file`, with links for its place in the copy."""

    def replaced(link: re.Match[str]) -> str:
        mark, words, path, anchor = link.groups()
        if words is None:
            return link[0]
        target = Path(os.path.normpath(file.parent / path)) if path else file
        name = names.get(target)
        if name is None and DEMOS in target.parents and target.is_dir():
            name = target.relative_to(COURSE).as_posix()
        elif name is None and target.parent in LANGUAGES.values() and target.name in names.values():
            name, anchor = target.name, ""  # The copy has this chapter in the other language.
        if name is None:
            return words
        # Even a link within a file names it: only then does JupyterLab look for a cell.
        path = posixpath.relpath(f"/{name}", posixpath.dirname(f"/{names[file]}"))
        anchor = anchor and "#" + _jupyter_anchors(target).get(anchor, anchor)
        return f"{mark}[{words}]({path}{anchor})"

    return LINK.sub(replaced, text)


@cache
def _jupyter_anchors(file: Path) -> dict[str, str]:
    """Map GitHub's anchor of each heading to one for JupyterLab.

    In a notebook, that is the heading's cell, because JupyterLab does not find Korean headings.
    """
    text = file.read_text(encoding="utf-8")
    if file.suffix != ".ipynb":
        return _heading_anchors(text)
    return {
        anchor: f"cell-id={cell['id']}"
        for cell in json.loads(text)["cells"]
        if cell["cell_type"] == "markdown"
        for anchor in _heading_anchors("".join(cell["source"]))
    }


def _heading_anchors(text: str) -> dict[str, str]:
    """Map GitHub's anchor of each heading to JupyterLab's, which keeps capitals and punctuation."""
    anchors = (title.replace("`", "").replace(" ", "-") for title in HEADING.findall(text))
    return {
        re.sub(r"[^\w-]", "", each.lower()): each.replace("(", "%28").replace(")", "%29")
        for each in anchors
    }
