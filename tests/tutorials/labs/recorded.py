"""The runs of lab 2 on which docs/labs/workers.md and chapter 11 rest.

python -m tests.tutorials.labs.recorded      draw the pictures of docs/labs/workers.md again
"""

import json
import shutil
import tempfile
from pathlib import Path
from typing import Final

from minikafka.tutorials.labs import lessons, pictures
from minikafka.tutorials.labs.cell import Cell, Series, series_of

LABS: Final = Path(__file__).parents[3] / "docs/labs"


def recorded(name: str) -> list[Series]:
    """Return the results in all files of "workers" or "workers-sweep"."""
    files = sorted((LABS / "workers-runs").glob(f"{name}-[0-9].json"))
    return series_of([Cell(**cell) for f in files for cell in json.loads(f.read_text())["cells"]])


def main() -> None:
    """Draw both pictures."""
    for name, lesson_of, draw in (
        ("workers", lessons.workers, pictures.draw_workers),
        ("workers-sweep", lessons.sweep, pictures.draw_sweep),
    ):
        results = recorded(name)
        with tempfile.TemporaryDirectory() as directory:
            png, _ = draw(results, lesson_of(results), Path(directory) / name)
            shutil.copy(png, LABS)


if __name__ == "__main__":
    main()
