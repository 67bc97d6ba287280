"""Scripts and clients find the exit statuses, JSON keys and API versions of the latest release."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from minikafka.testing import Broker

from ..support.releases import LATEST, unpack

pytestmark = pytest.mark.slow

PROGRAM = (sys.executable, Path(__file__).with_name("command_program.py"))
REMOVED_KEYS = {"old_workers"}
"""Keys of the latest release that its manual does not show, and that are gone on purpose."""


def results_of(**environment: str) -> dict[str, Any]:
    """Return the status and the rows of each command, from the version in this environment."""
    with Broker() as broker:
        environment["MINIKAFKA_BOOTSTRAP"] = broker.bootstrap_servers
        return json.loads(subprocess.check_output(PROGRAM, env=os.environ | environment))


@pytest.fixture(scope="module")
def then(tmp_path_factory) -> dict[str, Any]:
    return results_of(PYTHONPATH=str(unpack(LATEST, tmp_path_factory.mktemp("release"))))


@pytest.fixture(scope="module")
def now() -> dict[str, Any]:
    return results_of()


def test_commands_keep_their_exit_statuses(then, now):
    statuses = {command: result["status"] for command, result in then.items()}
    assert {command: result["status"] for command, result in now.items()} == statuses
    assert set(statuses.values()) == {0, 1, 2}


def test_json_output_keeps_its_keys(then, now):
    assert all(result["rows"] or result["status"] for result in then.values())
    kept = {path for path in key_paths(then) if REMOVED_KEYS.isdisjoint(path)}
    assert kept <= set(key_paths(now))


def test_each_version_of_an_api_is_still_served(then, now):
    assert set(api_versions(then)) <= set(api_versions(now))


def key_paths(value: Any, *path: str) -> Iterator[tuple[str, ...]]:
    """Yield the path of each key in a JSON value, without the positions in lists."""
    yield path
    if isinstance(value, dict):
        for key, each in value.items():
            yield from key_paths(each, *path, key)
    elif isinstance(value, list):
        for each in value:
            yield from key_paths(each, *path)


def api_versions(results: dict[str, Any]) -> Iterator[tuple[str, int]]:
    """Yield each API with each version that `minikafka api` finds in the broker's routes."""
    for row in results["api"]["rows"]:
        first, _, last = row["versions"].partition("-")
        yield from ((row["api"], each) for each in range(int(first), int(last or first) + 1))
