"""The test port: who may use it, and what it says to wrong requests."""

import json
import socket
import urllib.error
import urllib.request
from contextlib import closing
from http.client import HTTPConnection, HTTPResponse
from urllib.parse import urlsplit

import pytest

from minikafka.testing.broker import Broker
from minikafka.testing.node.port import ROUTES

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def url():
    with Broker() as broker:
        yield broker.test_url


def request(method: str, url: str, body: bytes | None = None) -> tuple[int, object]:
    """The status and the JSON value of a response."""
    try:
        with urllib.request.urlopen(urllib.request.Request(url, body, method=method)) as response:
            return response.status, json.load(response)
    except urllib.error.HTTPError as error:
        with error:
            return error.code, json.load(error)


def test_lists_its_requests(url):
    assert request("GET", f"{url}/routes") == (200, list(ROUTES))


def test_an_unknown_request_is_answered_with_the_known_ones(url):
    status, result = request("POST", f"{url}/fault")
    assert status == 404
    assert result["error"].startswith("unknown request: POST /fault; known: GET /routes")


def test_a_wrong_token_is_refused(url):
    status, result = request("GET", f"{url}x/routes")
    assert status == 404
    assert "token" in result["error"]


@pytest.mark.parametrize(
    ("body", "message"),
    [(b"{", "the body is not valid JSON"), (b"[]", "the body must be a JSON object")],
)
def test_a_body_that_is_no_object_is_refused(url, body, message):
    status, result = request("POST", f"{url}/routes", body)
    assert status == 400
    assert message in result["error"]


def test_a_body_may_arrive_in_chunks(url):
    """Spring's RestClient and `http.request` of Node.js send JSON in this way."""
    address = urlsplit(url)
    with closing(HTTPConnection(address.hostname, address.port)) as connection:
        chunks = iter([b'{"fault": "delay", ', b'"api": "Fetch", "delay_ms": 1}'])
        connection.request("POST", f"{address.path}/faults", chunks)
        with connection.getresponse() as response:
            assert response.status == 200
            assert json.load(response)["fault"] == "delay"
        connection.request("DELETE", f"{address.path}/faults")
        with connection.getresponse() as response:
            assert response.status == 200
            assert len(json.load(response)) == 1


@pytest.mark.parametrize("depth", [40, 100_000])
def test_a_deeply_nested_body_is_refused(url, depth):
    body = b'{"fault": %s}' % (b"[" * depth + b"]" * depth)
    status, result = request("POST", f"{url}/faults", body)
    assert status == 400
    assert "32" in result["error"]


@pytest.mark.parametrize("is_chunked", [False, True])
def test_a_client_that_sends_too_much_can_read_the_reason(url, is_chunked):
    parts = [b" " * (1 << 20)] * 16
    status, result = request("POST", f"{url}/faults", parts if is_chunked else b"".join(parts))
    assert status == 413
    assert "1048576" in result["error"]


@pytest.mark.parametrize(
    ("rest", "status"),
    [
        (b"Content-Length: 10000000000\r\n\r\n", 413),
        (b"Content-Length: -1\r\n\r\n", 400),
        (b"Transfer-Encoding: chunked\r\n\r\nxyz\r\n", 400),
        (b"X: " + b"x" * 100_000 + b"\r\n\r\n", 431),
    ],
    ids=["huge length", "negative length", "wrong chunk", "long header"],
)
def test_a_request_that_cannot_be_read_gets_a_reason_and_ends_the_connection(url, rest, status):
    address = urlsplit(url)
    with socket.create_connection((address.hostname, address.port), timeout=60) as connection:
        connection.sendall(f"GET {address.path}/routes HTTP/1.1\r\nHost: a\r\n".encode() + rest)
        with HTTPResponse(connection) as response:
            response.begin()
            assert (response.status, list(json.load(response))) == (status, ["error"])
        assert connection.recv(1) == b""
