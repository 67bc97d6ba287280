"""The command that installs an optional package reaches the environment of minikafka."""

import shlex
import subprocess
import venv
from pathlib import Path

import pytest

from minikafka.hosting import installation

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("directory", "file", "line", "expected"),
    [
        ("pipx/venvs/minikafka-old", "pipx_metadata.json", "{}", "pipx inject minikafka-old"),
        ("pipx/.cache/7f3a", "pipx_metadata.json", "{}", "pip --python PYTHON install"),
        ("uv/tools/minikafka", "pyvenv.cfg", "uv = 0.9.0", "uv pip install --python PYTHON"),
        ("it's mine", "lib/python3.*/site-packages/pip.py", "", "PYTHON -m pip install"),
    ],
)
def test_the_command_suits_the_environment(
    directory: str, file: str, line: str, expected: str, tmp_path: Path
) -> None:
    prefix = tmp_path / directory
    venv.create(prefix, symlinks=True)
    [parent] = prefix.parent.glob(str(prefix.name / Path(file).parent))
    with (parent / Path(file).name).open("a") as marker:
        print(line, file=marker)
    python = str(prefix / "bin/python")
    code = (
        f"import sys; sys.path.append({str(Path(installation.__file__).parents[1])!r})\n"
        "from hosting.installation import how_to_install; print(how_to_install('aiohttp'))"
    )
    printed = subprocess.check_output([python, "-I", "-c", code], text=True)
    words = [python if word == "PYTHON" else word for word in expected.split()]
    assert shlex.split(printed.split("`")[1]) == [*words, "aiohttp"]
