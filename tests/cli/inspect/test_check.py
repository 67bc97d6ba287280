"""`minikafka check`: exit status, table, JSON, picture, and files that are not histories."""

import json
from pathlib import Path

import pytest

from minikafka.history.event import Event, format_event
from minikafka.hosting.installation import how_to_install

from ...history.scenes import Row, did, history
from ...support.commands import Command

SENDS = did(0, "send", sends=[("orders-0", "a", 0), ("orders-0", "b", 1)])
READS_ALL = did(1, "poll", reads={"orders-0": [(0, "a"), (1, "b")]})
READS_LAST = did(1, "poll", reads={"orders-0": [(1, "b")]})
PNG = b"\x89PNG"


def write(path: Path, *scenes: list[Row]) -> str:
    """Write a history to a file, and return its path."""
    events: list[Event] = history(*scenes)
    path.write_text("".join(f"{format_event(each)}\n" for each in events))
    return str(path)


def test_a_valid_history_prints_a_table_and_exits_with_0(
    minikafka: Command, tmp_path: Path
) -> None:
    outcome = minikafka("check", write(tmp_path / "h.jsonl", SENDS, READS_ALL), "--drained")
    assert (outcome.status, outcome.err) == (0, "")
    first, _, titles, *rows = outcome.out.splitlines()
    assert first == "operations: 2 ok, 0 fail, 0 info; records: 2 sent, 2 read"
    assert titles.split()[:4] == ["CHECK", "VIOLATIONS", "ALLOWED", "VERDICT"]
    assert {row.split()[3] for row in rows} == {"ok"}


def test_a_violation_is_printed_and_exits_with_1(minikafka: Command, tmp_path: Path) -> None:
    outcome = minikafka("check", write(tmp_path / "h.jsonl", SENDS, READS_LAST))
    assert (outcome.status, outcome.err) == (1, "minikafka: violations found: lost-write\n")
    assert "lost-write in orders-0: 'a' was written at offset 0 and never read" in outcome.out
    assert "send ok sent orders-0 'a' at 0" in outcome.out


def test_json_has_one_object_per_check(minikafka: Command, tmp_path: Path) -> None:
    outcome = minikafka("check", write(tmp_path / "h.jsonl", SENDS, READS_LAST), "-o", "json")
    rows = {row["check"]: row for row in map(json.loads, outcome.out.splitlines())}
    assert rows["lost-write"]["violations"] == 1
    assert rows["lost-write"]["verdict"] == "bad"
    assert rows["unseen"] | {"violations": 0, "allowed": 1, "verdict": "ok"} == rows["unseen"]


def test_options_decide_which_duplicates_and_losses_are_allowed(
    minikafka: Command, tmp_path: Path
) -> None:
    reads_first = did(1, "poll", reads={"orders-0": [(0, "a")]})
    unread = write(tmp_path / "unread.jsonl", SENDS, reads_first)
    assert minikafka("check", unread).status == 0
    assert minikafka("check", unread, "--drained").status == 1
    twice = did(1, "poll", reads={"orders-0": [(0, "a"), (1, "b"), (2, "b")]})
    doubled = write(tmp_path / "doubled.jsonl", SENDS, twice)
    assert minikafka("check", doubled).status == 1
    assert minikafka("check", doubled, "--not-idempotent").status == 0


@pytest.mark.parametrize("options", [[], ["--copies-to", "out"]])
def test_a_history_without_read_records_exits_with_1(
    minikafka: Command, tmp_path: Path, options: list[str]
) -> None:
    outcome = minikafka("check", write(tmp_path / "h.jsonl", SENDS), *options)
    assert outcome.status == 1
    assert "so lost records cannot be detected" in outcome.err


def test_a_malformed_history_exits_with_2_and_names_the_line(
    minikafka: Command, tmp_path: Path
) -> None:
    path = tmp_path / "h.jsonl"
    write(path, SENDS, READS_ALL)
    with path.open("a") as file:
        file.write("{\n")
    outcome = minikafka("check", str(path))
    assert outcome.status == 2
    assert outcome.err.startswith(f"minikafka: {path}, line 5: not JSON")
    assert outcome.out == ""
    write(path, SENDS[:1], SENDS[:1])
    assert "line 2: process 0" in minikafka("check", str(path)).err


@pytest.mark.slow
def test_a_picture_shows_the_violations(minikafka: Command, tmp_path: Path) -> None:
    picture = tmp_path / "found.png"
    path = write(tmp_path / "h.jsonl", SENDS, READS_LAST, did(2, "poll", reads={"x": [(0, "$c$")]}))
    assert minikafka("check", path, "--picture", str(picture)).status == 1
    assert picture.read_bytes().startswith(PNG)
    outcome = minikafka("check", path, "--picture", str(tmp_path / "found.colors"))
    assert outcome.status == 1
    assert "cannot write the picture" in outcome.err


def test_a_missing_matplotlib_is_reported_before_the_check(
    minikafka: Command, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("minikafka.tutorials.labs.pictures.can_draw", lambda: False)
    outcome = minikafka("check", write(tmp_path / "h.jsonl", SENDS), "--picture", "found.png")
    assert outcome.status == 1
    assert how_to_install("matplotlib") in outcome.err
