"""Draw random mistakes, and print which of them the nearest tests find.

The seed and the code determine the mutants and their numbers. A second run continues the first, and
tries the survivors with the tests that have new names. Delete build/mutants to start again.
"""

import argparse
import ast
import fcntl
import hashlib
import os
import shutil
import socket
import struct
import subprocess
import sys
from pathlib import Path
from random import Random

import pytest

from ..__main__ import PACKAGE, ROOT
from . import switch
from .changes import changes_in, with_switches
from .new_lines import Line, diff_since, new_lines
from .search import Search

CODE = (
    "tasks/**/*.py",
    "client/worker.py",
    "client/work/**/*.py",
    "client/delay/*.py",
    "django_backend/database.py",
    "django_backend/outbox.py",
    "django_backend/queue.py",
    "broker/repair/*.py",
)
TESTS = (
    "tests/tasks",
    "tests/queue_sim",
    "tests/tasks/outbox",
    "tests/django_backend",
    "tests/client/test_worker*.py",
    "tests/client/test_recreated_topics.py",
    "tests/client/test_permissions.py",
    "tests/client/work",
    "tests/client/delay",
    "tests/cli/work",
    "tests/cli/admin/test_acl_r*.py",
    "tests/cli/admin/test_queue_copy.py",
    "tests/broker/repair",
    "tests/broker/node/test_damage.py",
    "tests/damage/test_epochs.py",
    "tests/damage/test_holes.py",
    "tests/damage/test_offsets.py",
    "tests/damage/test_seeds.py",
    "tests/damage/test_sweep.py",
)
ISOLATED = (
    *("unshare", "--net", "--ipc", "--pid", "--mount-proc", "--kill-child"),
    *(("--map-current-user", "--keep-caps") if os.getuid() else ()),
    *("sh", "-c", 'mount -t tmpfs tmpfs /dev/shm && TMPDIR=/dev/shm "$@"; exit $?', "sh"),
)
"""A mutant may connect to a default address, or signal a wrong process. Here it finds neither."""
SIOCSIFFLAGS, IFF_UP = 0x8914, 1


def prepare(seed: int, since: str | None) -> Path:
    """Return a folder with a copy of the checkout, in which each drawn change has a switch."""
    sources = {path.relative_to(ROOT): path.read_text() for path in _matches(CODE)}
    diff = diff_since(since, ROOT) if since else ""
    digest = hashlib.sha256("".join([*sources.values(), diff]).encode()).hexdigest()
    folder = ROOT / "build" / "mutants" / f"{seed}-{digest[:8]}"
    copy = folder / PACKAGE
    shutil.rmtree(copy, ignore_errors=True)
    shutil.copytree(ROOT, copy, ignore=shutil.ignore_patterns(".*", "build", "*.egg-info"))
    shutil.copy(switch.__file__, copy / "_switch.py")
    modules = {path: ast.parse(source) for path, source in sources.items()}
    possible = [(path, each) for path, module in modules.items() for each in changes_in(module)]
    if since:
        new = new_lines(diff)
        possible = [(path, each) for path, each in possible if Line(path, each.node.lineno) in new]
    drawn = Random(seed).sample(possible, min(len(possible), switch.MAX_CHANGES))
    (folder / "names").write_text("".join(f"{path}:{change}\n" for path, change in drawn))
    for path, module in modules.items():
        if own := {n: change for n, (place, change) in enumerate(drawn) if place == path}:
            (copy / path).write_text(with_switches(module, own))
    print(f"seed {seed}: {len(possible)} possible changes in {len(modules)} files", flush=True)
    return folder


def search(options: argparse.Namespace) -> int:
    """In the isolated copy: turn on the loopback interface, and run pytest."""
    with socket.socket() as any_socket:
        fcntl.ioctl(any_socket, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
    sys.stdout.reconfigure(line_buffering=True)
    names = (options.folder / "names").read_text().splitlines()
    numbers = [each for each in options.numbers if each < len(names)]
    plugin = Search(options.folder, names, numbers, options.seconds, options.jobs)
    arguments = ["-qs", "--assert=plain", "--tb=line", *map(str, _matches(TESTS))]
    return pytest.main(arguments, [plugin])


def main() -> int:
    """Survivors do not change the exit status, because some changes are harmless."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("numbers", type=int, nargs="*", help="try only these mutants")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--since", metavar="COMMIT", help="change only lines that are newer")
    parser.add_argument("--first", type=int, default=0, help="the number of the first mutant")
    parser.add_argument("--count", type=int, default=100, help="how many mutants to try")
    parser.add_argument("--seconds", type=float, default=12, help="the CPU time for each mutant")
    parser.add_argument("--jobs", type=int, default=3, help="how many mutants run at a time")
    parser.add_argument("--folder", type=Path, help=argparse.SUPPRESS)
    options = parser.parse_args()
    options.numbers = options.numbers or range(options.first, options.first + options.count)
    if not all(0 <= each < switch.MAX_CHANGES for each in options.numbers):
        parser.error(f"a seed has the mutants 0 to {switch.MAX_CHANGES - 1}: use another for more")
    if options.folder:
        return search(options)
    if not shutil.which("unshare"):
        parser.error("this needs Linux and its program unshare, to isolate the mutants")
    folder = prepare(options.seed, options.since)
    command = [*ISOLATED, sys.executable, "-m", __package__, *sys.argv[1:], "--folder", folder]
    variables = os.environ | {"PYTHONPATH": str(folder), "HYPOTHESIS_SHRINK": "0"}
    return subprocess.call(command, cwd=folder / PACKAGE, env=variables)


def _matches(patterns: tuple[str, ...]) -> list[Path]:
    return [path for pattern in patterns for path in sorted(ROOT.glob(pattern))]


if __name__ == "__main__":
    sys.exit(main())
