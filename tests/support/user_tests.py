"""Runs pytest as a user's project does."""

import os
import subprocess
import sys
from pathlib import Path

from .waiting import DEADLINE_S

WITHOUT = ("-p", "no:cacheprovider", "-p", "no:hypothesispytest")
"""Plugins that the programs do not need; the import of Hypothesis takes most of the time."""
PYTEST_INI = """
[pytest]
asyncio_mode = auto
asyncio_default_fixture_loop_scope = function
filterwarnings = error
"""


def run_pytest(directory: Path, program: str, *options: str, **environment: str) -> str:
    """Run the tests of a program, and return pytest's output."""
    (directory / "test_program.py").write_text(program)
    (directory / "pytest.ini").write_text(PYTEST_INI)
    inherited = {k: v for k, v in os.environ.items() if not k.startswith("PYTEST_")}
    process = subprocess.run(
        [sys.executable, "-m", "pytest", *WITHOUT, *options],
        cwd=directory,
        env=inherited | environment,
        capture_output=True,
        text=True,
        timeout=DEADLINE_S,
        check=False,
    )
    return process.stdout + process.stderr
