"""The code that a run changes, and the tests that it tries."""

import ast
from collections.abc import Iterable
from pathlib import Path

from ..__main__ import ROOT

CORE = (
    *(f"broker/{each}" for each in ("log", "raft", "controller", "replica", "repair")),
    *(f"broker/{each}" for each in ("coordinator", "group", "share", "transaction")),
    *(f"client/{each}" for each in ("produce", "consume", "group", "share", "delay")),
    "worker",
    "tasks",
)
CODE = (
    *CORE,
    "hosting/failure_report.py",
    "typed_values/annotations.py",
    "typed_values/arguments.py",
    "typed_values/layouts.py",
    "typed_values/unset_fields.py",
    "typed_values/zone_notes.py",
    "django_backend/database.py",
    "django_backend/outbox.py",
    "django_backend/queue.py",
)
TESTS = (
    *(f"tests/{each}" for each in CORE),
    "tests/client/test_producer.py",
    "tests/client/test_consumer.py",
    "tests/hosting/test_failure_report.py",
    "tests/queue_sim",
    "tests/django_backend",
    "tests/client/test_recreated_topics.py",
    "tests/client/test_permissions.py",
    "tests/cli/work",
    "tests/cli/admin/test_acl_r*.py",
    "tests/cli/admin/test_queue_copy.py",
    "tests/broker/node/test_damage.py",
    "tests/damage/test_epochs.py",
    "tests/damage/test_holes.py",
    "tests/damage/test_offsets.py",
    "tests/damage/test_seeds.py",
    "tests/damage/test_sweep.py",
)


def files_of(code: Iterable[str]) -> dict[Path, list[str]]:
    """Return the files in "FOLDER", "FILE" or "FILE::NAME,NAME", each with its names, if any."""
    files: dict[Path, list[str]] = {}
    for each in code:
        place, _, names = each.partition("::")
        for path in sorted((ROOT / place).rglob("*.py")) or [ROOT / place]:
            files.setdefault(path.relative_to(ROOT), []).extend(filter(None, names.split(",")))
    return files


def parts_of(module: ast.Module, names: list[str]) -> list[ast.AST]:
    """Return the functions and classes with these names; without names, the whole module."""
    kinds = ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef
    parts = [each for each in ast.walk(module) if isinstance(each, kinds) and each.name in names]
    if missing := set(names) - {each.name for each in parts}:
        raise ValueError(f"there is no function or class {min(missing)}")
    return parts or [module]


def tests_of(code: Iterable[str]) -> list[str]:
    """Return the nearest folders of tests that mirror the code; TESTS for the default code."""
    if code == CODE:
        return [str(path) for pattern in TESTS for path in sorted(ROOT.glob(pattern))]
    mirrors = (Path("tests", path).parents for path in files_of(code))
    return sorted({str(next(e for e in folders if (ROOT / e).is_dir())) for folders in mirrors})
