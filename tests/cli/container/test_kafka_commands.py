"""Kafka's tools in the container, as health checks and set-up scripts call them."""

import re
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import pytest

from minikafka.cli.container import kafka_commands
from minikafka.cli.container.kafka_commands import main
from minikafka.testing.broker import Broker
from minikafka.testing.ports import ReservedPorts

type Run = Callable[..., str]


@pytest.fixture
def run(broker: Broker, capfd: pytest.CaptureFixture[str]) -> Run:
    """Return a function that runs a tool, checks its exit status, and returns its output."""

    def run(tool: str, *arguments: str, status: int = 0) -> str:
        server = ["--bootstrap-server", broker.bootstrap_servers]
        assert main(f"/opt/kafka/bin/{tool}", [*server, *arguments]) == status
        return capfd.readouterr().out

    return run


def test_topics_records_and_groups(run: Run, tmp_path: Path, monkeypatch) -> None:
    create = ("--create", "--topic", "a", "--partitions", "2", "--replication-factor", "1")
    run("kafka-topics.sh", *create, "--config", "retention.ms=1000000000")
    run("kafka-topics", *create, "--if-not-exists")
    run("kafka-topics", *create, status=1)
    assert run("kafka-topics.sh", "--list") == "a\n"
    assert "retention.ms" in run("kafka-topics.sh", "--describe", "--topic", "a")
    (tmp_path / "lines").write_text("one\ntwo\n")
    with (tmp_path / "lines").open() as lines:
        monkeypatch.setattr("sys.stdin", lines)
        run("kafka-console-producer.sh", "--topic", "a")
    consume = ("--topic", "a", "--from-beginning", "--max-messages", "2", "--group", "g")
    assert sorted(run("kafka-console-consumer.sh", *consume).split()) == ["one", "two"]
    assert run("kafka-consumer-groups.sh", "--list") == "g\n"
    assert run("kafka-share-groups.sh", "--list") == ""
    run("kafka-broker-api-versions.sh")
    assert re.fullmatch("Cluster ID: [-\\w]{22}\n", run("kafka-cluster.sh", "cluster-id"))
    run("kafka-topics.sh", "--delete", "--topic", "a")


def test_topics_are_selected_by_name_or_pattern(run: Run, broker: Broker) -> None:
    assert run("kafka-topics", "--describe") == ""
    for name in ("a.b", "a-b", "c"):
        broker.create_topic(name, partitions=1)
    run("kafka-topics", "--alter", "--topic", "a.*", "--partitions", "2")
    described = re.findall(r"^([a-c]\S*) +(\d)", run("kafka-topics", "--describe"), re.MULTILINE)
    assert described == [("a-b", "0"), ("a-b", "1"), ("a.b", "0"), ("a.b", "1"), ("c", "0")]
    assert run("kafka-topics", "--list", "--topic", "c,d") == "c\n"
    run("kafka-topics", "--delete", status=2)
    run("kafka-topics", "--delete", "--topic", "(", status=1)
    run("kafka-topics", "--delete", "--topic", "a.b")
    for action in (["--delete"], ["--describe"], ["--alter", "--partitions", "3"]):
        run("kafka-topics", *action, "--topic", "a.b", status=1)
        assert run("kafka-topics", *action, "--topic", "a.b", "--if-exists") == ""
    assert run("kafka-topics", "--list") == "a-b\nc\n"


def test_options_of_topics_and_groups_are_changed(run: Run, broker: Broker) -> None:
    broker.create_topic("a", partitions=1)
    pairs = "cleanup.policy=[compact,delete],retention.ms=5"
    run("kafka-configs", "--alter", "--topic", "a", "--add-config", pairs)
    assert "cleanup.policy=compact,delete" in run("kafka-configs", "--describe", "--topic", "a")
    group, reset = ("--entity-type", "groups", "--entity-name", "g"), "share.auto.offset.reset"
    run("kafka-configs", "--alter", *group, "--add-config", f"{reset}=earliest")
    assert "earliest" in run("kafka-configs", "--describe", *group)
    run("kafka-configs", "--alter", "--group", "g", "--delete-config", reset)
    assert "earliest" not in run("kafka-configs", "--describe", *group)
    run("kafka-configs", "--alter", *group, status=2)
    run("kafka-configs", "--describe", "--entity-name", "g", status=2)


