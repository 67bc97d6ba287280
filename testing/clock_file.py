"""The file in which a test broker keeps the time by which its clock is ahead.

So a broker that is killed and started again has the same time as before. The program that runs the
tests writes the files of brokers that are down while the others advance.
"""

from pathlib import Path
from typing import Final

NAME: Final = "test-clock"


def read_ahead_s(data_dir: str | Path) -> float:
    """Return the seconds by which the clock is ahead of the real time."""
    file = Path(data_dir, NAME)
    return float(file.read_bytes()) if file.exists() else 0.0


def write_ahead_s(data_dir: str | Path, ahead_s: float) -> None:
    """Replace that time."""
    Path(data_dir, NAME).write_text(str(ahead_s), encoding="utf-8")
