"""Typed values travel between senders and workers of 0.13.0 and of this version.

A worker of this version also runs the jobs that 0.12.0 has left waiting.
"""

import json
import os
import subprocess
import sys
from functools import partial
from pathlib import Path

import pytest

from minikafka.testing import Broker

from ..support.releases import environment_of
from ..support.waiting import DEADLINE_S, block_until

PROGRAM = (sys.executable, Path(__file__).with_name("typed_program.py"))
STEPS = ("attempt 1", "attempt 2", "hook")
WITH_0_13 = {
    "zone": "datetime.datetime(2030, 3, 27, 9, 0, tzinfo=TzInfo(3600))",
    "time-of-day": "datetime.time(9, 0)",
}
WITH_0_12 = WITH_0_13 | {"member": "'paid'", "patch": '{"name":"Ada","email":null}'}
CHANGED = {"0.12.0": WITH_0_12, "0.13.0": WITH_0_13, "new": {}}
"""What arrives changed if the sender or the worker is of a release."""


def reports_in(text: str) -> dict[tuple[str, str, str], str]:
    rows = map(json.loads, text.split("\n")[:-1])
    return {(sender, case, step): value for sender, case, step, value in rows}


@pytest.mark.parametrize(
    ("worker", "senders"), [("0.13.0", ["0.13.0", "new"]), ("new", list(CHANGED))]
)
def test_a_worker_gets_the_values_of_each_sender(worker, senders, tmp_path):
    versions = {each: {} if each == "new" else environment_of(each, tmp_path) for each in senders}
    output = tmp_path / "output"
    with Broker() as broker, output.open("a") as file:
        common = os.environ | {"MINIKAFKA_BOOTSTRAP": broker.bootstrap_servers}
        expected = {}
        send = partial(subprocess.check_output, text=True, cwd=tmp_path, timeout=DEADLINE_S)
        for sender, environment in versions.items():
            sent = reports_in(send([*PROGRAM, "send", "typed", sender], env=common | environment))
            changed = CHANGED[sender] | CHANGED[worker]
            for (_, case, _), value in sent.items():
                expected |= {(sender, case, step): changed.get(case, value) for step in STEPS}
        command, environment = [*PROGRAM, "work", "typed"], common | versions[worker]
        with subprocess.Popen(command, stdout=file, cwd=tmp_path, env=environment) as process:
            try:
                missing = lambda: expected.keys() - reports_in(output.read_text())  # noqa: E731
                block_until(lambda: not missing(), missing)
            finally:
                process.kill()
    assert len(expected) == 33 * len(senders)
    assert reports_in(output.read_text()) == expected
