"""The example of docs/worker.md. OUTAGE_S=60 in the environment prolongs its outage."""

import shutil
from pathlib import Path

import pytest

from ...support.applications import TOPIC_SHOP
from ...support.checkout import ROOT
from ...support.user_tests import run_pytest


def run_its_tests(directory: Path, *options: str, **environment: str) -> str:
    """Run the shop's tests in a project of its own, and return pytest's output."""
    shutil.copy(TOPIC_SHOP / "shop.py", directory)
    return run_pytest(directory, (TOPIC_SHOP / "test_shop.py").read_text(), *options, **environment)


@pytest.mark.slow
def test_its_tests_pass(tmp_path: Path):
    output = run_its_tests(tmp_path)
    assert "= 4 passed in" in output, output


def test_the_guide_shows_the_whole_shop_in_30_lines():
    source = (TOPIC_SHOP / "shop.py").read_text()
    assert len(source.splitlines()) <= 30
    assert source in (ROOT / "docs/worker.md").read_text()
