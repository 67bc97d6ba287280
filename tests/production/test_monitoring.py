"""A real Prometheus with the configuration of docs/production.md: `make monitoring`.

The dashboard's queries are evaluated as Grafana does with its defaults.
"""

import json
import re
import subprocess
import time
from collections.abc import Iterator
from contextlib import suppress

import httpx
import pytest

from minikafka.sync import Producer

from ..support.waiting import DEADLINE_S, block_until
from .machines import ADMIN, ROOT, Machines, need, new_machines

DASHBOARD = json.loads((ROOT / "docs/grafana-dashboard.json").read_text())
PANELS = [each for each in DASHBOARD["panels"] if "targets" in each]
TILES = [each for each in PANELS if each["type"] == "stat"]
RULES = (ROOT / "docs/alerts.yml").read_text()
REMINDER = "import datetime, shop; shop.charge.using(run_after=datetime.timedelta(1)).enqueue('a')"


class Prometheus:
    def __init__(self, port: int) -> None:
        self.address = f"127.0.0.1:{port}"
        self.http = httpx.Client(
            base_url=f"http://{self.address}", timeout=DEADLINE_S, trust_env=False
        )

    def is_ready(self) -> bool:
        with suppress(httpx.ConnectError):
            return self.http.get("/-/ready").is_success
        return False

    def series(self, query: str) -> list[dict]:
        query = re.sub(r"\$(instance|topic|group)", ".*", query).replace("$__rate_interval", "1m")
        response = self.http.get("/api/v1/query", params={"query": query}).raise_for_status()
        return [each for each in response.json()["data"]["result"] if each["value"][1] != "NaN"]

    def alerts(self) -> set[str]:
        """Return the alerts that fire, or wait for their `for` to pass."""
        return {each["metric"]["alertname"] for each in self.series("ALERTS")}

    def red_tiles(self) -> set[str]:
        return {
            tile["title"]
            for tile in TILES
            for each in self.series(tile["targets"][0]["expr"])
            if color_of(tile, float(each["value"][1])) == "red"
        }

    def wait_for(self, query: str) -> None:
        block_until(lambda: self.series(query), lambda: query)


def color_of(tile: dict, value: float) -> str:
    steps = tile["fieldConfig"]["defaults"]["thresholds"]["steps"]
    return [each["color"] for each in steps if value >= (each["value"] or 0)][-1]


@pytest.fixture
def machines(tmp_path) -> Iterator[Machines]:
    need("prometheus")
    with new_machines(tmp_path) as machines:
        machines.follow("Set up")
        machines.wait_for()
        yield machines


@pytest.fixture
def prometheus(machines: Machines) -> Iterator[Prometheus]:
    server = Prometheus(machines.ports[9090])
    options = (
        "--config.file=etc/prometheus/prometheus.yml",
        f"--web.listen-address={server.address}",
    )
    with (
        server.http,
        subprocess.Popen(
            [need("prometheus"), *options, "--log.level=warn"], cwd=machines.first
        ) as process,
    ):
        try:
            block_until(server.is_ready)
            yield server
        finally:
            process.kill()


def test_a_tile_shows_the_present_and_not_the_last_known_value():
    assert all(each["targets"][0]["instant"] for each in TILES)


@pytest.mark.long
def test_each_panel_has_data_and_trouble_shows(machines: Machines, prometheus: Prometheus):
    machines.run(
        "minikafka topic create visits; echo home | minikafka produce visits\n"
        "minikafka consume visits --group reports --exit-at-end"
    )
    machines.run_in_shop(REMINDER)
    queries = [target["expr"] for panel in PANELS for target in panel["targets"]]
    for query in (*queries, *re.findall(r"(?:rate|increase)\(kafka_.+?\]\)", RULES)):
        prometheus.wait_for(query)
    prometheus.wait_for("minikafka_worker_outbox_count_age_seconds")
    [memory] = (each for each in queries if "process_resident" in each)
    shown = prometheus.series(memory)
    assert {each["metric"]["job"] for each in shown} == {"minikafka"}, shown
    assert (prometheus.red_tiles(), prometheus.alerts()) == (set(), set())

    machines.run("systemctl stop shop-worker")
    an_hour_ago_ms = round(1000 * (time.time() - 3600))
    with Producer.from_config(machines.settings(ADMIN)) as producer:
        for partition in range(8):
            producer.send_and_wait(
                "minikafka-queue.orders", b"{}", partition=partition, timestamp_ms=an_hour_ago_ms
            )
    for alert in ("WorkerDown", "ShareGroupIsLate", "JobsHaveNoWorker"):
        prometheus.wait_for(f'ALERTS{{alertname="{alert}"}}')
    assert prometheus.red_tiles() == {"Largest lag"}

    machines.kill("minikafka")
    prometheus.wait_for('ALERTS{alertname="NodeDown"}')
    assert prometheus.red_tiles() == {"Brokers", "Nodes down", "Active controller"}
