"""Crashes during a compaction, after each change of the directory: the log is always valid."""

import shutil
from itertools import combinations, pairwise
from pathlib import Path

import pytest

from minikafka.broker.log.files import CorruptLog, Files
from minikafka.broker.log.log import Log, LogOptions
from minikafka.broker.log.recovery import complete_swaps
from minikafka.broker.log.steps import run_through

from ...support.recording_files import Recording
from .appending import PromptFiles
from .compacting import append_pairs, compact, newest_values, records_in, round_of

pytestmark = pytest.mark.slow

OPTIONS = LogOptions(segment_bytes=400, index_interval_bytes=100)
RECORDS = 12


def fill(files: Files, directory: Path) -> Log:
    """Return a log with two records in each segment, so that compaction merges several."""
    log = Log.open(files, str(directory), OPTIONS)
    for number in range(RECORDS):
        append_pairs(log, (b"key %d" % (number % 3), b"value %d" % number))
        if number % 2:
            log.roll()
    return log


def check(directory: Path, clean: bool) -> None:
    """Check that the log has the newest value of each key, and no leftover files."""
    log = Log.open(Files(), str(directory), OPTIONS, recovery_point=RECORDS, clean=clean)
    assert newest_values(records_in(log)) == {
        b"key 0": b"value 9",
        b"key 1": b"value 10",
        b"key 2": b"value 11",
    }
    end_offset = 0
    for header in log.headers(0):
        assert header.base_offset >= end_offset, "a replaced segment is still there"
        end_offset = header.next_offset
    assert log.log_end_offset == end_offset == RECORDS
    assert not [path for path in directory.iterdir() if path.suffix in (".cleaned", ".swap")]
    for offset in range(RECORDS):
        assert log.read(offset, 100, RECORDS) is not None


def test_the_log_is_valid_after_a_kill_at_any_moment(tmp_path):
    directory, copies = tmp_path / "orders-0", tmp_path / "copies"
    fill(Files(), directory).close(sync=True)
    files = Recording(directory, copies)
    log = Log.open(files, str(directory), OPTIONS, recovery_point=RECORDS, clean=True)
    for _ in range(2):
        compact(files, round_of(log))
    assert len(files.states) > 40
    for state in files.states:
        again = shutil.copytree(state, state.with_name(f"{state.name}-unclean"))
        check(state, clean=True)
        check(again, clean=False)
        check(again, clean=True)


def test_the_log_is_valid_after_a_power_failure_at_any_moment(tmp_path):
    """Any subset of the changes since the last flush of the directory may be on disk."""
    directory = tmp_path / "orders-0"
    files = PromptFiles()
    fill(files, directory).close(sync=True)
    log = Log.open(files, str(directory), OPTIONS, recovery_point=RECORDS, clean=True)
    flushed = [_listing(directory)]
    steps = round_of(log).steps()
    for step in steps:
        files.flush_now(step)
        if str(directory) in step:
            flushed.append(_listing(directory))
    states: set[frozenset[tuple[str, bytes]]] = set()
    for before, after in pairwise(flushed):
        changed = sorted(name for name in before | after if before.get(name) != after.get(name))
        for count in range(len(changed) + 1):
            for kept in combinations(changed, count):
                content = _content(before, after, kept)
                if (state := frozenset(content.items())) not in states:
                    states.add(state)
                    _check_state(tmp_path / f"state-{len(states)}", content)
    assert len(states) > 100


def _listing(directory: Path) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in directory.iterdir()}


def _check_state(directory: Path, content: dict[str, bytes]) -> None:
    directory.mkdir()
    for name, data in content.items():
        (directory / name).write_bytes(data)
    check(directory, clean=False)
    shutil.rmtree(directory)


def _content(
    before: dict[str, bytes], after: dict[str, bytes], kept: tuple[str, ...]
) -> dict[str, bytes]:
    """Return the directory before the changes, with only the changes to the names in `kept`.

    A rename is one change: a file that has lost its old name has its new one.
    """
    content = dict(before)
    for name in kept:
        if name in after:
            content[name] = after[name]
        elif not _was_renamed(name, before, after, kept):
            del content[name]
    return content


def _was_renamed(
    name: str, before: dict[str, bytes], after: dict[str, bytes], kept: tuple[str, ...]
) -> bool:
    """Return whether the file was renamed, and its new name is not on disk."""
    stem = name.removesuffix(".cleaned").removesuffix(".swap")
    targets = [stem, f"{stem}.swap"] if name != stem else []
    return any(
        target != name and target not in kept and after.get(target) == before[name]
        for target in targets
    )


def test_a_swap_file_without_valid_batches_is_refused(tmp_path):
    directory = tmp_path / "orders-0"
    fill(Files(), directory).close(sync=True)
    for content in (b"", b"x" * 100):
        (directory / f"{0:020d}.log.swap").write_bytes(content)
        before = _listing(directory)
        with pytest.raises(CorruptLog):
            Log.open(Files(), str(directory), OPTIONS, recovery_point=RECORDS, clean=True)
        assert _listing(directory) == before


def test_without_swap_files_nothing_is_changed(tmp_path):
    fill(Files(), tmp_path).close(sync=True)
    names = sorted(path.name for path in tmp_path.iterdir())
    assert not run_through(complete_swaps(Files(), str(tmp_path), names))
    assert sorted(path.name for path in tmp_path.iterdir()) == names
