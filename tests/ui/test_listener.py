"""The address of the web UI."""

import importlib.util
import socket

import pytest

from minikafka.transport.side_server import CannotServe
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
    with pytest.raises(CannotServe, match="pip install aiohttp"):
        Listener("127.0.0.1:0", "--ui")
