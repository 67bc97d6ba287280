"""Programs that follow the manual of the latest release find everything that they use."""

import re
import subprocess
import sys

import pytest

from ..support.checkout import ROOT
from ..support.releases import STORED, intended_breaks
from .surface import MODULES, NAMES, breaks, documented, facts_by_name

IMPORT = re.compile(r"from (minikafka[\w.]*) import (\([^)]*|[\w, ]+)")


@pytest.fixture(scope="module")
def now() -> str:
    """The surface of this version, from a process of its own, in which it can set up Django."""
    command = [sys.executable, "-m", "tests.stored.surface", ROOT]
    return subprocess.check_output(command, cwd=ROOT, text=True)


def test_nothing_documented_is_removed_or_changed_by_accident(now):
    assert set(breaks((STORED / "surface.txt").read_text(), now)) == intended_breaks(STORED)


def test_every_import_that_the_docs_teach_is_guarded(now):
    taught = {
        f"{module}.{name}"
        for page in (ROOT / "README.md", *(ROOT / "docs").rglob("*.md"))
        for module, names in IMPORT.findall(page.read_text())
        for name in re.findall(r"(\w+)(?: as \w+)?", names)
        if not module.startswith("minikafka.tests.")  # for contributors; it is not installed
    }
    assert taught <= facts_by_name(documented(now)).keys()


def test_the_manual_shows_each_method_of_the_queue_and_the_clients(now):
    classes = "AdminClient|Consumer|Job|Producer|Queue|QueueWorker|ShareConsumer|Task|Worker"
    assert re.findall(rf"^\? (minikafka\S*\.(?:{classes})\.\w+)", now, re.MULTILINE) == []


def test_the_promise_names_each_public_module():
    page = (ROOT / "docs/compatibility.md").read_text()
    assert [each for each in (*MODULES, *NAMES) if f"`{each}`" not in page] == []


@pytest.mark.parametrize(
    ("older", "newer", "expected"),
    [
        ("f: def; (a)", "g: def; (a)", "f: removed"),
        ("f: def; (a)", "f: async; (a)", "f: lost `def`"),
        ("f: def; (a, *, b=1)", "f: def; (a)", "f: parameter b removed"),
        ("f: def; (**a)", "f: def; ()", "f: parameter ** removed"),
        ("f: def; (a=1)", "f: def; (a=2)", "f: the default of a was 1, is 2"),
        ("f: def; (a=1)", "f: def; (a)", "f: the default of a was 1, is missing"),
        ("f: def; (a)", "f: def; (*, a)", "f: the positional parameters were ['a'], are []"),
        ("f: def; (a)", "f: def; (a, b)", "f: parameter b is new and required"),
        ("E: class; is OSError", "E: class", "E: lost `is OSError`"),
        ("c --x: also -x; default 1", "c --x: default 1", "c --x: lost `also -x`"),
        ("c --x: default None", "c --x: required", "c --x: lost `default None`"),
        ("c: command", "c: command\nc --x: required", "c --x: new and required"),
    ],
)
def test_each_incompatible_change_is_named(older, newer, expected):
    assert list(breaks(older, newer)) == [expected]


@pytest.mark.parametrize(
    ("older", "newer"),
    [
        ("? f: name", ""),
        ("f: name", "? f: name"),
        ("f: def; (a)", "f: def; (a=1, b=2, *c, **d)"),
        ("f: def; (*, a=1)", "f: def; (**options)"),
        ("c --x: takes a; required", "c --x: takes a; takes b; default 'b'"),
    ],
)
def test_a_compatible_change_is_no_break(older, newer):
    assert list(breaks(older, newer)) == []
