"""A broken invariant is logged once, and fails tests and simulators."""

import subprocess
import sys
from argparse import Namespace
from pathlib import Path

import pytest

from minikafka.broker.runtime.invariants import violated
from minikafka.testing.broker import Broker

from ...sim import runner
from ...support.checkout import ROOT
from ...support.invariants import take_violations

BREAKS = """
from minikafka.broker.runtime.invariants import violated

def test_breaks():
    violated("offsets rise", "3 after 4")

def test_innocent():
    pass
"""


def test_only_the_first_violation_of_each_invariant_is_logged(caplog):
    violated("offsets rise", "3 after 4")
    violated("offsets rise", "2 after 3")
    violated("epochs rise", "0 after 1")
    assert [each.partition(". ")[0] for each in caplog.messages] == [
        "broken invariant: offsets rise (3 after 4)",
        "broken invariant: epochs rise (0 after 1)",
    ]
    assert {each.pathname for each in caplog.records} == {__file__}
    assert list(take_violations()) == ["offsets rise", "epochs rise"]


def test_a_violation_fails_its_seed_and_no_later_one(monkeypatch):
    def run_seed(seed: int, _: Namespace) -> runner.Outcome:
        if seed == 1:
            violated("offsets rise", "3 after 4")
        return runner.Outcome()

    monkeypatch.setattr(runner.logging, "basicConfig", lambda **_: None)
    outcomes = [runner._run(run_seed, Namespace(seed=[]), seed)[1] for seed in (1, 2)]
    assert [list(each.violations) for each in outcomes] == [["offsets rise: 3 after 4"], []]


@pytest.mark.slow
def test_a_violation_fails_its_test_and_no_later_one(tmp_path: Path):
    (tmp_path / "test_it.py").write_text(BREAKS, "utf-8")
    command = [sys.executable, "-m", "pytest", "-p", "tests.support.invariants", str(tmp_path)]
    command += ["-p", "no:warnings"]  # Their number would appear in the summary.
    done = subprocess.run(command, cwd=ROOT, capture_output=True, encoding="utf-8", check=False)
    assert "broken invariants: {'offsets rise': '3 after 4'}" in done.stdout
    assert "2 passed, 1 error" in done.stdout


@pytest.mark.slow
def test_a_violation_is_found_in_the_log_of_a_process(broker: Broker, caplog):
    violated("offsets rise", "3 after 4")
    expected = take_violations()
    with broker.log_file.open("a", encoding="utf-8") as log:
        log.write(caplog.text)
    broker.close()
    assert take_violations() == expected
