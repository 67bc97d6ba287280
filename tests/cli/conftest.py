"""Fixtures that run the command line, in this process or as a process of its own."""

import signal
from collections.abc import Generator

import pytest

from minikafka.testing.broker import Broker

from ..support.commands import Command
from ..support.commands import minikafka as minikafka


@pytest.fixture
def on_broker(
    minikafka: Command, shared_broker: Broker, monkeypatch: pytest.MonkeyPatch
) -> Command:
    """Return a function that runs a command in this process against a real broker."""
    monkeypatch.setenv("MINIKAFKA_BOOTSTRAP", shared_broker.bootstrap_servers)
    return minikafka


@pytest.fixture
def sighup() -> Generator[None]:
    """Do not ignore SIGHUP, as `nohup make test` does; processes inherit this."""
    before = signal.signal(signal.SIGHUP, signal.SIG_DFL)
    yield
    signal.signal(signal.SIGHUP, before)
