"""Decides which tasks a name in `--task` selects. PURE.

Django names a task by its path, such as `shop.tasks.invite`, but people type `invite`.
"""

from typing import NamedTuple


class TaskFilter(NamedTuple):
    """Selects the task with a name, or else the tasks whose names end with it, in any case."""

    name: str
    is_full_name: bool = True
    """Whether any job has exactly this task, regardless of the other conditions of a search."""

    def matches(self, task: str | None) -> bool:
        """Return whether a job of this task is selected; None stands for a record without one."""
        if task is None or self.is_full_name:
            return task == self.name
        return f".{task}".lower().endswith(f".{self.name}".lower())
