"""Measures the checker for each answer in answers.py, without a last failure.

python -m tests.tutorials.checker.measure           in a terminal
python -m tests.tutorials.checker.measure browser   the slowest in Chromium, after `make docs`
"""

import re
import subprocess
import sys
import time
from collections.abc import Callable, Iterable
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from ...website.scenes.measure import SITE
from ...website.scenes.visit import Site, visit
from .answers import CORRECT, MISTAKES, mistaken

SLOWEST = ("our-voter", "our-rules", "commits-old-epoch", "newer-and-longer", "joins-at-once")


def in_terminal(name: str, chapter: int, source: str) -> tuple[float, int]:
    """Return the seconds that the command takes, and the number of steps in its story."""
    with TemporaryDirectory() as directory:
        (file := Path(directory, "answer.py")).write_text(source)
        command = [Path(sys.executable).with_name("minikafka"), "tutorial", "check", str(chapter)]
        began_s = time.monotonic()
        done = subprocess.run([*command, file], capture_output=True, text=True, check=False)
        took_s = time.monotonic() - began_s
    assert done.returncode == (name in MISTAKES), done
    return took_s, len(re.findall(r"^ +\d+\. ", done.stdout, re.MULTILINE))


def in_browser(site: Site, name: str, chapter: int, source: str) -> tuple[float, int]:
    """Return the same for the first click on a new page, which also starts Python."""
    page = site.open(f"scenes/exercise/index.html?chapter={chapter}")
    page.get_by_role("textbox").fill(source)
    began_s = time.monotonic()
    page.get_by_role("button", name="Check").click()
    page.locator(".moves" if name in MISTAKES else ".complete").wait_for()
    return time.monotonic() - began_s, page.locator(".moves li").count()


def report(measure: Callable[[str, int, str], tuple[float, int]], names: Iterable[str]) -> None:
    """Print the figures of each answer, and the highest ones."""
    results = {"correct answers": [], "mistakes": []}
    for name in names:
        took_s, steps = measure(name, *CORRECT.get(name) or (MISTAKES[name][0], mistaken(name)))
        print(f"{name:28} {took_s:4.1f} s {steps:3} steps", flush=True)
        results["mistakes" if name in MISTAKES else "correct answers"].append((took_s, steps))
    for kind, figures in results.items():
        took_s, steps = map(max, zip(*figures, strict=True))
        print(f"{len(figures)} {kind}: at most {took_s:.1f} s and {steps} steps")


if __name__ == "__main__":
    if sys.argv[1:] == ["browser"]:
        with visit(SITE) as site:
            report(partial(in_browser, site), SLOWEST)
    else:
        report(in_terminal, [*CORRECT, *MISTAKES])
