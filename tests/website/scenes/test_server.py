"""What the scenes do, in simulated time and without a browser."""

import json
import sys
from collections.abc import Callable, Iterator
from itertools import count
from typing import Any

import pytest

from minikafka.website.scenes.server import FIRST_RECORDS, Server
from minikafka.website.scenes.workers import BURST_JOBS, MAX_WAITING_JOBS, MAX_WORKERS

SLICE_S = 0.25
MAX_SLICES = 400
RECORDS = "/api/topics/orders/messages"


class Visitor:
    """Sends the requests of a page, and lets time pass while it waits."""

    def __init__(self) -> None:
        self.server = Server()
        self._ids = count(1)
        self._replies: dict[int, dict[str, Any]] = {}
        self._values: dict[int, list[Any]] = {}

    def until(self, condition: Callable[[], object]) -> None:
        for _ in range(MAX_SLICES):
            if condition():
                return
            self.wait(SLICE_S)
        pytest.fail(f"not after {MAX_SLICES * SLICE_S} simulated seconds")

    def wait(self, seconds: float) -> None:
        for reply in json.loads(self.server.advance(seconds)):
            if "event" in reply:
                self._values[reply["id"]].append(json.loads(reply["text"]))
            else:
                self._replies[reply["id"]] = reply

    def request(self, method: str, path: str, body: Any, status: int = 200) -> Any:
        request_id = next(self._ids)
        self.server.request(request_id, method, path, json.dumps(body))
        self.until(lambda: request_id in self._replies)
        assert self._replies[request_id]["status"] == status, self._replies[request_id]
        return json.loads(self._replies[request_id]["text"])

    def get(self, path: str) -> Any:
        return self.request("GET", path, {})

    def post(self, path: str, status: int = 200, **body: Any) -> Any:
        return self.request("POST", path, body, status)

    def listen(self, path: str) -> list[Any]:
        """Return the values of a stream, in a list that grows; it has the first one."""
        request_id = next(self._ids)
        values = self._values[request_id] = []
        self.server.request(request_id, "GET", path)
        self.until(lambda: values)
        return values

    def watch_partition(self) -> list[Any]:
        self.post("/api/scene/partition")
        return self.listen("/api/topics/orders/partitions/0/live")


@pytest.fixture
def visitor(monkeypatch: pytest.MonkeyPatch) -> Iterator[Visitor]:
    visitor = Visitor()
    for name, module in list(sys.modules.items()):  # In Pyodide, `stand_ins` does this.
        if name.startswith("minikafka.client") and hasattr(module, "monotonic_s"):
            monkeypatch.setattr(module, "monotonic_s", visitor.server.simulation.loop.time)
    yield visitor
    visitor.server.simulation.loop.end()


def test_a_record_with_acks_1_is_lost_with_its_leader(visitor):
    states = visitor.watch_partition()
    leader, *followers = states[-1]["replicas"]
    for node in followers:
        visitor.post(f"/api/nodes/{node}/pause")
    visitor.wait(1)
    assert visitor.post(RECORDS, acks=1, value={"text": "lost"})["offset"] == FIRST_RECORDS
    visitor.wait(10)  # The visitor reads, and the leader notices that it is alone.
    visitor.post(f"/api/nodes/{leader}/kill")
    for node in followers:
        visitor.post(f"/api/nodes/{node}/resume")
    visitor.until(lambda: states[-1]["leader"] in followers and states[-1]["ends"])
    assert visitor.post(RECORDS, value={"text": "next"})["offset"] == FIRST_RECORDS


def test_a_follower_is_out_of_sync_while_it_is_cut_off(visitor):
    states = visitor.watch_partition()
    leader, follower, _ = states[-1]["replicas"]
    link = {"from": follower, "to": leader}
    visitor.post("/api/links", **link, is_cut=True)
    assert visitor.get("/api/cluster")["links"] == [sorted(link.values())]
    visitor.post(RECORDS)
    visitor.until(lambda: follower not in states[-1]["isr"])
    visitor.post("/api/links", **link, is_cut=False)
    visitor.until(lambda: follower in states[-1]["isr"])


def test_each_node_reports_its_own_events_of_an_election(visitor):
    visitor.post("/api/scene/partition")
    first = visitor.get("/api/cluster")["controller_id"]
    values = visitor.listen("/api/events")

    def reporters() -> list[int]:
        events = (each for value in values for each in value["events"])
        return sorted(e["node"] for e in events if e["text"].endswith(f"it was node {first}"))

    visitor.post(f"/api/nodes/{first}/kill")
    visitor.until(lambda: reporters() == sorted({1, 2, 3} - {first}))
    for _ in range(2):  # A double click starts one process.
        visitor.post(f"/api/nodes/{first}/start")
    assert visitor.server.simulation.machine(first).lives == 2


def test_the_other_workers_finish_the_jobs_of_a_killed_one(visitor):
    visitor.post("/api/scene/workers")
    states = visitor.listen("/api/workers")
    visitor.post("/api/workers")
    visitor.post("/api/jobs")
    visitor.until(lambda: states[-1]["done"] >= BURST_JOBS / 2)
    visitor.post("/api/workers/1/kill")
    visitor.until(lambda: not any(each["lag"] for each in states[-1]["group"]["partitions"]))
    assert (states[-1]["sent"], states[-1]["done"]) == (BURST_JOBS, BURST_JOBS)
    assert [each["client_id"] for each in states[-1]["group"]["members"]] == ["2"]


def test_requests_beyond_the_limits_are_refused(visitor):
    visitor.post("/api/scene/workers")
    visitor.post("/api/workers/1/kill")
    for path, limit in (("jobs", MAX_WAITING_JOBS // BURST_JOBS), ("workers", MAX_WORKERS)):
        for _ in range(limit):
            visitor.post(f"/api/{path}")
        visitor.post(f"/api/{path}", status=400)
    for path in ("nodes/0/kill", "nodes/4/kill", "nodes/1/lose_power", "topics"):
        visitor.post(f"/api/{path}", status=400)
