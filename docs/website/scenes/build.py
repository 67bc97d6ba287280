"""Writes the files of the scenes, and puts the scenes into the pages of the site.

    scenes/index.html, *.js, *.css   from static/
    scenes/chapters.js               the names of the chapters' pages, by number
    scenes/exercise/files.js         the naive code with which the editors start
    scenes/ui/                       the scripts and the styles of the web UI
    scenes/runtime/                  Pyodide and the Python files, which load after the click

A plain file server does not compress. So the large files are stored compressed, and the web worker
unpacks them: Python's own files with the browser's gzip, and ours with Python's xz, which is
smaller. The suffix is .gzip, because some servers make the browser unpack a .gz.
"""

import gzip
import json
import lzma
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from importlib.metadata import distribution
from io import BytesIO
from pathlib import Path, PurePosixPath
from tempfile import TemporaryDirectory
from typing import Final
from zipfile import ZipFile

from ....tutorials.checker.files import FILES, naive
from ..languages import language_of

HERE: Final = Path(__file__).parent
ROOT: Final = HERE.parents[2]
PYODIDE: Final = Path.home() / ".cache/minikafka/pyodide-314.0.8/node_modules/pyodide"
"""`make pyodide` installs it here."""
PACKAGES: Final = (
    "broker",
    "client",
    "hosting",
    "protocol",
    "registry",
    "tasks",
    "transport",
    "typed_values",
    "ui",
    "worker",
)
LIBRARIES: Final = ("msgpack", "typing-extensions")
"""The dependencies that the scenes import. msgpack also works without its C extension."""
OTHERS: Final = (
    "*.py",
    "docs/website/**/*.py",
    "testing/*.py",
    "tests/__init__.py",
    "tests/support/__init__.py",
    "tests/support/parts.py",
    "tests/sim/*.py",
)
CHECKER: Final = (
    "__init__.py",
    "tutorials/**/__init__.py",
    "tutorials/checker/*.py",
    "tutorials/checks/missing.py",
    "tutorials/support/language.py",
    "tutorials/ko/sentences.txt",
    "docs/website/**/__init__.py",
    "docs/website/scenes/exercise.py",
)

SCENE: Final = re.compile(r"^<!-- scene: ([\w-]+) -->$(?:\n!\[.*)?", re.MULTILINE)
"""The place of a scene in a document, and the picture that stands for it outside the site."""
SCENE_TITLES: Final = {"en": "A live cluster", "ko": "실행해 볼 수 있는 클러스터"}
EXERCISE: Final = re.compile(r"^<!-- exercise: (\d+)\.(\d+) -->$", re.MULTILINE)
EXERCISE_TITLES: Final = {"en": "An editor for your code", "ko": "코드 편집기"}
WIDE_PAGE: Final = "---\nhide: [navigation, toc]\n---\n\n"


def with_scenes(text: str, place: str) -> str:
    """Return a document with frames for its scenes; `place` is its path on the site."""
    page, count = SCENE.subn(
        lambda scene: _frame(f"index.html?scene={scene[1]}", place, SCENE_TITLES), text
    )
    return WIDE_PAGE + page if count else text


def with_exercises(text: str, place: str) -> str:
    """Return a chapter with an editor for each part of its exercise."""
    url = "exercise/index.html?chapter={}&amp;part={}".format
    return EXERCISE.sub(lambda part: _frame(url(*part.groups()), place, EXERCISE_TITLES), text)


def _frame(url: str, place: str, titles: dict[str, str]) -> str:
    folder, language = os.path.relpath("scenes", PurePosixPath(place).parent), language_of(place)
    return (
        f'<iframe src="{folder}/{url}&amp;language={language}" title="{titles[language]}" '
        'style="display: block; width: 100%; height: 480px; border: 0"></iframe>'
    )


def build_scenes(site: Path) -> None:
    """Write the folder `scenes` of a site. This needs Node.js, and Pyodide in PYODIDE."""
    if not PYODIDE.is_dir():
        raise SystemExit(f"Pyodide is not in {PYODIDE}: run `make pyodide`")
    target = site / "scenes"
    shutil.rmtree(target, ignore_errors=True)
    shutil.copytree(HERE / "static", target)
    shutil.copytree(ROOT / "ui/static", target / "ui")
    chapters = {int(each.stem[:2]): each.stem for each in ROOT.glob("tutorials/[0-9][0-9]_*.ipynb")}
    (target / "chapters.js").write_text(f"export default {json.dumps(chapters, sort_keys=True)};\n")
    _write_runtime(target / "runtime")
    _write_exercises(target)


def _write_exercises(target: Path) -> None:
    files = {each: {"name": file.name, "source": naive(each)} for each, file in FILES.items()}
    (target / "exercise/files.js").write_text(f"export default {json.dumps(files)};\n")
    with ZipFile(content := BytesIO(), "w") as archive:
        for path, name in _own_files(*CHECKER):
            archive.writestr(name, path.read_bytes())
    (target / "runtime/checker.zip.xz").write_bytes(lzma.compress(content.getvalue()))


def _write_runtime(target: Path) -> None:
    target.mkdir()
    for name in ("pyodide.mjs", "pyodide-lock.json"):
        shutil.copyfile(PYODIDE / name, target / name)
    with TemporaryDirectory() as folder:
        with ZipFile(f"{folder}/sources.zip", "w") as archive:
            for path, name in _sources():
                archive.writestr(name, path.read_bytes())
        subprocess.run(["node", HERE / "pack.mjs", PYODIDE, folder], check=True)
        scenes = Path(folder, "scenes.zip").read_bytes()
        (target / "scenes.zip.xz").write_bytes(lzma.compress(scenes))
        library = Path(folder, "python_stdlib.zip")
        for path in (PYODIDE / "pyodide.asm.mjs", PYODIDE / "pyodide.asm.wasm", library):
            (target / f"{path.name}.gzip").write_bytes(gzip.compress(path.read_bytes(), 6))


def _sources() -> Iterator[tuple[Path, str]]:
    """Yield each file that a scene may import, with its name in the archive."""
    yield from _own_files(*OTHERS, *(f"{each}/**/*.py" for each in PACKAGES))
    for file in (file for each in LIBRARIES for file in distribution(each).files or ()):
        if file.suffix == ".py" or file.name in ("COPYING", "LICENSE"):
            yield Path(file.locate()), file.as_posix()


def _own_files(*patterns: str) -> Iterator[tuple[Path, str]]:
    for path in sorted({path for each in patterns for path in ROOT.glob(each)}):
        yield path, f"minikafka/{path.relative_to(ROOT).as_posix()}"
