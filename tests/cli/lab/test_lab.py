"""`minikafka lab`: output, files with results, and exit status."""

import json
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from minikafka.hosting.installation import how_to_install
from minikafka.tutorials.labs import lessons, pictures
from minikafka.tutorials.labs.cell import Load
from minikafka.tutorials.labs.workers import Trial, outputs

from ...support.commands import Command
from ...support.waiting import DEADLINE_S

pytestmark = pytest.mark.slow

SMALL = ("--rate", "100", "--seconds", "0.5", "--work-ms", "10")


def test_load_levelling_prints_a_table_and_writes_results_and_pictures(
    minikafka: Command, tmp_path: Path
) -> None:
    outcome = minikafka(
        "lab", "load-levelling", *SMALL, "--timeout", "30", "--results", str(tmp_path)
    )
    assert outcome.status == 0, outcome.err
    assert "REQUESTS" in outcome.out
    assert "With a queue, 50 of 50 were accepted in time, 50 were finished and" in outcome.out
    written = json.loads((tmp_path / "load-levelling.json").read_text())
    assert [run["account"]["sent"] for run in written["runs"]] == [50, 50]
    assert (tmp_path / "load-levelling.png").read_bytes().startswith(b"\x89PNG")
    assert "<svg" in (tmp_path / "load-levelling.svg").read_text()


def test_a_missing_matplotlib_is_reported_before_the_run(
    minikafka: Command, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(pictures, "can_draw", lambda: False)
    outcome = minikafka("lab", "load-levelling", *SMALL, "--results", str(tmp_path))
    assert (outcome.status, outcome.out) == (1, "")
    assert how_to_install("matplotlib") in outcome.err


def interrupt(arguments: str, after: str, results: Path) -> str:
    """Press Ctrl-C when a lab prints the text `after`; return what it prints from then on."""
    command = [sys.executable, "-m", "minikafka.cli.main", "lab", *arguments.split()]
    with subprocess.Popen(
        [*command, "--results", results],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        env=os.environ | {"TMPDIR": str(results)},
        text=True,
    ) as process:
        assert any(after in line for line in process.stdout)
        process.send_signal(signal.SIGINT)
        output, _ = process.communicate(timeout=DEADLINE_S)
    assert process.returncode == 130, output
    assert output.count(" interrupted") == 1, output
    assert "Traceback" not in output
    assert list(results.glob("minikafka-lab-*")) == []
    return output


@pytest.mark.long_except("queued")
@pytest.mark.parametrize("mode", ["direct", "queued"])
def test_ctrl_c_keeps_the_measurements_and_counts_no_losses(tmp_path: Path, mode: str) -> None:
    interrupt(
        f"load-levelling --only {mode} --rate 100 --seconds 15 --no-pictures", "10 %", tmp_path
    )
    written = json.loads((tmp_path / "load-levelling.json").read_text())
    (run,) = written["runs"]
    assert (written["lesson"], run["is_interrupted"]) == (lessons.INTERRUPTED, True)
    assert 0 < run["account"]["answered"] <= run["account"]["sent"]
    assert (run["account"]["lost"], run["account"]["broken_promises"]) == (None, None)


@pytest.mark.long
@pytest.mark.parametrize("arguments", ["workers --scale 0.001", "outputs --records 2"])
def test_an_interrupted_comparison_names_no_winner(tmp_path: Path, arguments: str) -> None:
    interrupt(f"{arguments} --no-pictures", " 1/", tmp_path)
    (file,) = tmp_path.glob("*.json")
    assert json.loads(file.read_text())["lesson"] == lessons.INTERRUPTED


@pytest.mark.long
@pytest.mark.parametrize(
    ("arguments", "after"),
    [
        ("load-levelling --only queued", "requests"),
        ("workers", "measurements"),
        ("burst --rate 100 --seconds 20", "10 %"),
        ("cluster", "1. Three"),
    ],
)
def test_a_lab_without_results_says_that_it_was_interrupted(
    tmp_path: Path, arguments: str, after: str
) -> None:
    interrupt(arguments, after, tmp_path)
    assert list(tmp_path.glob("*.json")) == []


def test_workers_repeats_each_measurement_and_prints_it_once(
    minikafka: Command, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    trial = Trial("pool", "waiting", Load("heavy", rate=1000, seconds=0.01))
    monkeypatch.setattr("minikafka.cli.lab.workers.matrix", lambda *_: [trial])
    options = ("--repeat", "2", "--no-sweep", "--no-pictures", "--results", str(tmp_path))
    outcome = minikafka("lab", "workers", *options)
    assert outcome.status == 0, outcome.err
    cells = json.loads((tmp_path / "workers.json").read_text())["cells"]
    least, most = sorted(cell["latency_ms"] for cell in cells)
    (row,) = [line.split() for line in outcome.out.splitlines() if line.startswith("heavy")]
    assert row[5:8] == [f"{each:,.1f}" for each in ((least + most) / 2, least, most)]


def test_outputs_measures_three_methods_with_each_output(
    minikafka: Command, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    trials = outputs(2)
    assert len({(trial.way, trial.kind) for trial in trials}) == 9
    monkeypatch.setattr("minikafka.cli.lab.workers.output_trials", lambda _: trials[-1:])
    outcome = minikafka("lab", "outputs", "--no-pictures", "--results", str(tmp_path))
    assert outcome.status == 0, outcome.err
    (cell,) = json.loads((tmp_path / "outputs.json").read_text())["cells"]
    assert (cell["kind"], cell["finished"]) == ("network", 2)


def test_a_missing_jmeter_is_reported_before_the_run(minikafka: Command, tmp_path: Path) -> None:
    outcome = minikafka("lab", "load-levelling", "--jmeter", str(tmp_path / "jmeter"))
    assert (outcome.status, outcome.out) == (2, "")


def test_a_burst_loses_no_job_although_a_worker_is_killed(
    minikafka: Command, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("minikafka.cli.lab.burst.MAX_CALL_MS", -1000)  # Each call is too slow.
    load = ("--rate", "400", "--seconds", "1")
    outcome = minikafka("lab", "burst", *load, "--results", str(tmp_path))
    assert outcome.status == 0, outcome.err
    assert "kill -9" in outcome.out
    account = json.loads((tmp_path / "burst.json").read_text())["account"]
    assert (account["enqueued"], account["ran"], account["lost"]) == (400, 400, 0)
    for pause in ("longest_collection_ms", "longest_flush_ms"):
        assert f" {account[pause]:,.0f} ms" in outcome.out.partition("-1000 ms")[2]


def test_the_cluster_lab_draws_each_step_and_loses_no_record(
    minikafka: Command, tmp_path: Path
) -> None:
    outcome = minikafka("lab", "cluster", "--records", "300", "--results", str(tmp_path))
    assert outcome.status == 0, outcome.err
    assert "900 records were acknowledged, 900 read at the end, 0 lost" in outcome.out
    written = json.loads((tmp_path / "cluster.json").read_text())
    steps = written["steps"]
    assert [sum(broker["is_alive"] for broker in step["brokers"]) for step in steps] == [
        3,
        3,
        2,
        3,
        3,
    ]
    leaders = [
        {each["broker_id"] for each in step["replicas"] if each["role"] == "leader"}
        for step in steps
    ]
    (dead,) = [broker["id"] for broker in steps[-1]["brokers"] if not broker["is_alive"]]
    assert dead in leaders[1]
    assert dead not in leaders[2]
    assert {each["broker_id"] for each in steps[-1]["replicas"]} == {1, 2, 3, 4} - {dead}
    assert (tmp_path / "cluster.png").read_bytes().startswith(b"\x89PNG")
