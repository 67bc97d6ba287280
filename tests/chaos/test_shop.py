"""The shop of tutorials/demos takes orders while each of its processes gets SIGKILL."""

import itertools
import json
import re
import threading
from collections import Counter
from collections.abc import Callable
from contextlib import ExitStack, suppress
from http.server import ThreadingHTTPServer
from pathlib import Path

import httpx
import pytest

from minikafka.testing import Broker

from ..support.applications import GUIDE, SHOP, STATES, states_in_events, write_the_guide
from ..support.postgres import running_postgres
from ..support.programs import Partner, Programs, kill
from ..support.waiting import DEADLINE_S

WORKER = "minikafka worker shop:billing shop:mail"
ROWS = "SELECT id FROM minikafka_outbox WHERE queue <> '.relay'"
UNFINISHED = f"SELECT number FROM orders WHERE state <> 'confirmed' UNION {ROWS}"


def check_the_shop(
    directory: Path,
    servers: str,
    kill_broker: Callable[[], object],
    start_broker: Callable[[], object],
) -> None:
    statuses, stop = dict[int, int](), threading.Event()

    def keep_ordering() -> None:
        for number in itertools.count():
            with suppress(httpx.TransportError):
                path = f"/orders/{number}?cents={1250 if number % 4 else 100_001}"
                statuses[number] = shop.client.put(path).status_code
            if stop.wait(0.05):
                return

    def wait_for_more(status: int = 202) -> None:
        wanted = [*statuses.values()].count(status) + 15
        shop.until(lambda: [*statuses.values()].count(status) >= wanted)

    def wait_for_receipts() -> None:
        wanted = shop.log.read_text().count("Receipt") + 5
        shop.until(lambda: shop.log.read_text().count("Receipt") >= wanted)

    with ExitStack() as stack:
        database = stack.enter_context(running_postgres())
        payments = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Partner))
        payments.calls = Counter()
        threading.Thread(target=payments.serve_forever, daemon=True).start()
        stack.callback(payments.shutdown)
        shop = Programs(
            stack,
            SHOP,
            directory / "log.txt",
            MINIKAFKA_BOOTSTRAP=servers,
            DATABASE_URL=f"postgresql+asyncpg://postgres@127.0.0.1:{database.port}/postgres",
            PAYMENTS_URL=f"http://127.0.0.1:{payments.server_port}",
        )
        assert shop.start("python shop.py").wait(DEADLINE_S) == 0
        web, worker = shop.start("uvicorn shop:app"), shop.start(WORKER)
        customers = threading.Thread(target=keep_ordering, daemon=True)
        customers.start()
        stack.callback(stop.set)
        wait_for_receipts()

        kill_broker()
        wait_for_more()
        kill(web)
        assert database.rows(ROWS)
        start_broker()
        shop.start("uvicorn shop:app")
        wait_for_more()
        wait_for_receipts()

        database.kill()
        kill(worker)
        worker = shop.start(WORKER)
        wait_for_more(500)
        database.start()
        wait_for_more()

        stop.set()
        customers.join()
        shop.until(lambda: not database.rows(UNFINISHED))
        committed = {number for (number,) in database.rows("SELECT number FROM orders")}
        worker.terminate()
        assert worker.wait(DEADLINE_S) == 0
    assert {number for number, status in statuses.items() if status == 202} <= committed
    assert set(payments.calls) == committed
    assert states_in_events(servers, len(committed)) == dict.fromkeys(committed, STATES)
    assert "NoResultFound" not in shop.log.read_text()  # as from the job of a rolled-back order


@pytest.mark.long
def test_exactly_the_committed_orders_are_charged(tmp_path: Path, broker: Broker):
    check_the_shop(tmp_path, broker.bootstrap_servers, broker.kill, broker.recover)


@pytest.mark.long
def test_the_commands_of_the_guide_run_its_service(tmp_path: Path, broker: Broker):
    write_the_guide(tmp_path)
    create, web, work = re.findall(r"(?m)^(?:python app|uvicorn|minikafka worker).*", GUIDE)
    with ExitStack() as stack:
        log = tmp_path / "log.txt"
        app = Programs(stack, tmp_path, log, MINIKAFKA_BOOTSTRAP=broker.bootstrap_servers)
        assert app.start(create).wait(DEADLINE_S) == 0
        _, worker = app.start(web), app.start(work)
        path, body = re.search(r":8000(\S+) .* -d '(.*)'", GUIDE).groups()
        assert app.client.post(path, json=json.loads(body)).status_code == 201
        app.until(lambda: "Welcome, ada@example.com" in log.read_text())
        worker.terminate()
        assert worker.wait(DEADLINE_S) == 0
