"""A process that lets Apache JMeter send the requests of lab 1, instead of generator.py.

    load_levelling.jmx ──jmeter──> a CSV file with a row for each request ──> Outcomes

So both generators give the same table. JMeter interrupts its requests when the plan ends, even if
it has started them late. So the plan ends with a long pause, and this process stops JMeter when all
requests have a row. Tested with JMeter 5.6.3.
"""

import contextlib
import csv
import pickle
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from ...hosting.system.processes import OWN_SESSION, kill_group_of
from . import child
from .generator import GeneratorSettings
from .outcomes import ANSWERED, FAILED, REFUSED, TIMED_OUT, Outcomes

TEST_PLAN: Final = Path(__file__).with_name("load_levelling.jmx")
MAX_LATE_S: Final = 60
LOOK_S: Final = 0.1
PROPERTIES: Final = {
    "sample_variables": "id",
    "sampleresult.timestamp.start": "true",
    "jmeter.save.saveservice.output_format": "csv",
    "jmeter.save.saveservice.autoflush": "true",
    "jmeter.save.saveservice.response_message": "false",  # Can have several lines.
    "jmeterengine.nongui.port": "0",  # No UDP port for commands.
    "jmeterengine.force.system.exit": "true",  # Idle threads would keep Java for another minute.
}


@dataclass(frozen=True, slots=True)
class JmeterSettings(GeneratorSettings):
    """The settings that the lab passes to this process; `program` starts JMeter."""

    program: str


def command_of(settings: JmeterSettings, results: Path) -> list[str]:
    """Return the command that runs the test plan, and writes the CSV file `results`."""
    properties = PROPERTIES | {
        "port": settings.port,
        "rate": f"{settings.rate:f}",
        "seconds": f"{settings.count / settings.rate:f}",
        "timeout_ms": round(settings.timeout_s * 1000),
        "pause_s": round(2 * settings.timeout_s) + MAX_LATE_S,  # To connect, and for the response.
    }
    files = ["-t", str(TEST_PLAN), "-l", str(results), "-j", str(results.with_suffix(".log"))]
    return [settings.program, "-n", *files, *(f"-J{key}={properties[key]}" for key in properties)]


def outcomes_of(lines: Iterable[str], rate: float, clock_offset_s: float) -> Outcomes:
    """Read JMeter's CSV file; `clock_offset_s` is Unix time minus monotonic time."""
    rows = {int(row["id"]): row for row in csv.DictReader(lines)}
    # JMeter does not tell when its schedule began, but no request starts before it is due.
    starts_ms = (int(row["timeStamp"]) - id * 1000 / rate for id, row in rows.items())
    began_ms = min(starts_ms, default=0)
    outcomes = Outcomes(rate, max(rows, default=-1) + 1, began_ms / 1000 - clock_offset_s)
    for id, row in rows.items():
        outcomes.status[id] = _status_of(row["responseCode"])
        outcomes.started_s[id] = (int(row["timeStamp"]) - began_ms) / 1000
        outcomes.ended_s[id] = outcomes.started_s[id] + int(row["elapsed"]) / 1000
    return outcomes


def _status_of(response_code: str) -> int:
    """Without a response, JMeter names the Java exception instead of an HTTP status."""
    if response_code.isdigit():
        return ANSWERED if response_code.startswith("2") else REFUSED
    return TIMED_OUT if "Timeout" in response_code else FAILED


def run_jmeter(settings: JmeterSettings, results: Path, stopped: threading.Event) -> None:
    """Run JMeter until it ends, has written all rows, or `stopped` is set."""
    command = command_of(settings, results)
    with subprocess.Popen(command, stdout=sys.stderr, **OWN_SESSION) as jmeter:
        child.say_ready()
        rows, position = -1, 0  # The first line has the titles.
        while rows < settings.count and jmeter.poll() is None and not stopped.is_set():
            time.sleep(LOOK_S)
            with contextlib.suppress(FileNotFoundError), results.open("rb") as file:
                file.seek(position)
                rows, position = rows + file.read().count(b"\n"), file.tell()
        if jmeter.poll() is None:
            kill_group_of(jmeter.pid)  # `jmeter` is a script that starts Java.


def main() -> None:
    """Run until all requests have ended or SIGTERM arrives; write the outcomes in both cases."""
    settings, stopped = child.begin(JmeterSettings), threading.Event()
    signal.signal(signal.SIGTERM, lambda _number, _frame: stopped.set())
    child.allow_many_files()
    results = Path(settings.outcomes).with_name("jmeter.csv")
    run_jmeter(settings, results, stopped)
    text = results.read_text(encoding="utf-8", errors="replace") if results.exists() else ""
    lines = text.split("\n")[:-1]  # The last one is empty or incomplete.
    outcomes = outcomes_of(lines, settings.rate, time.time() - time.monotonic())
    if outcomes.count:
        Path(settings.outcomes).write_bytes(pickle.dumps(outcomes))
    elif not stopped.is_set():  # JMeter's exit status is 0 after many errors.
        sys.exit(f"{settings.program} sent no requests")


if __name__ == "__main__":
    main()
