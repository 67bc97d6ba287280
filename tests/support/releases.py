"""Unpacks the code of earlier releases from the repository's history."""

import subprocess
from pathlib import Path

import pytest

from .checkout import ROOT

WITHOUT_REPAIR = "70a12dc"
WITHOUT_PAUSES = "6793a972"
WITHOUT_QUEUE_COPIES = "5c02705c"
LATEST = "dd8ff93f"


def unpack(commit: str, directory: Path) -> Path:
    """The folder with the package of that commit, which Git has."""
    found = subprocess.run(["git", "archive", commit], cwd=ROOT, capture_output=True)
    if found.returncode:
        pytest.skip(f"this checkout has no commit {commit}: git fetch --unshallow brings it")
    package = directory / "minikafka"
    package.mkdir(parents=True)
    subprocess.run(["tar", "-xf", "-", "-C", package], input=found.stdout, check=True)
    return directory
