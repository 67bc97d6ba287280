"""The command that adds an optional package to the environment in which minikafka runs.

A plain `pip install` reaches only an activated environment, and so never that of pipx or `uv tool`.
No command installs `minikafka[extra]`: minikafka is not on PyPI, where anyone could take its name.
"""

import sys
from importlib.util import find_spec
from pathlib import Path

from .system.terminal import shell_join


def is_installed(module: str) -> bool:
    """Return whether a module, such as "google.type", can be imported."""
    try:
        return find_spec(module) is not None
    except ModuleNotFoundError:  # The parent package is missing too.
        return False


def how_to_install(*packages: str) -> str:
    """Return the end of a message: the shell command that installs packages from PyPI."""
    prefix = Path(sys.prefix)
    # The temporary environments of `pipx run` are elsewhere, and `pipx inject` does not find them.
    if (prefix / "pipx_metadata.json").exists() and prefix.parent.name == "venvs":
        command = ["pipx", "inject", prefix.name]
    elif find_spec("pip") is not None:
        command = [sys.executable, "-m", "pip", "install"]
    elif _is_made_by_uv(prefix):
        command = ["uv", "pip", "install", "--python", sys.executable]
    else:
        command = ["pip", "--python", sys.executable, "install"]
    return f"install it with `{shell_join([*command, *packages])}`"


def _is_made_by_uv(prefix: Path) -> bool:
    config = prefix / "pyvenv.cfg"
    return config.exists() and b"\nuv = " in config.read_bytes()
