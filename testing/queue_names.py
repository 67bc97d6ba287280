"""Finds a queue of this process by its name."""

import gc

from ..tasks.known_queues import DECLARED, FINDERS
from ..tasks.queue import Queue


def queue_named(name: str) -> Queue:
    """Return the queue with this name, preferably one with tasks.

    Raises ValueError if there is none, or if the name is ambiguous.
    """
    if len(_declared(name)) > 1:
        gc.collect()  # A queue and its tasks form a cycle, so that of an earlier test may be left.
    declared = _declared(name)
    found = (
        [each for each in declared if each.tasks]
        or [each for find in FINDERS for each in find(name)]
        or declared
    )
    if not found:
        raise ValueError(
            f"found no queue {name!r}: import the module that creates it, or with Django add it to "
            "QUEUES in the setting TASKS"
        )
    if len(found) > 1:
        raise ValueError(f"{len(found)} queues have the name {name!r}: pass the Queue object")
    return found[0]


def _declared(name: str) -> list[Queue]:
    return [each for each in DECLARED.copy().values() if each.name == name]
