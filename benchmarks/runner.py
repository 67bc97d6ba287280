"""Runs suites: starts their targets, warms them up, and lets them take turns.

    each suite   start the targets that the suite before has not left running; warm up a JVM
    each case    warm-up of A, of B;  round 1 on A, on B;  round 2 on B, on A;  ...

Only one target works at a time, and a slow minute of the machine affects all of them. A case that
fails on a target leaves its cells empty, and the run goes on.
"""

import sys
import time
from collections.abc import Generator, Iterable, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import replace
from datetime import date
from typing import Final

from . import machine, pipeline, process, wire
from .cluster import Cluster
from .report import Table
from .suite import Case, Effort, Rounds, Suite
from .targets import installed

GOALS: Final = "goals"
JVM_WARM_UP_S: Final = 15.0
WARM_CORES: Final = 0.08
"""JVMs are warm when their compilers use less than this share of a core for COMPILER_CHECK_S."""
COMPILER_CHECK_S: Final = 4.0


def select(
    suites: Iterable[Suite], names: Sequence[str], rows: Sequence[str], skipped: Sequence[str]
) -> list[Suite]:
    """Return the named suites, or all, with the cases whose name contains a text of `rows`.

    The name "goals" adds the goals of all suites. `skipped` are names of targets, in any case.
    """
    chosen: list[Suite] = []
    for suite in suites:
        is_named = not names or suite.name in names
        cases = [
            case
            for case in suite.cases
            if is_named or (GOALS in names and case.is_goal)
            if not rows or any(text in case.name for text in rows)
        ]
        targets = [t for t in suite.targets if t.name.lower() not in map(str.lower, skipped)]
        if cases and targets:
            chosen.append(replace(suite, cases=cases, targets=targets))
    return chosen


def turns[T](contestants: Sequence[T], rounds: int) -> list[T]:
    """Return the order of all measurements; it is reversed in every other round."""
    return [each for number in range(rounds) for each in contestants[:: -1 if number % 2 else 1]]


def run(suites: Iterable[Suite], effort: Effort) -> Generator[Table]:
    """Measure the suites, and yield the table of each."""
    clusters: list[Cluster] = []
    try:
        for suite in suites:
            load, began_s = machine.ForeignLoad(), time.monotonic()
            table = Table(suite.name, [], compared_with=suite.compared_with)
            _start_targets(suite, effort, clusters, table)
            if effort.warms_up and suite.touches_memory:
                machine.touch_memory()
            for case in suite.cases:
                _run_case(case, effort, clusters, table)
            table.foreign_cores = load.cores()
            say(f"{suite.name}: took {time.monotonic() - began_s:.0f} s")
            yield table
    finally:
        for cluster in clusters:
            cluster.close()


def say(line: str) -> None:
    """Show the progress."""
    print(line, file=sys.stderr, flush=True)


def _start_targets(suite: Suite, effort: Effort, clusters: list[Cluster], table: Table) -> None:
    """Make `clusters` those of the suite, and name them in the table."""
    for cluster in clusters.copy():
        if cluster.target not in suite.targets or cluster.setup != suite.setup:
            _discard(cluster, clusters)
    versions: list[str | None] = []
    for target in suite.targets:
        with _noting_failure(table, target.name, "start"):
            if (version := target.version()) is None:
                raise FileNotFoundError("it is not installed; see benchmarks/README.md")
            if all(cluster.target != target for cluster in clusters):
                say(f"{suite.name}: starting {target.name}")
                clusters.append(_started(Cluster(target, suite.setup), suite, effort))
            table.targets.append(target.name)
            versions.append(version)
    clusters.sort(key=lambda cluster: suite.targets.index(cluster.target))
    programs = dict.fromkeys(filter(None, [*versions, *map(installed, suite.packages)]))
    table.caption = f"{date.today()}. {', '.join(programs)}."
    table.machine = machine.describe()


def _started(cluster: Cluster, suite: Suite, effort: Effort) -> Cluster:
    with ExitStack() as on_failure:
        on_failure.callback(cluster.close)
        cluster.start()
        if suite.prepare is not None:
            suite.prepare(cluster, effort)
        elif cluster.target.is_jvm and effort.warms_up:
            _warm_up_jvm(cluster)
        on_failure.pop_all()
    return cluster


def _warm_up_jvm(cluster: Cluster) -> None:
    """Produce and fetch until Java has compiled the paths that all requests take."""
    deadline_s = time.monotonic() + JVM_WARM_UP_S
    with cluster.topic(len(cluster.nodes)) as topic, cluster.connect() as first:
        while time.monotonic() < deadline_s:
            for address, partitions in first.leaders(topic).items():
                with closing(wire.Connection(address)) as connection:
                    produce = wire.produce_request(topic, wire.make_batch(100), partitions, -1)
                    pipeline.ping(connection.socket, connection.frame(produce), 0.8)
                    fetch = wire.fetch_request(topic, 0, 1_000, partitions)
                    pipeline.ping(connection.socket, connection.frame(fetch), 0.2)


def _run_case(case: Case, effort: Effort, clusters: list[Cluster], table: Table) -> None:
    say(f"{table.suite}: {case.name}")
    able = [cluster for cluster in clusters if cluster.target not in case.without]
    if not case.is_final:
        _take_turns(case, effort, able, table)
        return
    for cluster in [each for each in clusters if each not in able]:
        _discard(cluster, clusters)
    for cluster in able:
        _take_turns(case, effort, [cluster], table)
        _discard(cluster, clusters)


def _take_turns(case: Case, effort: Effort, clusters: Sequence[Cluster], table: Table) -> None:
    running: dict[Cluster, Rounds] = {each: case.measure(each, effort) for each in clusters}
    try:
        if effort.warms_up and case.warm_up_s is not None:
            for cluster, rounds in running.items():
                with _noting_failure(table, cluster.target.name, case.name):
                    next(rounds)
                    if cluster.target.is_jvm:
                        _repeat_until_compiled(
                            rounds, cluster.pids, case.warm_up_s, case.max_warm_up_s
                        )
        for cluster in turns(clusters, effort.rounds):
            with _noting_failure(table, cluster.target.name, case.name):
                # A generator that has failed yields nothing more.
                table.add(case.name, cluster.target.name, next(running[cluster], {}))
    finally:
        for cluster, rounds in running.items():
            with _noting_failure(table, cluster.target.name, case.name):
                rounds.close()


def _repeat_until_compiled(
    rounds: Rounds, pids: Sequence[int], at_least_s: float, at_most_s: float
) -> None:
    """Run a case without counting it, until the JVMs have little left to compile for it."""
    began_s = now_s = time.monotonic()
    while now_s < began_s + at_most_s:
        checked_s, before_s = now_s, sum(map(process.compiler_seconds, pids))
        while now_s < checked_s + COMPILER_CHECK_S:
            next(rounds)
            now_s = time.monotonic()
        cores = (sum(map(process.compiler_seconds, pids)) - before_s) / (now_s - checked_s)
        if cores < WARM_CORES and now_s >= began_s + at_least_s:
            return
    say(f"Java still compiles after {at_most_s:.0f} s")


def _discard(cluster: Cluster, clusters: list[Cluster]) -> None:
    cluster.close()
    clusters.remove(cluster)


@contextmanager
def _noting_failure(table: Table, target: str, step: str) -> Generator[None]:
    try:
        yield
    except Exception as error:  # noqa: BLE001  (each client has its own; none may end a long run)
        failure = f"{step}: {type(error).__name__}: {error}"
        table.failures.setdefault(target, []).append(failure)
        say(f"{table.suite}: FAILED on {target}: {failure}")
