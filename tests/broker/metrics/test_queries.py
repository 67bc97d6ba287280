"""The queries of the Grafana dashboard and of the alerts find their series on a node in use."""

import json
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from minikafka.client.delay.steps import PARTITION_COUNT

from ..in_process import batch_of, serving
from .pages import Samples, commit, samples_of, use_share_group

DOCS = Path(__file__).parents[3] / "docs"
SELECTOR = re.compile(r"\b((?:kafka|process)_\w+)(?:\{([^}]*)\})?")
"""The name of a metric in a query, and its conditions."""
CONDITION = re.compile(r'(\w+)(=~|!~|!=|=)"([^"]*)"')
PROMTOOL = shutil.which("promtool")
ADDED_BY_PROMETHEUS = {"instance", "job"}


def dashboard_queries() -> Iterator[str]:
    """The queries of all panels and variables."""
    dashboard = json.loads((DOCS / "grafana-dashboard.json").read_text())
    for panel in dashboard["panels"]:
        yield from (target["expr"] for target in panel.get("targets", ()))
    for variable in dashboard["templating"]["list"]:
        if variable["type"] == "query":
            yield variable["query"]["query"]


def alert_queries() -> Iterator[str]:
    """The expressions of the alerts in the documentation."""
    yield from re.findall(r" expr: (.+(?:\n {10}.+)*)", (DOCS / "alerts.yml").read_text())


def finds(samples: Samples, name: str, conditions: str) -> bool:
    """Whether a sample has a name and meets the conditions; variables and patterns match all."""
    wanted = [each for each in CONDITION.findall(conditions) if each[0] not in ADDED_BY_PROMETHEUS]
    return any(
        all(meets(labels, *condition) for condition in wanted) for labels in samples.labels_of(name)
    )


def meets(labels: dict[str, str], label: str, operator: str, value: Any) -> bool:
    """Whether labels meet one condition of a query."""
    if "~" in operator or value.startswith("$"):
        return label in labels
    return (labels.get(label, "") == value) == (operator != "!=")


async def test_every_query_finds_its_series(tmp_path):
    async with serving(tmp_path / "node", metrics="127.0.0.1:0") as node:
        await node.create("orders")
        await node.produce("orders", batch_of())
        await node.fetch("orders", 0)
        await commit(node, "kitchen", "orders", 0)
        await node.create("steps", PARTITION_COUNT)
        await use_share_group(node)
        samples = await samples_of(node.node)
    queries = [*dashboard_queries(), *alert_queries()]
    selectors = {selector for query in queries for selector in SELECTOR.findall(query)}
    assert len(selectors) > 25
    assert [each for each in selectors if not finds(samples, *each)] == []


@pytest.mark.slow
@pytest.mark.skipif(not PROMTOOL, reason="promtool is missing (Debian: apt-get install prometheus)")
def test_the_alerts_for_queues_fire_only_when_they_should():
    cases = Path(__file__).with_name("alert_cases.yml")
    done = subprocess.run([PROMTOOL, "test", "rules", cases], capture_output=True, check=False)
    assert done.returncode == 0, (done.stdout + done.stderr).decode()
