"""The lists of heavy, long and slow test files."""

from pathlib import Path

from .parallel import LONGEST_FIRST
from .quick import SLOW

ROOT = Path(__file__).parents[2]


def test_each_entry_names_files_that_exist():
    files = [path.relative_to(ROOT).as_posix() for path in ROOT.glob("tests/**/test_*.py")]
    entries = (*LONGEST_FIRST, *SLOW)
    assert [each for each in entries if not any(f.startswith(each) for f in files)] == []
