"""Runs every client against every fault, and writes the tables of docs/client-behaviour.md.

It also writes the table of common mistakes in docs/client-reference.md.

`python -m tests.behaviour Java kafkajs` runs only these clients, and prints their tables of faults.
`python -m tests.behaviour mistakes` writes only the table of mistakes.
"""

import json
import re
import subprocess
import sys
from collections.abc import Iterable, Mapping, Sequence
from importlib.metadata import version
from pathlib import Path
from typing import Final

from minikafka.testing import Broker, Cluster

from ..kafka import apache_kafka
from ..support.adapters.installed import NODE_MODULES
from .mistakes import CLIENTS, MISTAKES, measure
from .programs import HERE, commands
from .scenarios import OPTIONS, SCENARIOS, Outcome, Scenario, run

PAGE: Final = HERE.parent.parent / "docs/client-behaviour.md"
REFERENCE: Final = PAGE.with_name("client-reference.md")
TABLES: Final = re.compile(r"(<!-- measured -->\n).*?(<!-- end -->)", re.DOTALL)
HEADINGS: Final = {"produce": "a program writes a record", "consume": "a program reads a record"}
SHORT_S: Final = 0.25
"""Shorter times are not worth a mention."""


def main() -> None:
    """Measure what the arguments select."""
    arguments = sys.argv[1:]
    if arguments in ([], ["mistakes"]):
        measure_mistakes()
    if arguments != ["mistakes"]:
        measure_faults(arguments)


def measure_mistakes() -> None:
    """Write a table with a row for each mistake and a column for each Python client."""
    with Broker() as broker:
        rows = [[title, *(measure(broker, title, each) for each in CLIENTS)] for title in MISTAKES]
    write(REFERENCE, markdown(["with default settings", *CLIENTS], rows))


def measure_faults(clients: Sequence[str]) -> None:
    """Print the tables for these clients; without any, write those for all."""
    programs = commands()
    chosen = clients or list(programs)
    outcomes: dict[tuple[str, str], Outcome] = {}
    with Cluster(*OPTIONS, nodes=3) as cluster:
        for number, scenario in enumerate(SCENARIOS):
            for client in chosen:
                topic = f"scenario-{number}-{client}"
                outcome = run(cluster, scenario, programs[client], topic)
                outcomes[scenario.title, client] = outcome
                print(f"{client}: {scenario.title}: {describe(scenario, outcome)}", file=sys.stderr)
    text = "\n".join(
        table([each for each in SCENARIOS if each.task == task], chosen, outcomes)
        for task in HEADINGS
    )
    if clients:
        print(text)
        return
    text += f"\nVersions: {', '.join(f'{name} {versions()[name]}' for name in chosen)}.\n"
    write(PAGE, text)


def write(page: Path, text: str) -> None:
    """Replace the measured part of a page."""
    page.write_text(TABLES.sub(lambda found: f"{found[1]}\n{text}\n{found[2]}", page.read_text()))


def table(
    scenarios: Sequence[Scenario],
    clients: Sequence[str],
    outcomes: Mapping[tuple[str, str], Outcome],
) -> str:
    """Return a table with a row for each fault and a column for each client."""
    rows = (
        [each.title, *(describe(each, outcomes[each.title, client]) for client in clients)]
        for each in scenarios
    )
    return markdown([f"While {HEADINGS[scenarios[0].task]}, ...", *clients], rows)


def markdown(titles: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Return the lines of a table."""
    return "".join(f"| {' | '.join(row)} |\n" for row in (titles, ["---"] * len(titles), *rows))


def describe(scenario: Scenario, outcome: Outcome) -> str:
    """Return what the program and the topic say, in a few words."""
    (error, seconds), copies = outcome
    if error:
        stored = ", but stored" if copies and scenario.task == "produce" else ""
        return f"`{error}`{stored}"
    after = f" after {seconds:.1f} s" if seconds >= SHORT_S else ""
    if scenario.task == "consume":
        return f"committed{after}"
    return {0: "**acknowledged and lost**", 1: f"stored{after}"}.get(copies, "**stored twice**")


def versions() -> dict[str, str]:
    """Return the version of each client."""
    go = ("go", "list", "-m", "-f", "{{.Version}}", "github.com/twmb/franz-go")
    franz_go = subprocess.check_output(go, cwd=HERE / "franz-go", text=True)
    (jar,) = apache_kafka.LIB.glob("kafka-clients-*.jar")
    kafkajs = json.loads((NODE_MODULES / "kafkajs/package.json").read_text())
    python = {name: version(name) for name in ("confluent-kafka", "aiokafka", "kafka-python")}
    return {
        **python,
        "Java": jar.stem.rpartition("-")[2],
        "franz-go": franz_go.strip().removeprefix("v"),
        "kafkajs": kafkajs["version"],
    }


if __name__ == "__main__":
    main()
