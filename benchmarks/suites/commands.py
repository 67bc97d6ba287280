"""The commands `produce` and `consume` beside kcat, as whole processes with their start."""

import json
import shutil
import subprocess
import tempfile
from dataclasses import replace
from random import Random
from typing import IO, Final

from ..cluster import Cluster
from ..process import DEADLINE_S, Meter, children_cpu_seconds
from ..suite import Case, Effort, Figures, Rounds, Suite
from ..targets import MINIKAFKA

LINES: Final = 1_000_000
PARTITIONS: Final = 3
KCAT_READS: Final = (
    "-C -e -q -X fetch.wait.max.ms=10 -X queued.min.messages=2000000 "
    "-X queued.max.messages.kbytes=1000000"
)
"""With its defaults, kcat pauses whenever its queue is full, and at the end of the topic."""


def _kcat_version() -> str | None:
    if shutil.which("kcat") is None:
        return None
    return (
        "kcat " + subprocess.check_output(["kcat", "-V"], text=True).split("Version")[1].split()[0]
    )


KCAT: Final = replace(MINIKAFKA, name="kcat", library="kcat", version=_kcat_version)


def _write_lines(file: IO[str], count: int) -> None:
    chance = Random(1)
    for number in range(count):
        value = json.dumps({"id": number, "text": "x" * chance.randrange(20, 160)})
        print(f"k{chance.randrange(5000)}|{value}", file=file)


def _run(cluster: Cluster, topic: str, ours: str, kcats: str, lines: IO[str]) -> Figures:
    if cluster.target.library == "kcat":
        command = ["kcat", *kcats.split(), "-t", topic]
    else:
        command = [cluster.target.python.command, *ours.split(), topic]
    lines.seek(0)
    before_s = children_cpu_seconds()
    with Meter([]) as meter:
        done = subprocess.run(
            [*command, "-b", cluster.bootstrap],
            env=cluster.target.python.environment,
            stdin=lines,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
            timeout=DEADLINE_S,
        )
    assert done.returncode == 0, done.stderr
    return {"time, s": meter.seconds, "CPU, s": children_cpu_seconds() - before_s}


def _case(name: str, count: int, ours: str, kcats: str) -> Case:
    def measure(cluster: Cluster, effort: Effort) -> Rounds:
        with tempfile.TemporaryFile("w+", encoding="ascii") as lines:
            _write_lines(lines, min(count, effort.count(count)))
            while True:
                with cluster.topic(PARTITIONS) as topic:
                    if ours.startswith("consume"):
                        _run(cluster, topic, "produce --key-delimiter |", "-P -K |", lines)
                    figures = _run(cluster, topic, ours, kcats, lines)
                yield figures

    return Case(name, measure, warm_up_s=None)


SUITE: Final = Suite(
    "commands",
    [MINIKAFKA, KCAT],
    [
        _case("`produce`, a million lines", LINES, "produce", "-P"),
        _case("the same with keys", LINES, "produce --key-delimiter |", "-P -K |"),
        _case("`consume`, a million records", LINES, "consume --exit-at-end", KCAT_READS),
        _case("the same as JSON", LINES, "consume --exit-at-end -o json", f"{KCAT_READS} -J"),
        _case("`consume`, one record", 1, "consume --exit-at-end", KCAT_READS),
    ],
)
