"""Sends requests to the server of the scenes, in simulated time."""

import json
from collections.abc import Callable
from itertools import count
from typing import Any

import pytest

from minikafka.docs.website.scenes.server import Server

SLICE_S = 0.25
MAX_SLICES = 400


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
