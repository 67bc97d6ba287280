"""Measures `minikafka tutorial check` for each answer in answers.py, without a last failure.

python -m tests.tutorials.checker.measure
"""

import re
import subprocess
import sys
import time
from pathlib import Path
from tempfile import TemporaryDirectory

from .answers import CORRECT, MISTAKES, mistaken


def measure(name: str, chapter: int, source: str) -> tuple[float, int]:
    """Return the seconds that the command takes, and the number of steps in its story."""
    with TemporaryDirectory() as directory:
        (file := Path(directory, "answer.py")).write_text(source)
        command = [Path(sys.executable).with_name("minikafka"), "tutorial", "check", str(chapter)]
        began_s = time.monotonic()
        done = subprocess.run([*command, file], capture_output=True, text=True, check=False)
        took_s = time.monotonic() - began_s
    assert done.returncode == (name in MISTAKES), done
    steps = len(re.findall(r"^ +\d+\. ", done.stdout, re.MULTILINE))
    print(f"{name:28} {took_s:4.1f} s {steps:3} steps", flush=True)
    return took_s, steps


if __name__ == "__main__":
    passes = [measure(name, *each)[0] for name, each in CORRECT.items()]
    failures = [measure(name, each[0], mistaken(name)) for name, each in MISTAKES.items()]
    seconds, steps = map(max, zip(*failures, strict=True))
    print(f"{len(passes)} correct answers: at most {max(passes):.1f} s")
    print(f"{len(failures)} mistakes: at most {seconds:.1f} s and {steps} steps")
