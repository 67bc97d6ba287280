"""The modules that a worker imports, and a warning for a task that may be in none of them.

A worker never imports a module because a job names it: any client can write a job.
"""

import inspect
import logging
import traceback
from collections.abc import Collection
from importlib import import_module
from typing import Final

from django.apps import apps
from django.conf import settings
from django.utils.module_loading import autodiscover_modules

log = logging.getLogger("minikafka.tasks")

_is_doubtful: Final[dict[str, bool]] = {}
"""For each module with tasks, whether its first job has to cause a warning."""


def import_tasks(imports: Collection[str]) -> None:
    """Import the module `tasks` of each application, the URLconf, and the option `imports`."""
    autodiscover_modules("tasks")
    for name in filter(None, (getattr(settings, "ROOT_URLCONF", None), *imports)):
        import_module(name)


def note_definition(module: str, imports: Collection[str]) -> None:
    """While a task is defined, note whether the import comes from a module that workers import."""
    if module in _is_doubtful:
        return
    if not apps.ready:  # A worker runs `django.setup` too.
        _is_doubtful[module] = False
        return
    roots = {f"{each.name}.tasks" for each in apps.get_app_configs()}
    importers = {
        frame.f_globals.get("__name__")
        for frame, _ in traceback.walk_stack(inspect.currentframe())
        if frame.f_code.co_name == "<module>"
    }
    urls = getattr(settings, "ROOT_URLCONF", "")
    _is_doubtful[module] = importers.isdisjoint({*roots, urls, *imports})


def warn_if_not_imported(module: str, imports: Collection[str]) -> None:
    """Before a job is stored, warn once if workers may not know its module."""
    if _is_doubtful.get(module) and module not in imports:
        _is_doubtful[module] = False
        log.warning(
            "workers may not import %s, and would then fail to run its tasks: add it to the list "
            '"imports" in the OPTIONS of the setting TASKS',
            module,
        )
