"""The environment variables with which a child process finds the same Python and packages.

They are read at import, because a test may later clear the environment or change the directory.
Without SYSTEMROOT, a process on Windows cannot use sockets.
"""

import os
from collections.abc import Mapping
from typing import Final


def _absolute(paths: str) -> str:
    return os.pathsep.join(map(os.path.abspath, paths.split(os.pathsep)))


PYTHON_VARIABLES: Final[Mapping[str, str]] = {
    name: _absolute(paths) if name == "PYTHONPATH" else paths
    for name in ("PYTHONPATH", "PYTHONHOME", "PYTHONUSERBASE", "LD_LIBRARY_PATH", "SYSTEMROOT")
    if (paths := os.environ.get(name))
}
