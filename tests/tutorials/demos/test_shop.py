"""The shop, and the guide to FastAPI; tests/chaos/test_shop.py kills the shop's processes."""

import importlib.util
import re
import subprocess
import sys
from functools import partial
from pathlib import Path

import httpx
import pytest

from minikafka.testing import Broker, Queues

from ...support.applications import SHOP, STATES, states_in_events, write_the_guide
from ...support.waiting import DEADLINE_S

pytestmark = pytest.mark.slow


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