def test_keys_formats_and_all_groups(run: Run, broker: Broker, tmp_path: Path, monkeypatch) -> None:
    assert run("kafka-consumer-groups", "--describe", "--all-groups") == ""
    broker.create_topic("a", partitions=1)
    broker.produce("a", b"plain", headers=[("h", b"1"), ("i", None)])
    (tmp_path / "lines").write_text("k\\tv\n")
    with (tmp_path / "lines").open() as lines:
        monkeypatch.setattr("sys.stdin", lines)
        keys = ("--property", "parse.key=true", "--property", "key.separator=\\t")
        run("kafka-console-producer", "--topic", "a", *keys)
    consume = ("kafka-console-consumer", "--topic", "a", "--from-beginning", "--max-messages", "2")
    assert run(*consume, "--group", "one", "--property", "print.key=true") == "null\tplain\nk\tv\n"
    fields = ("timestamp", "partition", "offset", "headers")
    everything = [f"--formatter-property=print.{name}=true" for name in fields]
    printed = run(*consume, "--group", "two", *everything, "--property", "key.separator=|")
    first, second = (each.timestamp for each in broker.records("a"))
    assert printed.splitlines() == [
        f"CreateTime:{first}|Partition:0|Offset:0|h:1,i:null|plain",
        f"CreateTime:{second}|Partition:0|Offset:1|NO_HEADERS|v",
    ]
    # Both groups have committed both records, so only the timeout ends this consumer.
    assert run(*consume, "--group", "one", "--timeout-ms", "300") == ""
    described = run("kafka-consumer-groups", "--describe", "--all-groups")
    assert re.findall(r"^(\w+) +a +0 +2 ", described, re.MULTILINE) == ["one", "two"]
    run("kafka-consumer-groups", "--delete", "--all-groups")
    assert run("kafka-consumer-groups", "--list") == ""


@pytest.mark.parametrize(
    "tool",
    [
        ["kafka-topics", "--delete", "--topic", ""],
        ["kafka-console-producer", "--topic", "a", "--property", "parse.headers=true"],
        ["kafka-console-consumer", "--topic", "a", "--property", "print.key"],
    ],
)
def test_wrong_usage_is_refused(tool: list[str], run: Run) -> None:
    with pytest.raises(SystemExit) as raised:
        run(*tool)
    assert raised.value.code == 2


@pytest.mark.slow
def test_a_tool_waits_until_the_broker_has_started(monkeypatch: pytest.MonkeyPatch) -> None:
    with closing(Broker()) as broker:
        monkeypatch.setattr(kafka_commands, "sleep", lambda _: broker.start())
        server = ["--bootstrap-server", broker.bootstrap_servers]
        assert main("kafka-topics.sh", [*server, "--create", "--topic", "a"]) == 0


@pytest.mark.parametrize(
    "tool",
    [
        ["kafka-broker-api-versions.sh"],
        ["kafka-topics.sh", "--list"],
        ["kafka-console-consumer.sh", "--topic", "a"],
    ],
)
def test_a_tool_fails_without_a_broker(tool: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(kafka_commands, "BROKER_TIMEOUT_S", 0.0)
    reserved = ReservedPorts(1)
    name, *options = tool
    assert main(name, [*options, "--bootstrap-server", f"127.0.0.1:{reserved.numbers[0]}"]) == 3


def test_storage_needs_no_format(capsys: pytest.CaptureFixture[str]) -> None:
    assert main("kafka-storage.sh", ["format", "--cluster-id", "c"]) == 0
    assert main("kafka-storage", ["random-uuid"]) == 0
    assert len(capsys.readouterr().out) == 22 + 1


def test_other_tools_are_missing(capsys: pytest.CaptureFixture[str]) -> None:
    assert main("kafka-acls.sh", ["--list"]) == 1
    assert "kafka-acls" in capsys.readouterr().err


def test_a_name_that_looks_like_an_option_stays_a_name(run: Run, broker: Broker) -> None:
    run("kafka-topics", "--create", "--topic=--help")
    assert run("kafka-topics", "--list") == "--help\n"
    run("kafka-configs", "--alter", "--topic=--help", "--add-config", "retention.ms=77000000")
    assert "77000000" in run("kafka-topics", "--describe")
    broker.produce("--help", "one")
    consume = "--topic=--help", "--group=--help", "--from-beginning", "--max-messages=1"
    assert run("kafka-console-consumer", *consume) == "one\n"
    run("kafka-consumer-groups", "--delete", "--all-groups")
    run("kafka-topics", "--delete", "--topic", ".*")
    assert run("kafka-topics", "--list") + run("kafka-consumer-groups", "--list") == ""
