"""Installs a release, checks its public names, and saves its recording."""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Mapping
from pathlib import Path

from ...support.checkout import ROOT
from ...support.releases import export, intended_breaks, recorded_in, version_key
from ..surface import breaks, documented
from .nodes import record_nodes
from .queues import record_queues


class CannotRecord(Exception):
    """The release must not be recorded; the message says why."""


def record(tag: str, stored: Path) -> str:
    """Add the release with this tag or commit to `stored`, and return its version.

    Raises CannotRecord. Nothing is saved until the recording is complete.
    """
    commit = _resolve(tag)
    with tempfile.TemporaryDirectory() as temporary:
        source, build, recording = (Path(temporary, name) for name in ("source", "build", "new"))
        export(commit, source)
        _python({}, "-m", "pip", "install", "--quiet", "--no-deps", "--target", build, source)
        release = {"PYTHONPATH": str(build)}
        version = _python(release, "-c", "import minikafka; print(minikafka.__version__)").strip()
        surface = _python(release, ROOT / "tests/stored/surface.py", source)
        check_version(version, stored)
        surface = surface_to_keep(version, surface, stored)
        recording.mkdir()
        manifest = {"version": f"minikafka {version}", "archives": record_nodes(release, recording)}
        record_queues(release, recording)
        (recording / "manifest.json").write_text(json.dumps(manifest, indent=1) + "\n")
        (recording / "commit").write_text(f"{commit}\n")
        shutil.move(recording, stored / version)
    (stored / "surface.txt").write_text(surface)
    return version


def check_version(version: str, stored: Path) -> None:
    """Raise CannotRecord for a pre-release, and for a version that has a recording."""
    if not re.fullmatch(r"\d+\.\d+\.\d+", version):
        raise CannotRecord(f"{version} is not a final version")
    if (stored / version).exists():
        raise CannotRecord(f"{stored / version} exists, and a recording never changes")


def surface_to_keep(version: str, surface: str, stored: Path) -> str:
    """Return the newer of this and the stored surface; CannotRecord if it breaks the older one."""
    surfaces = {recorded_in(stored)[-1]: (stored / "surface.txt").read_text(), version: surface}
    older, newer = sorted(surfaces, key=version_key)  # A fix for an old version may come later.
    found = breaks(surfaces[older], surfaces[newer])
    if broken := sorted(set(found) - intended_breaks(stored)):
        raise CannotRecord("\n  ".join([f"{newer} breaks programs of {older}:", *broken]))
    return documented(surfaces[newer])


def _resolve(tag: str) -> str:
    command = ["git", "rev-parse", "--verify", "--end-of-options", f"{tag}^{{commit}}"]
    found = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    if found.returncode:
        raise CannotRecord(f"this checkout has no tag or commit {tag!r}")
    return found.stdout.strip()


def _python(environment: Mapping[str, str], *arguments: str | Path) -> str:
    command = [sys.executable, "-P", *arguments]
    return subprocess.check_output(command, env={**os.environ, **environment}, text=True)
