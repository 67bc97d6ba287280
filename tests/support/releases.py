"""The releases that tests/stored has recorded, and their code from the repository's history."""

import subprocess
from pathlib import Path

import pytest

from .checkout import ROOT

STORED = ROOT / "tests/stored"


def version_key(version: str) -> list[int]:
    """Return a key by which 0.10.0 sorts after 0.9.0."""
    return [int(part) for part in version.split(".")]


def recorded_in(stored: Path) -> list[str]:
    """Return the versions that have a recording, the oldest first."""
    return sorted((path.parent.name for path in stored.glob("*/manifest.json")), key=version_key)


RELEASES = recorded_in(STORED)
LATEST = RELEASES[-1]


def releases_since(first: str) -> list[str]:
    """Return this release and all later ones."""
    return RELEASES[RELEASES.index(first) :]


def environment_of(release: str, directory: Path) -> dict[str, str]:
    """Unpack a release, and return the environment in which programs have its version."""
    return {"PYTHONPATH": str(unpack(release, directory / release))}


def intended_breaks(stored: Path) -> set[str]:
    """Return the differences from the recorded surface for which the changelog has a step."""
    return set((stored / "intended_breaks.txt").read_text().splitlines())


def commit_of(release: str) -> str:
    """Return the commit of a release; skips the test in a checkout that lacks it."""
    commit = (STORED / release / "commit").read_text().strip()
    if subprocess.run(["git", "cat-file", "-e", commit], cwd=ROOT, capture_output=True).returncode:
        pytest.skip(f"this checkout lacks the commit of {release}: git fetch --unshallow brings it")
    return commit


def export(commit: str, directory: Path) -> None:
    """Write the files of a commit to a new directory."""
    archive = subprocess.check_output(["git", "archive", commit], cwd=ROOT)
    directory.mkdir(parents=True)
    subprocess.run(["tar", "-xf", "-", "-C", directory], input=archive, check=True)


def unpack(release: str, directory: Path) -> Path:
    """Put the package of a release into a directory, and return that for PYTHONPATH."""
    export(commit_of(release), directory / "minikafka")
    return directory
