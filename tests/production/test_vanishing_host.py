"""On a real network, the controller's host vanishes while the first of two name servers is dead."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from ..support.checkout import ROOT
from .closed_network import UNSHARE
from .vanishing_host import BATCH, numbers

pytestmark = [pytest.mark.long, pytest.mark.heavy]


def test_each_record_is_stored_once_and_each_job_runs(tmp_path: Path):
    if not all(map(shutil.which, ("unshare", "nsenter", "ip"))):
        pytest.skip("it needs Linux with unshare, nsenter and ip")
    if subprocess.call([*UNSHARE, "ip", "link", "add", "type", "veth"]):
        pytest.skip("this user may not create network namespaces")
    program = sys.executable, "-m", "tests.production.vanishing_host"
    subprocess.run([*UNSHARE, *program, tmp_path], cwd=ROOT, check=True, start_new_session=True)
    acknowledged, stored, accepted, done = (
        numbers(tmp_path / each) for each in ("acknowledged", "stored", "accepted", "done")
    )
    assert min(len(acknowledged), len(accepted)) >= 2 * BATCH
    assert len(stored) == len({*stored})
    assert {*acknowledged} <= {*stored}
    assert {*accepted} <= {*done}
