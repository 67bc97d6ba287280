"""A reader's endless loop gets a hint before it fills the memory.

The loops here give up by themselves, so that a failing test does not fill it either.
"""

from io import BytesIO
from itertools import cycle, islice
from pathlib import Path
from types import SimpleNamespace

import pytest

from minikafka.tutorials.checks import loops, records
from minikafka.tutorials.checks.check import check
from minikafka.tutorials.checks.functions import import_file
from minikafka.tutorials.checks.loops import EndlessLoop, fills_memory
from minikafka.tutorials.checks.missing import Missing, has_elements
from minikafka.tutorials.support.stages import stage

REPEATS = "for _ in range(10_000): yield 0, b''"
COLLECTS = "while len(found) < 60_000: found.append(b'x' * 10_000)"


@pytest.fixture
def file(tmp_path: Path) -> Path:
    return tmp_path / "my_broker.py"


def write_mistake(file: Path, chapter: int, loop: str) -> int:
    """Put a loop at the start of `read_entries`, and return its line."""
    before, _, after = stage(chapter).partition("    file.seek(0)\n")
    file.write_text(f"{before}    found = [0]\n    {loop}\n{after}")
    return before.count("\n") + 2


@pytest.mark.slow
@pytest.mark.parametrize("chapter", [1, 5])
@pytest.mark.parametrize("loop", [REPEATS, COLLECTS], ids=["repeats", "collects"])
def test_a_check_stops_the_loop_and_gives_a_hint(file: Path, chapter: int, loop: str):
    expected = fills_memory(write_mistake(file, chapter, loop))
    if chapter == 5:  # From chapter 3 on, a log fails at once on an entry that is not a batch.
        file.write_text(file.read_text().replace("b''", "encode_batch([(b'', b'')])"))
    with pytest.raises(Missing) as raised:
        list(check(chapter, file))
    assert raised.value.hint.endswith(expected.hint)
    assert (expected.problem if loop == COLLECTS else "read_entries") in raised.value.summary()
    assert EndlessLoop.__name__ not in raised.value.summary()


@pytest.mark.parametrize(
    "loop",
    [
        "while len(found) < 9: found = [*found, 0]",
        "for each in b'apples': found.append(each)",
        "for each in b'apples': found += [each]",
        "for each in b'apples': yield each",
    ],
)
def test_only_what_a_loop_adds_to_the_memory_counts(file: Path, loop: str, monkeypatch):
    line = write_mistake(file, 1, loop)
    used = iter([10**12, 10**12 + loops.MAX_GROWTH_BYTES, 10**12 + loops.MAX_GROWTH_BYTES + 1])
    monkeypatch.setattr(loops, "resident_bytes", used.__next__)
    monkeypatch.setattr(loops, "MEASURE_EVERY_S", 0)
    with pytest.raises(EndlessLoop) as raised:
        list(import_file(file, 1).read_entries(BytesIO()))
    assert list(used) == []
    assert raised.value.summary() == fills_memory(line).summary()


def test_a_file_can_be_full_of_equal_entries(file: Path):
    file.write_text(stage(1))
    assert list(import_file(file, 1).read_entries(BytesIO(bytes(12 * 300)))) == [(0, b"")] * 300


def test_read_entries_may_return_a_list(file: Path):
    file.write_text("def read_entries(file): return [(0, file.read())]")
    assert import_file(file, 1).read_entries(BytesIO(b"fig")) == [(0, b"fig")]


def test_an_answer_is_not_read_to_its_end():
    answer = islice(cycle([1, 2]), 1_000_000)
    assert not has_elements(answer, {1, 2})
    assert next(answer, None)


def test_a_broker_that_invents_records_is_not_read_to_its_end(monkeypatch):
    pages = (dict.fromkeys(range(at, at + 1000), "fig") for at in range(0, 200_000, 1000))
    monkeypatch.setattr(records, "fetched", lambda _: next(pages, {}))
    with pytest.raises(Missing):
        records.fetch(SimpleNamespace(ask=lambda _: None), "orders")
