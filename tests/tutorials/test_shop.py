"""The shop, and the guide to FastAPI; tests/chaos/test_shop.py kills the shop's processes."""

import importlib.util
import json
import re
import subprocess
import sys
from contextlib import closing
from functools import partial
from pathlib import Path

import confluent_kafka
import httpx
import pytest

from minikafka.testing import Broker, Queues

from ..waiting import DEADLINE_S

ROOT = Path(__file__).parents[2]
SHOP = ROOT / "tutorials/demos/shop"
STATES = ["accepted", "charged", "confirmed"]
GUIDE = (ROOT / "docs/fastapi.md").read_text()


def write_the_guide(directory: Path) -> None:
    """Save each program of the guide under the name in its first line."""
    for source, name in re.findall(r"(?s)```py\n(# (\w+\.py)\n.*?)```", GUIDE):
        (directory / name).write_text(source)


def states_in_events(servers: str, order_count: int) -> dict[int, list[str]]:
    """Read the shop's events as another team would, until so many orders are confirmed."""
    states, ids = dict[int, list[str]](), set[bytes]()
    config = {
        "bootstrap.servers": servers,
        "group.id": "warehouse",
        "auto.offset.reset": "earliest",
    }
    with closing(confluent_kafka.Consumer(config)) as consumer:
        consumer.subscribe(["orders"])
        while sum("confirmed" in each for each in states.values()) < order_count:
            record = consumer.poll(DEADLINE_S)
            if (event_id := dict(record.headers())["id"]) not in ids:
                ids.add(event_id)
                states.setdefault(int(record.key()), []).append(json.loads(record.value())["state"])
    return states


def test_the_tests_of_the_guide_pass(tmp_path: Path):
    write_the_guide(tmp_path)
    command = [sys.executable, "-m", "pytest"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=DEADLINE_S)
    assert (done.returncode, "2 passed" in done.stdout) == (0, True), done.stdout


@pytest.fixture
async def shop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setenv("DATABASE_URL", f"sqlite+aiosqlite:///{tmp_path}/db")
    monkeypatch.setenv("PAYMENTS_URL", "http://127.0.0.1")
    payments = httpx.MockTransport(lambda request: httpx.Response(200))
    monkeypatch.setattr(httpx, "AsyncClient", partial(httpx.AsyncClient, transport=payments))
    spec = importlib.util.spec_from_file_location("shop", SHOP / "shop.py")
    spec.loader.exec_module(module := importlib.util.module_from_spec(spec))
    await module.create_tables()
    yield module
    await module.engine.dispose()


async def test_only_an_accepted_order_is_charged_and_confirmed(shop, broker: Broker, capsys):
    web = httpx.AsyncClient(transport=httpx.ASGITransport(shop.app), base_url="http://127.0.0.1")
    with Queues(broker) as queues:
        for number, cents, status in (1, 1250, 202), (1, 1250, 409), (2, 100_001, 402):
            assert (await web.put(f"/orders/{number}?cents={cents}")).status_code == status
        assert (await web.get("/orders/1")).json() == {"state": "accepted"}
        assert await queues.arun(shop.billing, shop.mail) == (2, 0, 0)
        assert capsys.readouterr().out.count("12.50") == 1
        assert (await web.get("/orders/1")).json() == {"state": "confirmed"}
        assert (await web.get("/orders/2")).status_code == 404
        assert states_in_events(broker.bootstrap_servers, 1) == {1: STATES}
        broker.clock.advance(days=2)
        assert await queues.arun(shop.mail) == (1, 0, 0)
    assert re.search("Report.*12.50", capsys.readouterr().out)
