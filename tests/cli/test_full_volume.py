"""Real nodes on small volumes, which a private mount namespace provides."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from ..support import effort

NEW_NAMESPACE = ("unshare", "-rm")
TIMEOUT_S = 300


@pytest.mark.long
@pytest.mark.parametrize("nodes", effort.variants([1, 3], 1))
def test_full_nodes_start_serve_reads_and_delete_records_and_topics(tmp_path, nodes):
    if not shutil.which("unshare") or subprocess.run([*NEW_NAMESPACE, "true"]).returncode:
        pytest.skip("this user cannot create a mount namespace")
    program = [sys.executable, "-m", "tests.cli.full_volume", str(tmp_path), str(nodes)]
    result = subprocess.run(
        [*NEW_NAMESPACE, *program],
        cwd=Path(__file__).parents[2],
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
    )
    assert result.returncode == 0, result.stderr
