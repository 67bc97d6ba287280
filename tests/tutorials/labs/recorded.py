"""Measures the labs, and writes their results into docs/labs, in both languages.

    the labs ──> docs/labs/runs/*.json ──> pictures, and the parts of the pages between
                                           <!-- measured: NAME --> and <!-- end -->

python -m tests.tutorials.labs.recorded PYTHON           measure, in about six minutes
python -m tests.tutorials.labs.recorded PYTHON --runs 5  repeat lab 2 more often
python -m tests.tutorials.labs.recorded --stored         write the pages from the stored runs

PYTHON is a free-threaded build that has minikafka. The program needs the extra `labs`, and an idle
machine. The text around the tables quotes no measured figures. test_recorded.py checks its
conclusions against the stored runs.
"""

import argparse
import asyncio
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from dataclasses import asdict
from pathlib import Path
from typing import Any, Final

from minikafka.cli.lab.results import describe_machine
from minikafka.testing.broker import Broker
from minikafka.tutorials.labs import lessons, pictures
from minikafka.tutorials.labs.cell import Cell, Series, series_of
from minikafka.tutorials.labs.workers import Trial, matrix, measure_all, outputs, sweep

ROOT: Final = Path(__file__).parents[3]
LABS: Final = ROOT / "docs/labs"
RUNS: Final = LABS / "runs"
PAGES: Final = sorted(LABS.glob("*.md"))
MEASURED: Final = re.compile(r"(<!-- measured: (.+?) -->\n).*?(<!-- end -->)", re.DOTALL)

COMMANDS: Final = {"load-levelling": ("--scale", "0.2"), "cluster": ()}
"""The labs that run once, and their options."""
POOL_SIZES: Final = (1, 2, 4, 8, 16, 64)
TRIALS: Final = {
    "workers": [*matrix(0.004, ["printing"]), *matrix(0.01, ["waiting", "computing"])],
    "workers-sweep": [
        trial
        for trial in (*sweep(0.1, ["waiting"]), *sweep(0.01, ["printing"]))
        if trial.size in POOL_SIZES
    ],
    "outputs": outputs(10),
}
"""One run of lab 2. Slow kinds of work get shorter loads."""
FREE_THREADED: Final = ("workers", "--work", "computing", "--scale", "0.01", "--no-sweep")
"""The lab that a free-threaded build repeats."""

KOREAN: Final = {
    "requests": "요청",
    "per second": "초당 요청 수",
    "sent": "전송 (sent)",
    "answered": "응답 (answered)",
    "timed out": "시간 초과 (timed out)",
    "finished": "처리 완료 (finished)",
    "finished unanswered": "응답 없이 처리됨 (finished unanswered)",
    "lost": "유실 (lost)",
    "broken promises": "지키지 못한 약속 (broken promises)",
    "delivered again": "중복 전달 (delivered again)",
    "median response time (ms)": "응답 시간의 중앙값 (ms)",
    "most waiting requests": "대기 중인 요청의 최댓값",
    "work after the burst (s)": "부하가 끝난 뒤의 처리 시간 (초)",
    "started over 50 ms late (%)": "50 ms 넘게 늦게 시작한 요청 (%)",
    "work": "작업",
    "records": "레코드",
    "threads": "스레드",
    "single thread": "단일 스레드",
    "five threads a record": "레코드마다 스레드 다섯",
    "pool": "풀",
    "processes": "프로세스",
    "printing": "출력",
    "waiting": "대기",
    "computing": "계산",
    "output": "출력 장치",
    "null device": "널 장치",
    "console": "콘솔",
    "network": "네트워크",
    "date": "날짜",
    "system": "시스템",
    "cores": "코어",
    "load average before": "시작 전 부하 평균",
    "runs of lab 2": "실습 2의 실행 횟수",
}

type Rows = list[list[str]]


def stored(name: str) -> Any:
    """Return the content of a file in docs/labs/runs."""
    return json.loads((RUNS / f"{name}.json").read_text())


def recorded(name: str) -> list[Series]:
    """Return the stored results of a part of lab 2."""
    return series_of([Cell(**cell) for cell in stored(name)])


def machine_rows() -> Rows:
    """Describe the machine, and say how often lab 2 ran."""
    machine = stored("machine")
    facts = {
        "date": machine["at"].partition("T")[0],
        "system": machine["system"].partition("-")[0],
        "Python": machine["python"],
        "cores": str(machine["processors"]),
        "load average before": f"{machine['load_average_before']:.1f}",
        "runs of lab 2": str(len(recorded("workers")[0].runs)),
    }
    return [list(facts), list(facts.values())]


def request_rows() -> Rows:
    """Return the results of lab 1."""
    plan, runs = (stored("load-levelling")[key] for key in ("plan", "runs"))
    columns = [
        {"per second": plan["rate"]}
        | {
            name.replace("_", " "): count
            for name, count in run["account"].items()
            if name not in ("refused", "failed")
        }
        | {
            "median response time (ms)": run["latency_p50_ms"],
            "most waiting requests": max(run["curves"]["depth"]),
            "work after the burst (s)": run["drain_s"],
            "started over 50 ms late (%)": run["pace"]["late_percent"],
        }
        for run in runs
    ]
    rows = [[name, *(f"{column[name]:,.0f}" for column in columns)] for name in columns[0]]
    return [["requests", *(run["mode"] for run in runs)], *rows]


