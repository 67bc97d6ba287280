"""Pages with the source code of the broker, to which the events link.

The server only shows Python files of this package: the source that runs here, not that of a node
with another version.
"""

from collections.abc import Mapping
from functools import cache
from html import escape
from pathlib import Path
from typing import Final

PACKAGE: Final = Path(__file__).resolve().parent.parent
FOLDERS: Final = ("broker", "protocol", "transport")


def url_of(file: str, line: int) -> str | None:
    """Return the address of a line of source code; None for a file that is not shown."""
    return f"/source/{file}#L{line}" if find_source(file) else None


def find_source(file: str) -> Path | None:
    """Return the path of a source file such as "broker/node/node.py"; None for any other file."""
    return _shown_files().get(file)


@cache
def _shown_files() -> Mapping[str, Path]:
    files = (file for folder in FOLDERS for file in (PACKAGE / folder).rglob("*.py"))
    return {file.relative_to(PACKAGE).as_posix(): file for file in files}


def source_page(file: str, path: Path) -> str:
    """Return a page with numbered lines, whose ids are L1, L2, and so on."""
    lines = "".join(
        f'<li id="L{number}"><code>{escape(line)}</code></li>\n'
        for number, line in enumerate(path.read_text(encoding="utf-8").splitlines(), 1)
    )
    root = "../" * f"source/{file}".count("/")
    return (
        '<!doctype html>\n<html lang="en">\n<meta charset="utf-8">\n'
        f"<title>{escape(file)}</title>\n"
        f'<link rel="stylesheet" href="{root}static/source.css">\n<h1>{escape(file)}</h1>\n'
        f"<ol>\n{lines}</ol>\n</html>\n"
    )
