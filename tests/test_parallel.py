"""The lists of heavy and long test files."""

from pathlib import Path

from .parallel import LONGEST_FIRST

ROOT = Path(__file__).parent.parent


def test_each_entry_names_files_that_exist():
    files = [path.relative_to(ROOT).as_posix() for path in ROOT.glob("tests/**/test_*.py")]
    assert [each for each in LONGEST_FIRST if not any(f.startswith(each) for f in files)] == []
