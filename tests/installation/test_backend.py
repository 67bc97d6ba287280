"""The build backend puts a link to the clone on the path of an editable install."""

import runpy
import sys
from pathlib import Path
from types import SimpleNamespace
from zipfile import ZipFile

import pytest

from ..support.checkout import ROOT

RECORD = "minikafka-1.dist-info/RECORD"


def empty_wheel(directory: str, *_: object) -> str:
    with ZipFile(Path(directory, "editable.whl"), "w") as wheel:
        wheel.writestr(RECORD, f"{RECORD},,\n")
    return "editable.whl"


@pytest.fixture
def build(tmp_path, monkeypatch):
    """Build in `tmp_path` with a fake setuptools, and return what the wheel adds to the path."""
    hooks = SimpleNamespace(build_editable=empty_wheel)
    monkeypatch.setitem(sys.modules, "setuptools", SimpleNamespace(build_meta=hooks))
    monkeypatch.setitem(sys.modules, "setuptools.build_meta", hooks)
    monkeypatch.chdir(tmp_path)
    backend = runpy.run_path(str(ROOT / ".ci/backend.py"))

    def folders() -> list[Path]:
        with ZipFile(backend["build_editable"](".")) as wheel:
            files = {name: wheel.read(name).decode() for name in wheel.namelist()}
        assert {line.split(",")[0] for line in files[RECORD].splitlines()} == set(files)
        return [Path(text.strip()) for name, text in files.items() if name.endswith(".pth")]

    return folders


@pytest.mark.posix
def test_the_path_leads_to_the_clone_after_each_install(build, tmp_path):
    (folder,) = build()
    assert folder.is_absolute()
    assert (folder / "minikafka").resolve() == tmp_path.resolve()
    assert build() == [folder]


def test_a_real_folder_in_place_of_the_link_stays_off_the_path(build, tmp_path):
    (tmp_path / ".editable/minikafka").mkdir(parents=True)
    assert build() == []
