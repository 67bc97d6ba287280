"""The table of docs/books.md: each of Kafka's scripts names our command, and that command works."""

import re
import shlex
from pathlib import Path

import pytest

from minikafka.cli.terminal.familiar_tools import EQUIVALENTS

from ...support.commands import read_until, run_process, running

PAGE = Path(__file__).parents[3] / "docs/books.md"
ROWS = [
    (theirs.replace("`", ""), ours)
    for theirs, ours in re.findall(
        r"\| (`kafka-.*) \| `minikafka (.*)` \|", PAGE.read_text("utf-8")
    )
]
OUTPUTS = {
    "kafka-topics.sh --list": r"orders +1",
    "kafka-console-consumer.sh": r"\A\Z",
    "kafka-console-consumer.sh --from-beginning": r"(?m)^alice:apples$",
    "kafka-console-consumer.sh print.key=true": r"alice apples",
    "kafka-consumer-groups.sh --list": r"kitchen",
    "kafka-consumer-groups.sh --shift-by": r"orders +0 +4 +2",
    "kafka-consumer-groups.sh --to-earliest": r"orders +0 +2 +0",
    "kafka-configs.sh topics --describe": r"retention.ms=86400000",
    "kafka-configs.sh brokers --describe": r"log.retention.ms +86400000",
    "kafka-dump-log.sh": r"pears",
    "kafka-delete-records.sh": r"orders +0 +1",
}
"""The output of the rows that show the effect of earlier ones."""


@pytest.mark.slow
def test_each_row_of_the_table_runs(minikafka, tmp_path, monkeypatch):
    assert dict(ROWS) == EQUIVALENTS
    assert OUTPUTS.keys() <= EQUIVALENTS.keys()
    segment = tmp_path / "minikafka-data/node-1/orders-0" / f"{0:020}.log"
    values = {"TOPIC": "orders", "GROUP": "kitchen", "OFFSET": "1", "FILE": str(segment)}
    (_, serve), *others = ROWS
    with running(tmp_path, serve, "--listen", "127.0.0.1:0") as node:
        address = re.search(r"clients (\S+),", read_until(node, "ready"))[1]
        monkeypatch.setenv("MINIKAFKA_BOOTSTRAP", address)
        for theirs, ours in others:
            words = [values.get(each, each) for each in shlex.split(ours)]
            if words[0] == "produce":
                outcome = run_process(
                    *words, "--partition", "0", stdin=b"alice:apples\nbob:pears\n"
                )
            else:
                outcome = minikafka(*words, *["--exit-at-end"] * (words[0] == "consume"))
            assert outcome.status == 0, (ours, outcome)
            assert re.search(OUTPUTS.get(theirs, r"\w"), outcome.out + outcome.err), (ours, outcome)


@pytest.mark.parametrize(
    ("typed", "commands"),
    [
        *((theirs, [ours]) for theirs, ours in ROWS),
        ("bin/kafka-topics.sh --bootstrap-server localhost:1 --list", ["topic list"]),
        (r"bin\windows\kafka-topics.bat --list", ["topic list"]),
        ("kafka-configs --entity-type=brokers --describe", ["config broker 1"]),
        ("kafka-topics.sh", [ours for theirs, ours in ROWS if "kafka-topics" in theirs]),
        ("kafka-storage.sh format", ["serve"]),
        ("zookeeper-server-start.sh", ["serve"]),
        ("kafka-run-class.sh", []),
    ],
)
def test_a_script_of_kafka_names_our_command(minikafka, typed, commands):
    outcome = minikafka(*typed.split())
    assert (outcome.status, outcome.out) == (2, "")
    assert re.findall(r"`minikafka (.*?)`", outcome.err) == commands


@pytest.mark.parametrize(
    ("options", "is_named"),
    [("--to-earliest", True), ("--to-earliest --execute", False), ("--list", False)],
)
def test_the_preview_of_a_reset_names_our_option_for_a_preview(minikafka, options, is_named):
    outcome = minikafka("kafka-consumer-groups.sh", *options.split())
    assert ("--dry-run" in outcome.err) == is_named
