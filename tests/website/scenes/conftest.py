"""A simulated cluster behind the server of the scenes, and the built site."""

import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from minikafka.docs.website.scenes.build import PYODIDE

from ...support.checkout import ROOT
from .visitor import Visitor


@pytest.fixture
def visitor() -> Iterator[Visitor]:
    visitor = Visitor()
    yield visitor
    visitor.server.simulation.loop.end()


@pytest.fixture(scope="session")
def built_site() -> Path:
    if not PYODIDE.is_dir():
        pytest.skip("needs `make pyodide`")
    subprocess.run([sys.executable, "-m", "minikafka.docs.website.build"], cwd=ROOT, check=True)
    return ROOT / "build/site"
