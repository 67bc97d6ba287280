"""Tests the shop as it runs in production: gunicorn, a worker and a broker, each in its processes.

Only the payment service is a stand-in. OUTAGE_S=60 in the environment prolongs its outage.
"""

import contextlib
import os
import socket
import subprocess
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import httpx
import pytest

pytest.importorskip("gunicorn.util", reason="needs gunicorn, which does not run on Windows")

WEB = "gunicorn shop:app --worker-class asgi --workers 2 --no-control-socket"
WORKER = "minikafka worker shop:charge --topic orders --group billing"
OUTAGE_S = float(os.environ.get("OUTAGE_S", "0"))
DEADLINE_S = 60


class Payments(BaseHTTPRequestHandler):
    """The payment service. In an outage, it responds with 503 or drops the connection, in turn."""

    def do_PUT(self):
        service, number = self.server, int(self.path.removeprefix("/charges/"))
        card = self.rfile.read(int(self.headers["Content-Length"]))
        service.calls.append(number)
        if service.is_down:
            if len(service.calls) % 2:
                self.respond(503, b"try again later")
        elif card == b"expired card":
            self.respond(402, b"declined")
        else:
            service.charged.add(number)
            self.respond(200, b"charged")

    def respond(self, status, text):
        self.send_response_only(status)
        self.end_headers()
        self.wfile.write(text)


@pytest.fixture(scope="module")
def payment_service():
    with ThreadingHTTPServer(("127.0.0.1", 0), Payments) as service:
        threading.Thread(target=service.serve_forever, daemon=True).start()
        yield service
        service.shutdown()


@pytest.fixture
def payments(payment_service):
    payment_service.calls, payment_service.charged, payment_service.is_down = [], set(), False
    return payment_service


@pytest.fixture(scope="module")
def running(kafka_session_broker, payment_service):
    """Return a context manager that runs a command of the shop."""
    environment = os.environ | {
        "PATH": str(Path(sys.executable).parent),
        "MINIKAFKA_BOOTSTRAP": kafka_session_broker.bootstrap_servers,
        "PAYMENTS_URL": f"http://127.0.0.1:{payment_service.server_port}",
    }

    @contextlib.contextmanager
    def running(command, **options):
        here = Path(__file__).parent
        with subprocess.Popen(command.split(), cwd=here, env=environment, **options) as process:
            try:
                yield
            finally:
                process.terminate()

    return running


@pytest.fixture(scope="module")
def web(running):
    # gunicorn closes a connection after two idle seconds, perhaps just as a request is sent.
    limits = httpx.Limits(max_keepalive_connections=0)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        url, descriptor = f"http://127.0.0.1:{listener.getsockname()[1]}", listener.fileno()
        with (
            running(f"{WEB} --bind fd://{descriptor}", pass_fds=[descriptor]),
            httpx.Client(base_url=url, timeout=20, limits=limits) as client,
        ):
            yield client


@pytest.fixture
def worker(kafka_broker, payments, running):
    kafka_broker.create_topic("orders", partitions=3)
    kafka_broker.create_topic("orders.dead")
    with running(f"{WORKER} --dead-letter-topic orders.dead"):
        yield


def until(condition):
    deadline = time.monotonic() + DEADLINE_S
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.05)


def order(web, number, card=b"good card"):
    """Send an order until the shop accepts it, as a customer's program does."""
    until(lambda: web.put(f"/orders/{number}", content=card).status_code == 202)


def test_a_declined_card_is_a_dead_letter_at_once(kafka_broker, web, worker, payments):
    order(web, 1, b"expired card")
    order(web, 2)
    [letter] = kafka_broker.wait_for_records("orders.dead", 1, timeout_s=DEADLINE_S)
    assert letter.key == b"1"
    assert b"declined" in dict(letter.headers)["dead-letter.error"]
    assert dict(letter.headers)["dead-letter.attempts"] == b"1"
    until(lambda: payments.charged == {2})


def test_an_outage_of_the_payment_service_makes_no_dead_letter(kafka_broker, web, worker, payments):
    payments.is_down = True
    order(web, 0)
    until(lambda: len(payments.calls) > 3)  # more calls than --max-attempts
    for number in range(1, 30):
        order(web, number)
        time.sleep(OUTAGE_S / 29)
    payments.is_down = False
    until(lambda: payments.charged == set(range(30)))
    assert kafka_broker.records("orders.dead") == []


@pytest.mark.parametrize("failure", ["pause", "kill"])
def test_an_order_fails_while_the_broker_is_down(kafka_broker, web, failure):
    order(web, 1)
    getattr(kafka_broker, failure)()
    assert web.put("/orders/2", content=b"good card").status_code == 503
    kafka_broker.recover()
    order(web, 2)
    assert {record.key for record in kafka_broker.records("orders")} == {b"1", b"2"}
