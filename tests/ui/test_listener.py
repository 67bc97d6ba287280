"""The address of the web UI."""

import importlib.util
import socket

import pytest

from minikafka.cli.node.node_options import read_environment
from minikafka.hosting.side_server import CannotServe
from minikafka.ui.listener import Listener


def test_the_url_has_a_new_token_each_time():
    first, second = (Listener("127.0.0.1:0", "--listen") for _ in range(2))
    with first.socket, second.socket:
        assert first.url == (
            f"http://127.0.0.1:{first.socket.getsockname()[1]}/#token={first.token}"
        )
        assert first.token != second.token


def test_on_every_interface_the_url_has_the_name_of_this_machine():
    listener = Listener("0.0.0.0:0", "--listen", is_insecure=True)
    with listener.socket:
        assert listener.url.startswith(f"http://{socket.gethostname()}:")
        assert listener.host_names == [socket.gethostname()]


def test_a_missing_package_is_named(monkeypatch):
    monkeypatch.setattr(importlib.util, "find_spec", lambda name: None)
    with pytest.raises(CannotServe, match=r"pip .*install .*aiohttp`"):
        Listener("127.0.0.1:0", "--ui")


@pytest.mark.parametrize("slash", ["", "/"])
@pytest.mark.parametrize(
    ("url", "host"),
    [
        ("https://hub.example:8000/user/kim/proxy/{port}", "hub.example"),
        ("http://kim-{port}.hub.example", "kim-{port}.hub.example"),
    ],
)
def test_behind_a_proxy_the_url_is_that_of_the_proxy(monkeypatch, url, host, slash):
    monkeypatch.setenv("MINIKAFKA_UI_URL", url + slash)
    listener = Listener("127.0.0.1:0", "--ui")
    with listener.socket:
        port = listener.socket.getsockname()[1]
    assert listener.url == f"{url.format(port=port)}/#token={listener.token}"
    assert listener.proxy_host == host.format(port=port)


@pytest.mark.parametrize(
    "url", ["hub.example", "https://*.example", "https://", "https://a/#/live", "https://a/{user}"]
)
def test_a_proxy_needs_one_exact_url(monkeypatch, url):
    monkeypatch.setenv("MINIKAFKA_UI_URL", url)
    with pytest.raises(CannotServe, match="MINIKAFKA_UI_URL"):
        Listener("127.0.0.1:0", "--ui")


def test_the_url_of_a_proxy_is_not_an_option_of_the_node():
    assert read_environment({"MINIKAFKA_UI_URL": "https://hub.example"}) == {}
