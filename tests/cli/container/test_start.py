"""The variables of Kafka's image, as properties."""

import os
import socket
import subprocess
import sys

import pytest

from minikafka.cli.container import health
from minikafka.cli.container.start import (
    MOUNTED_PROPERTIES,
    PROPERTIES,
    read_variables,
    start,
    with_listeners,
)
from minikafka.testing.ports import ReservedPorts

from ...support.container import Container


def test_an_underscore_is_a_dot_as_in_kafkas_image() -> None:
    environment = {
        "KAFKA_NODE_ID": "1",
        "KAFKA_A__B": "2",
        "KAFKA_A___B": "3",
        "CLUSTER_ID": "c",
        "KAFKA_HEAP_OPTS": "-Xmx1g",
        "KAFKA_OPTS": "",
        "KAFKA_LOG4J_ROOT_LOGLEVEL": "DEBUG",
        "KAFKA_JMX_PORT": "9999",
        "PATH": "/bin",
    }
    assert read_variables(environment) == {
        "node.id": "1",
        "a_b": "2",
        "a-b": "3",
        "cluster.id": "c",
    }


@pytest.mark.parametrize(
    ("advertised", "expected"),
    [
        ("", ("PLAINTEXT://:9092", "PLAINTEXT://localhost:9092")),
        ("A://a:1,B://[::1]:2", ("A://:1,B://:2", "A://a:1,B://[::1]:2")),
    ],
)
def test_missing_listeners_have_the_ports_of_the_advertised_ones(advertised, expected) -> None:
    properties = with_listeners({"advertised.listeners": advertised})
    assert (properties["listeners"], properties["advertised.listeners"]) == expected
    assert with_listeners({"listeners": "A://:1"}) == {"listeners": "A://:1"}


@pytest.mark.parametrize("listeners", ["", "A://:1,B://:2"])
def test_an_empty_advertised_host_is_the_name_of_the_container(listeners: str) -> None:
    properties = with_listeners({"listeners": listeners, "advertised.listeners": "A://:1,B://b:2"})
    assert properties == {
        "listeners": "A://:1,B://:2",
        "advertised.listeners": f"A://{socket.gethostname()}:1,B://b:2",
    }


def test_bitnamis_variables_set_ordinary_options() -> None:
    environment = {
        "KAFKA_CFG_NUM_PARTITIONS": "3",
        "KAFKA_LOG_RETENTION_HOURS": "1",
        "KAFKA_CFG_LOG_RETENTION_HOURS": "2",
        "KAFKA_CFG_NODE_ID": "4",
        "KAFKA_NODE_ID": "4",
        "KAFKA_CFG_SUPER_USERS": "",
    }
    expected = {"num.partitions": "3", "log.retention.hours": "1", "node.id": "4"}
    assert read_variables(environment) == expected


@pytest.mark.slow
def test_a_container_that_cannot_write_its_config_starts_and_is_checked_cheaply(tmp_path) -> None:
    for name in "opt", "tmp":
        (tmp_path / name).touch()  # Not even root can create a directory below a file.
    (tmp_path / "dev/shm").mkdir(parents=True)
    ports, mounted = ReservedPorts(2), tmp_path / MOUNTED_PROPERTIES
    clients, controller = (f"127.0.0.1:{port}" for port in ports.numbers)
    mounted.parent.mkdir(parents=True)
    mounted.write_text(f"listeners=PLAINTEXT://{clients},C://{controller}\r\n", encoding="utf-16")
    program = ["-m", "minikafka.cli.container"]
    assert health.check_health(tmp_path) == 1
    variables = {"KAFKA_CONTROLLER_LISTENER_NAMES": "C"}
    with Container(
        [sys.executable, *program, "start", tmp_path], tmp_path / "data", variables
    ) as running:
        running.wait_for("Kafka Server started")
        command = [sys.executable, "-X", "importtime", *program, "health", tmp_path]
        check = subprocess.run(command, capture_output=True, text=True, check=True)
    imported = {line.split()[-1] for line in check.stderr.splitlines()}
    ours = {name for name in imported if name.startswith("minikafka.")}
    assert ours == {"minikafka.cli", "minikafka.cli.container", health.__name__}
    assert not imported & {"asyncio", "ssl"}


@pytest.mark.parametrize("fault", ["no directory", "unreadable properties", "read-only properties"])
def test_a_file_that_prevents_the_start_gets_one_line(tmp_path, fault, capsys, monkeypatch) -> None:
    if fault != "no directory":
        (tmp_path / PROPERTIES).parent.mkdir(parents=True)
    if fault == "unreadable properties":
        (tmp_path / MOUNTED_PROPERTIES).mkdir(parents=True)
    if fault == "read-only properties":
        (tmp_path / PROPERTIES).touch()
        monkeypatch.setattr(os, "access", lambda *_: False)
    assert start(tmp_path, {}) == 2
    assert len(capsys.readouterr().err.splitlines()) == 1
