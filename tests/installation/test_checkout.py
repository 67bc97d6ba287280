"""Commands that a developer runs in the root of the checkout."""

import subprocess
import sys

import pytest

from ..support.checkout import ROOT
from ..support.waiting import DEADLINE_S


@pytest.mark.slow
def test_pytest_runs_as_a_module():
    """With `-m`, pytest also sees the files of minikafka.egg-info, which include __main__.py."""
    command = [sys.executable, "-m", "pytest", "--collect-only", __file__]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=DEADLINE_S)
    assert done.returncode == pytest.ExitCode.OK, done.stderr
