"""Records the states of a directory in which a crash could leave it."""

import shutil
from collections.abc import Sequence
from pathlib import Path

from minikafka.broker.log.files import File

from ..broker.log.appending import PromptFiles


class Recording(PromptFiles):
    """Copies the directory before each rename, removal and flush."""

    def __init__(self, directory: Path, copies: Path) -> None:
        super().__init__()
        self.directory = directory
        self.copies = copies
        self.states: list[Path] = []

    def copy(self) -> None:
        """Copy the files that a `kill -9` at this moment would leave."""
        state = self.copies / f"{len(self.states)}"
        shutil.copytree(self.directory, state)
        self.states.append(state)

    def rename(self, source: str, target: str) -> None:
        self.copy()
        super().rename(source, target)

    def unlink(self, path: str) -> None:
        self.copy()
        super().unlink(path)

    def flush_now(self, files: Sequence[File | str]) -> None:
        self.copy()
        super().flush_now(files)
