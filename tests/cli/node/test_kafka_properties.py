"""Kafka's properties become options of a node, or a warning, or an error."""

from pathlib import Path

import click
import pytest

from minikafka.broker.config.options import ConfigError
from minikafka.cli.node.kafka_properties import to_options
from minikafka.cli.node.node_options import build_config, read_file
from minikafka.hosting.text_files.properties import read_properties
from minikafka.hosting.text_files.text_encoding import decode

VOTERS = "1@kafka-1:9093,2@kafka-2:9093"


def test_a_properties_file_is_read_as_java_does() -> None:
    text = """
        # a comment
        ! another one
        node.id=1
        log.dirs : /data
        num.partitions 3
        listeners = A://:1,\\
                    B://:2
        path=C:\\\\new\\u0020dir
        node.id=2
        empty=
    """
    assert read_properties(text) == {
        "node.id": "2",
        "log.dirs": "/data",
        "num.partitions": "3",
        "listeners": "A://:1,B://:2",
        "path": "C:\\new dir",
        "empty": "",
    }


@pytest.mark.parametrize("end", ["\n", "\r\n"])
def test_a_backslash_continues_an_entry_but_not_a_comment(end: str) -> None:
    lines = ["#listeners=A://:1,\\", "!b\\", "log.dirs=C:\\\\", "x=1,\\", "  #2,\\", "3", "y=\\"]
    expected = {"log.dirs": "C:\\", "x": "1,#2,3", "y": ""}
    assert read_properties(decode(end.join(lines).encode(), "")) == expected


@pytest.mark.parametrize(
    ("properties", "expected"),
    [
        ({"broker.id": "7"}, {"node.id": "7"}),
        ({"log.dirs": "/a", "log.dir": "/b"}, {"data.dir": "/a"}),
        (
            {"process.roles": "broker,controller", "controller.quorum.voters": VOTERS},
            {"voters": VOTERS},
        ),
        (
            {"process.roles": "broker", "controller.quorum.voters": VOTERS},
            {"join": "kafka-1:9093,kafka-2:9093"},
        ),
        (
            {
                "node.id": "4",
                "process.roles": "broker,controller",
                "controller.quorum.bootstrap.servers": "localhost:9093",
            },
            {"node.id": "4", "voters": "4@localhost:9093"},
        ),
        ({"listener.name.a.ssl.client.auth": "none"}, {"listener.name.a.ssl.client.auth": "none"}),
        ({"zookeeper.connect": "localhost:2181", "voters": VOTERS}, {"voters": VOTERS}),
    ],
)
def test_properties_with_other_names_are_converted(properties, expected) -> None:
    assert to_options(properties) == ({"node.id": "1"} | expected, [])


def test_a_property_without_support_is_ignored_with_a_warning(tmp_path: Path) -> None:
    file = tmp_path / "server.properties"
    file.write_text("num.partitions=3\nquota.window.num=2\nbroker.rack=a\n")
    warnings: list[str] = []
    assert build_config({}, {}, str(file), warnings.append).num_partitions == 3
    assert warnings == [
        f"ignored in {file}: unknown option 'broker.rack'",
        f"ignored in {file}: option 'quota.window.num' is not supported: client quotas are "
        "not supported",
    ]


@pytest.mark.parametrize(
    ("properties", "sentence"),
    [
        ({"process.roles": "controller"}, "does not support controllers that are not brokers"),
        ({"process.roles": "broker"}, "only a broker needs 'controller.quorum.voters'"),
        ({"zookeeper.connect": "zookeeper:2181"}, "ZooKeeper is not supported"),
        ({"log.dirs": "/a,/b"}, "a node has one data directory"),
        ({"listeners": "SSL://:1", "principal.builder.class": "a.B"}, "principal.builder.class"),
        (
            {
                "process.roles": "broker,controller",
                "controller.quorum.bootstrap.servers": "a:1,b:1",
            },
            "the ids of the controllers are missing: set 'controller.quorum.voters'",
        ),
    ],
)
def test_a_property_that_matters_is_refused(properties, sentence) -> None:
    with pytest.raises(ConfigError, match=sentence):
        to_options(properties)


@pytest.mark.parametrize(
    ("command_line", "environment", "is_alone"),
    [({}, {}, True), ({"voters": VOTERS}, {}, False), ({}, {"MINIKAFKA_JOIN": "a:1"}, False)],
)
def test_a_node_with_a_local_zookeeper_says_if_it_is_alone(
    tmp_path: Path, command_line, environment, is_alone
) -> None:
    file = tmp_path / "server.properties"
    file.write_text("broker.id=2\nzookeeper.connect=localhost:2181\n")
    warnings: list[str] = []
    assert build_config(command_line, environment, str(file), warnings.append).node_id == 2
    assert ["alone" in each and "--nodes 3" in each for each in warnings] == [True] * is_alone


def test_an_error_names_the_file(tmp_path: Path) -> None:
    file = tmp_path / "server.properties"
    for text in ("num.partitions=many", "log.dirs=/a,/b"):
        file.write_text(text)
        with pytest.raises(click.UsageError, match=r"server\.properties: "):
            build_config({}, {}, str(file))


@pytest.mark.parametrize("end", ["\r", "\r\n", "\n"])
def test_files_may_have_any_line_ends(tmp_path: Path, end: str) -> None:
    lines = ["# a comment", "node.id=2", "num.partitions=\\", "  3", ""]
    assert read_properties(decode(end.join(lines).encode(), "")) == {
        "node.id": "2",
        "num.partitions": "3",
    }
    toml = tmp_path / "node.toml"
    toml.write_bytes(end.join(["# a comment", "node.id = 2", ""]).encode())
    assert read_file(str(toml)) == {"node.id": "2"}
