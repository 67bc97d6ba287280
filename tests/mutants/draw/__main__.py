"""Draw random mistakes, and print which of them the nearest tests find.

The seed and the code determine the mutants and their numbers. A second run continues the first, and
tries the survivors with the tests that have new names. Delete build/mutants to start again.
"""

import argparse
import ast
import fcntl
import hashlib
import os
import shlex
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
from .scope import CODE, files_of, parts_of, tests_of
from .search import Search

DRAWN = 600
"""The mutants of a seed. Each has a switch, which slows the code down."""
ISOLATED = (
    *("unshare", "--net", "--ipc", "--pid", "--mount-proc", "--kill-child"),
    *(("--map-current-user", "--keep-caps") if os.getuid() else ()),
    *("sh", "-c", 'mount -t tmpfs tmpfs /dev/shm && TMPDIR=/dev/shm "$@"; exit $?', "sh"),
)
"""A mutant may connect to a default address, or signal a wrong process. Here it finds neither."""
SIOCSIFFLAGS, IFF_UP = 0x8914, 1


def prepare(options: argparse.Namespace) -> Path:
    """Return a folder with a copy of the checkout, in which each drawn change has a switch."""
    files = files_of(options.code)
    sources = {path: (ROOT / path).read_text() for path in files}
    modules = {path: ast.parse(source) for path, source in sources.items()}
    parts = [(path, part) for path in files for part in parts_of(modules[path], files[path])]
    possible = list(dict.fromkeys((path, e) for path, part in parts for e in changes_in(part)))
    if options.since:
        new = new_lines(diff_since(options.since, ROOT))
        possible = [(path, each) for path, each in possible if Line(path, each.node.lineno) in new]
    print(f"{len(possible)} possible changes in {len(files)} files", flush=True)
    sample = Random(options.seed).sample(possible, min(len(possible), DRAWN))
    drawn = possible if options.all else sample
    if len(drawn) > switch.MAX_CHANGES:
        raise ValueError(f"a run has at most {switch.MAX_CHANGES} mutants: choose less with --code")
    names = "".join(f"{path}:{change}\n" for path, change in drawn)
    digest = hashlib.sha256("".join([*sources.values(), names]).encode()).hexdigest()
    folder = ROOT / "build" / "mutants" / digest[:8]
    copy = folder / PACKAGE
    shutil.rmtree(copy, ignore_errors=True)
    shutil.copytree(ROOT, copy, ignore=shutil.ignore_patterns(".*", "build", "*.egg-info"))
    shutil.copy(switch.__file__, copy / "_switch.py")
    (folder / "names").write_text(names)
    for path, module in modules.items():
        if own := {n: change for n, (place, change) in enumerate(drawn) if place == path}:
            (copy / path).write_text(with_switches(module, own))
    return folder


def search(options: argparse.Namespace) -> int:
    """In the isolated copy: turn on the loopback interface, and run pytest."""
    with socket.socket() as any_socket:
        fcntl.ioctl(any_socket, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
    sys.stdout.reconfigure(line_buffering=True)
    names = (options.folder / "names").read_text().splitlines()
    count = len(names) if options.all else options.count
    wanted = options.numbers or range(options.first, options.first + count)
    numbers = [each for each in wanted if 0 <= each < len(names)]
    plugin = Search(options.folder, names, numbers, options.seconds, options.jobs)
    tests = shlex.split(options.tests) or tests_of(options.code)
    return pytest.main(["-qs", "--assert=plain", "--tb=line", *tests], [plugin])


def main() -> int:
    """Survivors do not change the exit status, because some changes are harmless."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("numbers", type=int, nargs="*", help="try only these mutants")
    parser.add_argument("--code", nargs="+", default=CODE, help="FOLDER, FILE or FILE::NAME,NAME")
    parser.add_argument("--tests", default="", help="pytest's arguments, in one pair of quotes")
    parser.add_argument("--all", action="store_true", help="try every change, in the code's order")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--since", metavar="COMMIT", help="change only lines that are newer")
    parser.add_argument("--first", type=int, default=0, help="the number of the first mutant")
    parser.add_argument("--count", type=int, default=100, help=f"how many to try, of {DRAWN}")
    parser.add_argument("--seconds", type=float, default=12, help="the CPU time for each mutant")
    parser.add_argument("--jobs", type=int, default=3, help="how many mutants run at a time")
    parser.add_argument("--folder", type=Path, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.folder:
        return search(options)
    if not shutil.which("unshare"):
        parser.error("this needs Linux and its program unshare, to isolate the mutants")
    try:
        folder = prepare(options)
    except (OSError, ValueError) as error:
        parser.error(str(error))
    command = [*ISOLATED, sys.executable, "-m", __package__, *sys.argv[1:], "--folder", folder]
    variables = os.environ | {"PYTHONPATH": str(folder), "HYPOTHESIS_SHRINK": "0"}
    return subprocess.call(command, cwd=folder / PACKAGE, env=variables)


if __name__ == "__main__":
    sys.exit(main())
