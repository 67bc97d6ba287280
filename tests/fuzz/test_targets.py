"""Each target keeps its promises on stored inputs, changed ones, and what hypothesis thinks of.

MINIKAFKA_FUZZ is the number of executions a target, 1,500 unless set; `make fuzz` does more.
"""

import sys

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ..support import effort
from . import corpus, runner
from .seeds import seeds
from .targets import TARGETS

EXECUTIONS = effort.rounds("MINIKAFKA_FUZZ", 1500)
SEED = 2026
SLOW = {"json_schemas": 4, "registry_calls": 4}
"""These targets get their executions divided by this number."""
NEED_PROTOC = ("protobuf_schemas", "framed_values")

every_target = pytest.mark.parametrize(
    "name",
    [
        pytest.param(name, marks=pytest.mark.slow) if name in NEED_PROTOC else name
        for name in TARGETS
    ],
)


@every_target
def test_a_target_keeps_its_promises_on_changed_inputs(name):
    executions = max(EXECUTIONS // SLOW[name], len(seeds(name))) if name in SLOW else EXECUTIONS
    outcome = runner.run(name, executions, SEED)
    each_us = 1e6 * outcome.cpu_s / outcome.executions
    print(f"{name}: {outcome.executions:,} executions, {each_us:.0f} µs each", file=sys.stderr)
    if outcome.failure is not None:
        stored = corpus.keep(name, outcome.failure.data)
        raise AssertionError(f"{name} fails on {stored}") from outcome.failure.error
    assert outcome.executions == executions


@every_target
@settings(max_examples=effort.scaled(100), database=None)
@given(data=st.binary(max_size=400))
def test_a_target_keeps_its_promises_on_any_bytes(name, data):
    with runner.silenced():
        TARGETS[name](data)


def test_the_stored_inputs_are_small_and_each_belongs_to_a_target():
    paths = [path for path in corpus.FOLDER.rglob("*") if path.is_file()]
    assert {path.parent.name for path in paths} <= TARGETS.keys()
    assert sum(path.stat().st_size for path in paths) < corpus.MAX_BYTES


@every_target
def test_every_target_has_seeds(name):
    assert any(seeds(name))


def test_a_run_can_be_repeated_and_finds_a_broken_promise(monkeypatch):
    def broken(data: bytes) -> None:
        assert b"\xff\xff" not in data

    monkeypatch.setitem(TARGETS, "addresses", broken)
    first, second = (runner.run("addresses", 5000, SEED) for _ in range(2))
    assert first.failure is not None
    assert second.failure is not None
    assert first.failure.data == second.failure.data
