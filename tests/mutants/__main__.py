"""Run every mutation and print which were found; exit status 1 if one survived.

The control is the code as it is: the same tests must pass there, or what they find is not the
mistake.

    python -m tests.mutants [words of the names of those wanted]
    python -m tests.mutants --sim transactions
    python -m tests.mutants --sim-queue store first retry

With --sim, simulated clusters with transactions search for the mistakes, in place of the tests that
each mutation names. Two of those about transactions are beyond their clients: a response before the
markers is allowed, and in version 2 of the protocol, epochs also refuse late markers.

With --sim-queue, the seeds of the simulated task queue search for them.
"""

import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from ..support.checkout import ROOT
from .mutations import MUTATIONS, STATES, Mutation

COPIED = (
    "__init__.py",
    "errors.py",
    "serializers.py",
    "sync.py",
    "pyproject.toml",
    "protocol",
    "transport",
    "registry",
    "hosting",
    "broker",
    "client",
    "typed_values",
    "worker",
    "tasks",
    "django_backend",
    "cli",
    "history",
    "testing",
)
PACKAGE = "minikafka"
CONTROL = "(the control: no mistake at all)"
PYTEST = (sys.executable, "-m", "pytest", "-x", "--assert=plain", "-p", "no:cacheprovider")
PLUGINS = ("--disable-plugin-autoload", "-p", "asyncio", "-p", "hypothesispytest", "-p", "timeout")
"""The others take longer to load than most mistakes take to be found."""
DEADLINE_S = 1800
"""The control runs the tests of all mutants in one process, which takes several minutes."""
PATIENCE = {"TESTS_DEADLINE_S": "20"}
"""Some mistakes let a test wait until its deadline. The control has the usual one."""
TEST_LIMIT_S = 90
"""Other mistakes let a test wait forever."""
SIMULATIONS = {
    "--sim": "tests/sim/test_world.py::test_no_seed_finds_a_violation_of_transactions",
    "--sim-queue": "tests/queue_sim/test_seeds.py::test_no_seed_finds_a_violation",
}
SIMULATION_SEEDS = 30
SIMULATION_S = 300
PASSED, FAILED = 0, 1
"""Exit statuses of pytest; with any other it could not run the tests."""
VERDICTS = {PASSED: "SURVIVED", FAILED: "found"}


class Outcome(NamedTuple):
    """What became of one mutation."""

    mutation: Mutation
    verdict: str
    seconds: float
    said: str


def run_tests(
    mutations: Sequence[Mutation], arguments: Sequence[str], environment: Mapping[str, str] = {}
) -> subprocess.CompletedProcess[str]:
    """Make the changes in a copy of the code, and run pytest there with these arguments.

    The copy has the cached bytecode of all other modules. With `--assert=plain`, pytest uses it;
    otherwise, it would compile every module again, which takes longer than most tests.
    """
    changed = {Path(each.path).parts[0] for each in mutations}
    with tempfile.TemporaryDirectory(prefix="mutant-") as parent:
        copy = Path(parent) / PACKAGE
        copy.mkdir()
        for name in (*COPIED, "tests"):
            source = ROOT / name
            if name not in changed:
                (copy / name).symlink_to(source)
            elif source.is_dir():
                shutil.copytree(source, copy / name)
            else:
                shutil.copy(source, copy / name)
        for mutation in mutations:
            path = copy / mutation.path
            path.write_text(mutation.apply(path.read_text()))
        return subprocess.run(
            [*PYTEST, *PLUGINS, "--long", *arguments],
            cwd=copy,
            env={**os.environ, **environment, "PYTHONPATH": parent},
            capture_output=True,
            text=True,
            timeout=DEADLINE_S,
            check=False,
        )


def run(mutation: Mutation) -> Outcome:
    """Make one mistake, and run the tests that should find it."""
    started = time.perf_counter()
    environment = ({} if mutation.name == CONTROL else PATIENCE) | {
        "MINIKAFKA_CRASH_STATES": str(STATES),
        "MINIKAFKA_SIM_SEEDS": str(SIMULATION_SEEDS),
        "MINIKAFKA_QUEUE_SEEDS": str(SIMULATION_SEEDS),
        "MINIKAFKA_SIM_SECONDS": str(SIMULATION_S),
    }
    is_simulation = set(mutation.tests) <= set(SIMULATIONS.values())
    limit_s = 0 if is_simulation or mutation.name == CONTROL else TEST_LIMIT_S
    done = run_tests([mutation], [f"--timeout={limit_s}", *mutation.tests], environment)
    verdict = VERDICTS.get(done.returncode, "BROKEN")
    return Outcome(mutation, verdict, time.perf_counter() - started, done.stdout + done.stderr)


def main(words: list[str]) -> int:
    """Run those whose names have all the words."""
    simulations = tuple(SIMULATIONS[word] for word in words if word in SIMULATIONS)
    words = [word for word in words if word not in SIMULATIONS]
    wanted = [one for one in MUTATIONS if all(word in one.name for word in words)]
    if not wanted:
        print("no mutation has these words in its name")
        return 1
    tests = tuple(dict.fromkeys(test for one in wanted for test in one.tests))
    tried = [Mutation(CONTROL, "broker/node/node.py", (), tests), *wanted]
    if simulations:
        tried = [replace(one, tests=simulations) for one in tried]
    started, wrong = time.perf_counter(), list[Outcome]()
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        for outcome in pool.map(run, tried):
            print(f"{outcome.verdict:8}  {outcome.seconds:5.0f} s  {outcome.mutation.name}")
            if outcome.verdict != VERDICTS[PASSED if outcome.mutation.name == CONTROL else FAILED]:
                wrong.append(outcome)
            sys.stdout.flush()
    seconds = time.perf_counter() - started
    for outcome in wrong:
        print(f"{outcome.said}\n{outcome.verdict}: {outcome.mutation.name}")
    found = len(wanted) - sum(each.mutation.name != CONTROL for each in wrong)
    print(f"{found} of {len(wanted)} mutations found, {seconds:.0f} s")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