def latency_rows(name: str, load: str) -> Rows:
    """Return the mean latencies, with a row for each kind of work."""
    results = [each for each in recorded(name) if each.load == load]
    rows: dict[str, list[str]] = {}
    for each in results:
        rows.setdefault(each.kind, [each.kind, f"{each.runs[0].sent:,}"])
        rows[each.kind].append(str(each.latency_ms))
    return [["work", "records", *dict.fromkeys(each.way for each in results)], *rows.values()]


def output_rows() -> Rows:
    """Return the mean latencies of printing, with a row for each output."""
    rows = latency_rows("outputs", "heavy")
    rows[0][0], rows[1][0] = "output", "null device"
    return rows


def build_rows() -> Rows:
    """Return the mean latencies of computing, with a row for each build of Python."""
    titles, *rows = latency_rows("workers", "heavy")
    (locked,) = (row for row in rows if row[0] == "computing")
    _, free = latency_rows("free-threaded", "heavy")
    machine = stored("machine")
    return [
        ["Python", *titles[1:]],
        [machine["python"], *locked[1:]],
        [machine["free_threaded_python"], *free[1:]],
    ]


def pool_rows() -> Rows:
    """Return the records per second, with a row for each size of the pool."""
    results = recorded("workers-sweep")
    rows = [
        [str(size), *(str(each.finished_per_s) for each in results if each.size == size)]
        for size in POOL_SIZES
    ]
    return [["threads", *dict.fromkeys(each.kind for each in results)], *rows]


TABLES: Final = {
    "the machine": machine_rows,
    "the machine of lab 1": lambda: [row[:-1] for row in machine_rows()],
    "the requests": request_rows,
    "the heavy load": lambda: latency_rows("workers", "heavy"),
    "the light load": lambda: latency_rows("workers", "light"),
    "the builds": build_rows,
    "the outputs": output_rows,
    "the pools": pool_rows,
}


def with_tables(page: Path) -> str:
    """Return the text of a page with the tables of the stored runs."""
    words = KOREAN if page.name.endswith(".ko.md") else {}

    def table(part: re.Match[str]) -> str:
        titles, *rows = [[words.get(cell, cell) for cell in row] for row in TABLES[part[2]]()]
        lines = [titles, ["---", *["--:"] * (len(titles) - 1)], *rows]
        text = "".join(f"| {' | '.join(line)} |\n" for line in lines)
        return f"{part[1]}\n{text}\n{part[3]}"

    return MEASURED.sub(table, page.read_text(encoding="utf-8"))


def store(name: str, content: Any) -> None:
    """Write a file in docs/labs/runs."""
    RUNS.mkdir(exist_ok=True)
    (RUNS / f"{name}.json").write_text(json.dumps(content, indent=1) + "\n")


def run_lab(python: str, results: Path, *arguments: str) -> None:
    """Run `minikafka lab`; raises CalledProcessError."""
    command = [python, "-m", "minikafka.cli.main", "lab", *arguments, "--results", str(results)]
    subprocess.run(command, cwd=ROOT, check=True)


async def measure_trials(trials: Sequence[Trial]) -> list[dict[str, Any]]:
    """Measure each trial once, with a new node."""
    with tempfile.TemporaryDirectory() as directory, Broker(environment=os.environ) as node:
        cells = measure_all(trials, node.bootstrap_servers, Path(directory))
        return [asdict(cell) async for cell in cells]


def measure(scratch: Path, free_threaded: str, runs: int) -> None:
    """Run labs 1 and 3 once, and lab 2 `runs` times."""
    machine = describe_machine()
    for name, options in COMMANDS.items():
        run_lab(sys.executable, scratch, name, *options)
    cells: dict[str, list[dict[str, Any]]] = {name: [] for name in TRIALS}
    for _ in range(runs):
        for name, trials in TRIALS.items():
            cells[name] += asyncio.run(measure_trials(trials))
    run_lab(free_threaded, scratch, *FREE_THREADED, "--no-pictures", "--repeat", str(runs))
    free, levelling = (
        json.loads((scratch / f"{name}.json").read_text()) for name in ("workers", "load-levelling")
    )
    machine["free_threaded_python"], cells["free-threaded"] = (
        free["machine"]["python"],
        free["cells"],
    )
    for name, content in (cells | {"machine": machine, "load-levelling": levelling}).items():
        store(name, content)


def publish(scratch: Path) -> None:
    """Draw lab 2, copy all pictures from `scratch`, and write the tables."""
    for name, lesson_of, draw in (
        ("workers", lessons.workers, pictures.draw_workers),
        ("outputs", lessons.workers, pictures.draw_workers),
        ("workers-sweep", lessons.sweep, pictures.draw_sweep),
    ):
        draw(recorded(name), lesson_of(recorded(name)), scratch / name)
    for picture in scratch.glob("*.png"):
        shutil.copy(picture, LABS)
    for page in PAGES:
        page.write_text(with_tables(page), encoding="utf-8")


def main() -> None:
    """Measure and publish."""
    parser = argparse.ArgumentParser(description="measure the labs, and rewrite docs/labs")
    source = parser.add_mutually_exclusive_group(required=True)
    source.add_argument("python", nargs="?", help="a free-threaded Python that has minikafka")
    source.add_argument("--stored", action="store_true", help="use the stored runs")
    parser.add_argument("--runs", type=int, default=2, help="the runs of lab 2; default: 2")
    options = parser.parse_args()
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # Each worker would compile all its modules.
    with tempfile.TemporaryDirectory() as scratch:
        if not options.stored:
            measure(Path(scratch), options.python, options.runs)
        publish(Path(scratch))


if __name__ == "__main__":
    main()
