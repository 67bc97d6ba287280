"""Copies the notebooks and the demos into a reader's folder, for `minikafka tutorial copy`.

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
DEMOS: Final = Path(__file__).parent / "demos"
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
    texts = _chapters(language) | _demos()
    kept = [name for name in texts if os.path.lexists(directory / name)]
    written = [name for name in texts if name not in kept]
    for name in written:
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        try:
            (directory / name).write_text(texts[name], encoding="utf-8")
        except OSError:
            (directory / name).unlink(missing_ok=True)  # The next attempt would keep a part.
            raise
    return written, kept


def missing_packages() -> list[str]:
    """Return the packages that the notebooks need and this environment lacks."""
    return [package for module, package in PACKAGES.items() if not is_installed(module)]


def _chapters(language: str) -> dict[str, str]:
    """Return the text of each notebook and page, by its name in the copy."""
    folder = LANGUAGES[language]
    names = [*sorted(path.name for path in folder.glob("[0-9]*.ipynb")), *PAGES]
    texts: dict[str, str] = {}
    for name in names:
        convert = _notebook if name.endswith(".ipynb") else _with_local_links
        texts[name] = convert((folder / name).read_text(encoding="utf-8"), names)
    return texts


def _demos() -> dict[str, str]:
    """Return the text of each file of the demos, by its path in the copy."""
    names = [path.name for path in DEMOS.iterdir()]
    texts: dict[str, str] = {}
    for path in sorted([*DEMOS.glob("*.md"), *DEMOS.rglob("*.py")]):
        text = path.read_text(encoding="utf-8").replace("tutorials/demos/", "demos/")
        name = path.relative_to(DEMOS.parent).as_posix()
        texts[name] = _with_local_links(text, names) if path.suffix == ".md" else text
    return texts


def _notebook(text: str, names: Collection[str]) -> str:
    notebook = json.loads(text)
    for cell in notebook["cells"]:
        if cell["cell_type"] == "code":
            cell.update(outputs=[], execution_count=None)
        else:
            # The sources mark quoted code as `py`, a name that JupyterLab does not highlight.
            source = "".join(cell["source"]).replace("```py\n", "```python\n")
            cell["source"] = _with_local_links(source, names)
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
