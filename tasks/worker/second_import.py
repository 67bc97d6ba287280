"""Warns a worker in a main script of tasks that were registered with a copy of its queue.

`python app.py` runs the file as `__main__`. If another module has `from app import mail`, Python
runs the file again, as `app`. That creates a second `Queue`, which gets the other module's tasks.
"""

# pyright: reportPrivateUsage=false

import logging
import os
import sys
from collections.abc import Iterator
from types import ModuleType

from ..known_queues import DECLARED
from ..queue import Queue

log = logging.getLogger("minikafka.tasks")


def warn_of_second_import(queue: Queue) -> None:
    """Warn if another import of the main script has tasks, hooks or schedules that this lacks."""
    others = [each for each in DECLARED.copy().values() if each.name == queue.name]
    for other in others:
        missing = sorted(_registered(other) - _registered(queue))
        if missing and (module := next(_imports_of_main_with(other), None)):
            log.warning(
                "this worker lacks %s: its script runs as __main__ and was imported again as %r, "
                "which created a second %r. Move the queue to a module of its own, or start the "
                "worker with `minikafka worker`",
                *(", ".join(missing), module, queue),
            )


def _registered(queue: Queue) -> set[str]:
    kinds = {"task": queue.tasks, "hook": queue._on_dead_hooks, "schedule": queue._schedules}
    return {f"the {kind} {name!r}" for kind, names in kinds.items() for name in names}


def _imports_of_main_with(queue: Queue) -> Iterator[str]:
    """Yield the names of other modules that have the main script's file and this queue."""
    main = sys.modules.get("__main__")
    if (path := _path_of(main)) is None:
        return
    for name, module in sys.modules.copy().items():
        has_queue = id(queue) in map(id, _globals_of(module).values())
        if has_queue and module is not main and _path_of(module) == path:
            yield name


def _globals_of(module: object) -> dict[str, object]:
    # `vars` would load a lazy module, and sys.modules may hold any object.
    is_module = issubclass(type(module), ModuleType)
    return object.__getattribute__(module, "__dict__").copy() if is_module else {}


def _path_of(module: object) -> str | None:
    file = _globals_of(module).get("__file__")
    return os.path.realpath(file) if isinstance(file, str) else None
