"""Runs `search`. Its pool could not import a function from here, unless it forks."""

import os
import sys

from .search import main

if __name__ == "__main__":
    if os.environ.get("PYTHONHASHSEED") != "0":
        environment = {**os.environ, "PYTHONHASHSEED": "0"}
        os.execve(sys.executable, [sys.executable, "-m", "tests.sim", *sys.argv[1:]], environment)
    sys.exit(main())
