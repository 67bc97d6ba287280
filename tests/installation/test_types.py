"""Strict type checkers read users' programs against the installed wheel.

The programs never run. Each line that ends with `# wrong` must have an error, and no other line may
have one.
"""

import json
import shutil
import subprocess
import sys
import sysconfig
import tomllib
import venv
import zipfile
from importlib.util import find_spec
from pathlib import Path

import pytest

from ..support.checkout import ROOT

pytestmark = pytest.mark.slow

PROGRAMS = sorted((Path(__file__).parent / "programs").glob("*.py"))
DEPENDENCIES = ("annotated_types", "pydantic", "pydantic_core")
"""What the programs need. The other packages of the tests include links to the checkout."""
type Place = tuple[str, int]


def build_wheel(directory: Path) -> Path:
    """Build a wheel from a copy of the source, because setuptools leaves files beside it."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
    for package in project["tool"]["setuptools"]["packages"]:
        folder = Path(*package.split(".")[1:])
        (directory / folder).mkdir(parents=True, exist_ok=True)
        for path in filter(Path.is_file, (ROOT / folder).iterdir()):
            shutil.copy(path, directory / folder)
    build = "from setuptools.build_meta import build_wheel; build_wheel('dist')"
    done = subprocess.run([sys.executable, "-P", "-c", build], cwd=directory, capture_output=True)
    assert done.returncode == 0, done.stderr
    (wheel,) = (directory / "dist").iterdir()
    return wheel


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    """A user's folder with the programs, and with the wheel in its environment `venv`."""
    folder = tmp_path_factory.mktemp("project")
    venv.create(folder / "venv")
    packages = Path(sysconfig.get_path("purelib", "venv", {"base": folder / "venv"}))
    with zipfile.ZipFile(build_wheel(tmp_path_factory.mktemp("source"))) as wheel:
        wheel.extractall(packages)
    for name in DEPENDENCIES:
        shutil.copytree(Path(find_spec(name).origin).parent, packages / name)
    for program in PROGRAMS:
        shutil.copy(program, folder)
    return folder


def output_of(project: Path, checker: str, python_option: str, *options: str) -> str:
    scripts = Path(sysconfig.get_path("scripts", "venv", {"base": project / "venv"}))
    python = shutil.which("python", path=scripts)
    names = [each.name for each in PROGRAMS]
    command = [sys.executable, "-m", checker, python_option, python, *options, *names]
    done = subprocess.run(command, cwd=project, capture_output=True, encoding="utf-8")
    assert done.returncode == 1, done.stdout + done.stderr
    return done.stdout


def errors_of_mypy(project: Path) -> dict[Place, str]:
    output = output_of(project, "mypy", "--python-executable", "--strict", "--output=json")
    found = [json.loads(line) for line in output.splitlines()]
    return {(each["file"], each["line"]): each["message"] for each in found}


def errors_of_pyright(project: Path) -> dict[Place, str]:
    (project / "pyrightconfig.json").write_text('{"typeCheckingMode": "strict"}')
    output = output_of(project, "basedpyright", "--pythonpath", "--outputjson")
    return {
        (Path(each["file"]).name, each["range"]["start"]["line"] + 1): each["message"]
        for each in json.loads(output)["generalDiagnostics"]
    }


@pytest.mark.parametrize("errors_of", [errors_of_mypy, errors_of_pyright])
def test_a_type_checker_reports_exactly_the_planted_mistakes(project, errors_of):
    planted = {
        (program.name, number): line
        for program in PROGRAMS
        for number, line in enumerate(program.read_text(encoding="utf-8").splitlines(), 1)
        if line.endswith("# wrong")
    }
    found = errors_of(project)
    unexpected = [f"{place}: {text}" for place, text in found.items() if place not in planted]
    missed = [f"{place}: missed {line}" for place, line in planted.items() if place not in found]
    assert not unexpected + missed, "\n".join(unexpected + missed)
