"""The plugin that replaces pytest's loop over the tests with a search for each mutant.

First each test runs once without a change, which shows the changes that would affect it. Each
mutant then gets the nearest of its tests, until one fails or its CPU time is used up.

A busy machine must not look like a finding. So the time limit grows with the load, and a test that
fails or hangs runs again without the change. It counts only if it then passes in good time.

Results are appended to files, and no test runs twice for the same mutant.
"""

import json
import os
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from pathlib import Path

import pytest

from . import trials
from .switch import NONE
from .trials import HUNG, PASSED, Result

FIRST_LIMIT_S = 400.0
PATIENCE_S = 4.0
MARGIN = 3
"""A test hangs if it takes so many times as long as without the change, and PATIENCE_S more."""
CPU_PATIENCE_S = 1.5
"""The same for its CPU time, which ends an endless loop early on a busy machine."""
FILE_COST_S = 0.05
"""An estimate for the fixtures that the tests of a file share."""


class Search:
    """Tries the mutants `wanted`; `names` has "PATH:LINE: CHANGE" for every number."""

    def __init__(
        self, folder: Path, names: list[str], wanted: list[int], budget_s: float, jobs: int
    ) -> None:
        self._folder, self._names, self._wanted = folder, names, wanted
        self._budget_s, self._jobs = budget_s, jobs
        self._tests: dict[str, pytest.Item] = {}
        self._usual: dict[str, Result] = {}
        """The tests that pass without a change."""

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        if session.testsfailed:
            raise session.Interrupted("some tests cannot be imported")
        self._tests = {each.nodeid: each for each in session.items}
        known = {each.test for each in self._results(NONE)}
        self._in_parallel(self._survey, _by_file(e for e in self._tests if e not in known))
        passed = (each for each in self._results(NONE) if each.outcome == PASSED)
        self._usual = {each.test: each for each in passed if each.test in self._tests}
        self._in_parallel(self._try, self._wanted)
        found = sum(self._finding(number) is not None for number in self._wanted)
        print(f"{found} of {len(self._wanted)} mutants found, with {len(self._usual)} tests")
        return True

    def _survey(self, tests: list[str]) -> None:
        while tests:
            results = self._run(tests, NONE)
            self._note(NONE, results)
            if results[-1].outcome != PASSED:
                print(f"left out, because it fails without a change: {results[-1].test}")
            tests = tests[len(results) :]

    def _try(self, number: int) -> None:
        nearest, tried = self._nearest(number), {each.test for each in self._results(number)}
        tests = [each for each in self._affordable(nearest) if each not in tried]
        while tests and not self._finding(number):
            *passed, last = results = self._run(tests, number)
            tests = tests[len(results) :]
            [control] = [last] if last.outcome == PASSED else self._run([last.test], NONE)
            is_valid = counts(last, control)
            self._note(number, results if is_valid else passed)
            if not is_valid and control.outcome == PASSED:  # The machine has become slower.
                self._usual[last.test] = control
                tests.insert(0, last.test)
        if finding := self._finding(number):
            verdict, reason = "found", f"{finding.test} {finding.outcome}"
        else:
            count = len(self._results(number))
            verdict, reason = "SURVIVED", f"{count} of the {len(nearest)} affected tests ran"
        print(f"{verdict:8} {number:3} {self._names[number]} ({reason})")

    def _nearest(self, number: int) -> list[str]:
        """Return the affected tests; first the cheap ones that go into rare parts of the module."""
        path = self._names[number].partition(":")[0]
        neighbours = {n for n, name in enumerate(self._names) if name.startswith(f"{path}:")}
        test_counts = Counter(n for each in self._usual.values() for n in each.affected_by)

        def promise(usual: Result) -> float:
            rarity = sum(test_counts[n] ** -0.5 for n in neighbours.intersection(usual.affected_by))
            shared_names = sum(part in usual.test for part in path.removesuffix(".py").split("/"))
            return rarity * 2**shared_names / _cost_s(usual) ** 0.5

        affected = (each for each in self._usual.values() if number in each.affected_by)
        return [each.test for each in sorted(affected, key=promise, reverse=True)]

    def _affordable(self, tests: list[str]) -> list[str]:
        chosen, spent_s = list[str](), 0.0
        for test in tests:
            if spent_s + FILE_COST_S * len(_by_file(chosen)) >= self._budget_s:
                break
            chosen.append(test)
            spent_s += _cost_s(self._usual[test])
        return [test for file in _by_file(chosen) for test in file]

    def _run(self, tests: list[str], number: int) -> list[Result]:
        return trials.run([self._tests[each] for each in tests], number, self._is_overdue)

    def _is_overdue(self, so_far: Result) -> bool:
        if (usual := self._usual.get(so_far.test)) is None:
            return so_far.duration_s > FIRST_LIMIT_S
        load = os.getloadavg()[0] / len(os.sched_getaffinity(0))
        is_late = so_far.duration_s > MARGIN * usual.duration_s + PATIENCE_S * (1 + load)
        return is_late or so_far.cpu_s > MARGIN * usual.cpu_s + CPU_PATIENCE_S

    def _finding(self, number: int) -> Result | None:
        return next((each for each in self._results(number) if each.outcome != PASSED), None)

    def _results(self, number: int) -> list[Result]:
        path = self._folder / f"{number}.jsonl"
        lines = path.read_text().splitlines() if path.exists() else []
        return [Result(*json.loads(line)) for line in lines]

    def _note(self, number: int, results: list[Result]) -> None:
        with (self._folder / f"{number}.jsonl").open("ab", buffering=0) as file:
            file.write("".join(f"{json.dumps(each)}\n" for each in results).encode())

    def _in_parallel(self, function: Callable, arguments: Iterable) -> None:
        with ProcessPoolExecutor(self._jobs, get_context("fork"), _work.append, [function]) as pool:
            list(pool.map(_call, arguments))


def counts(failure: Result, control: Result) -> bool:
    """Return whether the change explains a failure; `control` is the next run, without it."""
    is_slow = failure.outcome == HUNG and MARGIN * control.duration_s > failure.duration_s
    return control.outcome == PASSED and not is_slow


_work: list[Callable] = []
"""A process of the pool inherits its function, because tests cannot be pickled."""


def _call(argument: object) -> None:
    _work[0](argument)


def _cost_s(usual: Result) -> float:
    """The CPU time, with a little for pytest and for waiting."""
    return usual.cpu_s + 0.002 + usual.duration_s / 50


def _by_file(tests: Iterable[str]) -> list[list[str]]:
    files = defaultdict[str, list[str]](list)
    for test in tests:
        files[test.partition("::")[0]].append(test)
    return list(files.values())
