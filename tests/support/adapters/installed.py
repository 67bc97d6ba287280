"""Where the clients in other languages are installed."""

from collections.abc import Sequence
from pathlib import Path
from typing import Final

CACHE: Final = Path.home() / ".cache/minikafka/clients"
NODE_MODULES: Final = CACHE / "node_modules"
"""Where `make kafkajs` installs kafkajs."""


def node_command(program: Path) -> Sequence[str]:
    """Return the command that runs a program with kafkajs."""
    return ("env", f"NODE_PATH={NODE_MODULES}", "node", str(program))
