"""Programs written for a released version find everything that they use."""

import json
import re
import subprocess
import sys
from copy import deepcopy

import pytest

from ..support.checkout import ROOT
from ..support.releases import STORED, intended_breaks
from .surface import MODULES, NAMES, Surface, breaks

IMPORT = re.compile(r"from (minikafka[\w.]*) import (\([^)]*|[\w, ]+)")


@pytest.fixture(scope="module")
def now() -> Surface:
    """The surface of this version, from a process of its own, in which it can set up Django."""
    command = [sys.executable, "-m", "tests.stored.surface"]
    return json.loads(subprocess.check_output(command, cwd=ROOT))


def test_nothing_public_is_removed_or_changed_by_accident(now):
    recorded = json.loads((STORED / "surface.json").read_text())
    assert set(breaks(recorded, now)) == intended_breaks(STORED)


def test_every_import_that_the_docs_teach_is_public(now):
    taught = {
        (module, name)
        for page in (ROOT / "README.md", *(ROOT / "docs").rglob("*.md"))
        for module, names in IMPORT.findall(page.read_text())
        for name in re.findall(r"(\w+)(?: as \w+)?", names)
        if not module.startswith("minikafka.tests.")  # for contributors; it is not installed
    }
    assert taught <= {(module, name) for module, names in now["python"].items() for name in names}


def test_the_promise_names_each_public_module():
    page = (ROOT / "docs/compatibility.md").read_text()
    assert [each for each in (*MODULES, *NAMES) if f"`{each}`" not in page] == []


def test_each_incompatible_change_is_named(now):
    later = deepcopy(now)
    producer = later["python"]["minikafka"]["Producer"]
    del producer["members"]["flush"]
    producer["parameters"][0][2] = "'another'"
    later["python"]["minikafka"]["ErrorCode"]["members"]["NONE"] = "7"
    del later["commands"]["minikafka api"]
    later["commands"]["minikafka serve"]["node_id"]["names"] = ["--id"]
    later["options"]["log.retention.ms, of a node"] = "1"
    name, _, default = now["python"]["minikafka"]["Producer"]["parameters"][0]
    assert set(breaks(now, later)) == {
        "minikafka Producer flush: removed",
        f"minikafka Producer: the default of {name} was {default}, is 'another'",
        "minikafka ErrorCode NONE: was 0, is 7",
        "the command minikafka api: removed",
        "the command minikafka serve node_id: --node-id removed",
        "log.retention.ms, of a node: the default was 604800000, is 1",
    }
