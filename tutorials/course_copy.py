"""Copies the notebooks into a reader's folder, for `minikafka tutorial copy`.

A copy has no output, so that readers see only their own results. The documentation is not
installed with the package, so a link to it becomes the name of its file in the repository.
"""

import json
import os
import re
from collections.abc import Collection
from pathlib import Path
from typing import Final

from ..hosting.installation import is_installed
from ..registry.formats.parsing import PACKAGES as REGISTRY_PACKAGES

LANGUAGES: Final = {"en": Path(__file__).parent, "ko": Path(__file__).parent / "ko"}
PAGES: Final = ("choosing_values.md", "interview_questions.md")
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
LINK: Final = re.compile(r"\[([^\[\]]+)\]\((?!https?:)([^)#\s]+)[^)\s]*\)")


def copy_course(directory: Path, language: str) -> tuple[list[str], list[str]]:
    """Write the files that the directory lacks; return their names, and those of the others.

    Raises OSError.
    """
    folder = LANGUAGES[language]
    names = [*sorted(path.name for path in folder.glob("[0-9]*.ipynb")), *PAGES]
    directory.mkdir(parents=True, exist_ok=True)
    kept = [name for name in names if os.path.lexists(directory / name)]
    written = [name for name in names if name not in kept]
    for name in written:
        convert = _notebook if name.endswith(".ipynb") else _with_local_links
        text = convert((folder / name).read_text(encoding="utf-8"), names)
        try:
            (directory / name).write_text(text, encoding="utf-8")
        except OSError:
            (directory / name).unlink(missing_ok=True)  # The next attempt would keep a part.
            raise
    return written, kept


def missing_packages() -> list[str]:
    """Return the packages that the notebooks need and this environment lacks."""
    return [package for module, package in PACKAGES.items() if not is_installed(module)]


def _notebook(text: str, names: Collection[str]) -> str:
    notebook = json.loads(text)
    for cell in notebook["cells"]:
        if cell["cell_type"] == "code":
            cell.update(outputs=[], execution_count=None)
        else:
            cell["source"] = _with_local_links("".join(cell["source"]), names)
    return json.dumps(notebook, ensure_ascii=False, indent=1) + "\n"


def _with_local_links(text: str, names: Collection[str]) -> str:
    """Return Markdown whose only links to files are those to `names`."""

    def replaced(link: re.Match[str]) -> str:
        words, target = link.groups()
        if target in names:
            return link[0]
        _, is_document, page = target.partition("../docs/")
        if page.startswith("glossary.") and words not in ("glossary", "용어집"):
            return f"**{words}**"  # The chapter defines the term at this place.
        return f"{words} (`docs/{page}`)" if is_document else words

    return LINK.sub(replaced, text)
