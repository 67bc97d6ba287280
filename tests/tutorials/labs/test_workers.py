"""Each way to work finishes each record, measured end to end with real processes."""

from dataclasses import replace
from pathlib import Path

from minikafka.testing.broker import Broker
from minikafka.tutorials.labs import lessons
from minikafka.tutorials.labs.cell import Load, series_of
from minikafka.tutorials.labs.pictures import draw_sweep, draw_workers
from minikafka.tutorials.labs.workers import (
    KINDS,
    SWEEP_SIZES,
    WAYS,
    Trial,
    matrix,
    measure_all,
    sweep,
)

from .recorded import recorded

LOAD = Load("heavy", rate=1000, seconds=0.05)


async def test_each_way_finishes_each_record(tmp_path: Path, broker: Broker):
    trials = [Trial(way, "printing", LOAD) for way in WAYS]
    cells = [cell async for cell in measure_all(trials, broker.bootstrap_servers, tmp_path)]
    assert [cell.way for cell in cells] == list(WAYS)
    assert [(cell.sent, cell.finished, cell.handled_again) for cell in cells] == [(50, 50, 0)] * 4
    results = series_of(cells)
    assert all(way in lessons.workers(results) for way in WAYS)
    files = draw_workers(results, lessons.workers(results), tmp_path / "matrix")
    pools = [replace(each, kind="waiting", size=size) for size, each in enumerate(results, 1)]
    files += draw_sweep(pools, lessons.sweep(pools), tmp_path / "sweep")
    assert len(files) == 4
    assert all(file.stat().st_size > 0 for file in files)


def test_the_matrix_has_every_way_work_and_load_and_the_scale_makes_it_short():
    trials = matrix(0.1)
    assert len(set(trials)) == len(WAYS) * len(KINDS) * 2
    assert {trial.load.count for trial in trials} == {5000, 500}


def test_the_sweep_has_a_pool_of_each_size():
    assert {trial.size for trial in sweep(1.0)} == set(SWEEP_SIZES)


def test_repetitions_give_a_median_and_a_range():
    cell = recorded("workers")[0].runs[0]
    runs = [replace(cell, latency_ms=each) for each in (30, 1000.2, 10)]
    repeated, single = series_of([runs[0], replace(cell, size=8, latency_ms=7), *runs[1:]])
    assert repeated.latency_ms == (30, 10, 1000.2)
    assert (str(repeated.latency_ms), str(single.latency_ms)) == ("30 (10-1,000)", "7")
