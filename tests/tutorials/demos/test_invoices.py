"""The examples of docs/django.md; tests/chaos/test_invoices.py kills the service's processes."""

import subprocess
import sys
from pathlib import Path

import pytest

from ...support.applications import INVOICES
from ...support.checkout import ROOT
from ...support.waiting import DEADLINE_S

GUIDE = ROOT / "docs/django.md"


@pytest.mark.slow
def test_the_tests_of_the_invoice_service_pass(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.delenv("PGDATABASE", raising=False)
    command = [sys.executable, INVOICES / "manage.py", "test", "billing.tests"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=DEADLINE_S)
    assert done.returncode == 0, done.stderr
    assert "Ran 3 tests" in done.stderr


def test_the_guide_shows_the_plumbing():
    plumbing = (INVOICES / "settings.py").read_text().partition("MINIKAFKA_BOOTSTRAP.\n")[2]
    assert 0 < len(plumbing.splitlines()) <= 15
    assert plumbing in GUIDE.read_text()
