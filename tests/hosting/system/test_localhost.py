"""On all systems, `localhost` reaches our servers, or there is a warning."""

import sys
from contextlib import closing
from http.client import HTTPConnection
from urllib.parse import urlsplit

import pytest

from minikafka.cli.node.registry_option import listen_for_registry
from minikafka.testing import Broker
from minikafka.testing.notices import TestKitWarning
from minikafka.testing.registry import Registry

from ...support.commands import run_process
from ...support.ipv6 import needs_ipv6, port_taken_on_ipv6
from ...support.waiting import DEADLINE_S

pytestmark = [pytest.mark.slow, needs_ipv6]


def test_run_warns_once_of_each_port_and_runs_its_command():
    with port_taken_on_ipv6() as port, port_taken_on_ipv6() as other:
        options = f"--port={port}", f"--registry-port={other}"
        outcome = run_process("run", *options, sys.executable, "-Sc", "raise SystemExit(7)")
    first, second = outcome.err.splitlines()
    assert (outcome.status, f"[::1]:{port}" in first, f"[::1]:{other}" in second) == (7, True, True)


def test_a_test_broker_warns_of_another_program_but_not_of_itself(shared_broker):
    with port_taken_on_ipv6() as port, pytest.warns(TestKitWarning) as caught, Broker(port=port):
        shared_broker.start()
    assert [f"[::1]:{port}" in str(each.message) for each in caught] == [True]


def test_the_registry_of_a_command_warns_of_another_program(caplog):
    with port_taken_on_ipv6() as port:
        listen_for_registry(f"127.0.0.1:{port}", "--listen", is_insecure=False).close()
    for host in "127.0.0.1", "[::1]":
        listen_for_registry(f"{host}:0", "--listen", is_insecure=False).close()
    assert [f"[::1]:{port}" in each for each in caplog.messages] == [True]


def test_the_registry_answers_at_both_addresses(shared_broker):
    with Registry(shared_broker) as registry:
        for host in "127.0.0.1", "::1":
            with closing(HTTPConnection(host, urlsplit(registry.url).port, DEADLINE_S)) as client:
                client.request("GET", "/subjects")
                assert client.getresponse().read() == b"[]"
