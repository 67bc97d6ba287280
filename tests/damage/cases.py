"""The files that the sweep damages, and its cases.

A file is named by its path in the data directory. In place of the offset, the files of a segment
have its place in the log: `first`, `middle`, `last` (the last closed one) or `active`.
"""

import re
from collections import defaultdict
from collections.abc import Iterable, Sequence
from itertools import product
from posixpath import basename, split, splitext
from random import Random
from typing import NamedTuple

from ..sim.damage import damages_of
from ..support import effort

METADATA = "__cluster_metadata-0"
FILES = (
    ".lock",
    ".kafka_cleanshutdown",
    "meta.properties",
    "last-run",
    "reserved-space",
    "quorum-state",
    "quorum-manifest",
    "metadata-snapshot",
    "checkpoint-manifest",
    "recovery-point-offset-checkpoint",
    "replication-offset-checkpoint",
    "log-start-offset-checkpoint",
    "cleaner-offset-checkpoint",
    *(f"orders-0/{place}.log" for place in ("first", "middle", "last", "active")),
    *(f"orders-0/{place}.index" for place in ("middle", "active")),
    *(f"orders-0/{place}.timeindex" for place in ("middle", "active")),
    *(f"orders-0/{place}.checksums" for place in ("middle", "active")),
    "orders-0/active.snapshot",
    "orders-0/leader-epoch-checkpoint",
    "orders-0/partition.metadata",
    *(f"payments-0/{place}.log" for place in ("middle", "active")),
    *(f"payments-0/{place}.txnindex" for place in ("middle", "active")),
    "payments-0/active.savepoints",
    "payments-0/active.snapshot",
    *(f"prices-0/{place}.log" for place in ("first", "middle", "active")),
    *(f"__consumer_offsets-0/{place}.log" for place in ("first", "active")),
    *(f"__transaction_state-0/{place}.log" for place in ("first", "active")),
    *(f"__share_group_state-0/{place}.log" for place in ("first", "active")),
    *(f"{METADATA}/{place}.log" for place in ("first", "last", "active")),
    f"{METADATA}/last.index",
    f"{METADATA}/last.timeindex",
    f"{METADATA}/last.checksums",
)
_NOT_IN_USE = re.compile(r"\.(tmp|cleaned|swap|cut|deleted)$|-(damaged|delete)(/|$)")
"""Files that are about to be renamed or removed, or have been set aside."""
_PLACES = ("first", "middle", "last", "active")


class Case(NamedTuple):
    """One damage of one file."""

    file: str
    damage: str
    role: str
    """The node is the `leader` of all logs, a `follower` of all, or `alone`."""
    moment: str
    """The node is `stopped` or `running`."""

    def __str__(self) -> str:
        return ":".join(self)


def all_cases(*roles: str) -> list[Case]:
    """Return all cases for these roles."""
    return [
        Case(file, damage, role, moment)
        for file in FILES
        for damage, role, moment in product(damages_of(file), roles, ("stopped", "running"))
        if (file, moment) != (".kafka_cleanshutdown", "running")  # A start removes it.
        if not (file.startswith("quorum-") and role == "alone")  # It has no elections.
    ]


def cases_to_run(*roles: str) -> Sequence[Case]:
    """Return all cases in a long run, and otherwise a sample."""
    cases = all_cases(*roles)
    return cases if effort.is_long() else sample(cases)


def sample(cases: list[Case]) -> list[Case]:
    """Return a case for each kind of file and each damage of a segment, always the same ones."""
    groups: dict[tuple[str, str], list[Case]] = defaultdict(list)
    for case in cases:
        kind = kind_of(case.file)
        groups[kind, case.damage if kind == ".log" else ""].append(case)
    return [Random(str(name)).choice(group) for name, group in groups.items()]


def kind_of(file: str) -> str:
    """Return the kind of a file; the segments of each internal topic are a kind of their own."""
    folder, name = split(file)
    stem, ending = splitext(name)
    kind = ending if stem.isdigit() or stem in _PLACES else name
    is_special = folder == METADATA or (folder.startswith("__") and kind == ".log")
    return f"{folder}/{kind}" if is_special else kind


def unknown_files(files: Iterable[str]) -> list[str]:
    """Return the files of a data directory whose kind the sweep does not damage."""
    known = set(map(kind_of, FILES))
    return [each for each in files if kind_of(each) not in known and not _NOT_IN_USE.search(each)]


def find_file(file: str, files: Iterable[str]) -> str:
    """Return the one of a data directory's files that a name of FILES stands for."""
    folder, name = split(file)
    place, ending = splitext(name)
    if place not in _PLACES:
        return file
    found = sorted(each for each in files if split(each)[0] == folder and each.endswith(ending))
    assert all(splitext(basename(each))[0].isdigit() for each in found), found
    assert place == "active" or len(found) > 1 + (place != "first"), f"{file} is not among {found}"
    return found[{"first": 0, "middle": (len(found) - 1) // 2, "last": -2, "active": -1}[place]]
