"""The sources of a node's options, and their precedence."""

from pathlib import Path

import click
import pytest

from minikafka.cli.node.node_options import build_config, read_environment, read_file
from minikafka.cli.pairs import read_pairs

NAME = "log.segment.bytes"


def _file(tmp_path: Path, text: str) -> str:
    path = tmp_path / "node.toml"
    path.write_text(text)
    return str(path)


def test_command_line_then_environment_then_file_then_default(tmp_path: Path) -> None:
    file = _file(tmp_path, f"{NAME} = 3000\n")
    environment = {"MINIKAFKA_LOG_SEGMENT_BYTES": "2000"}
    command_line = {NAME: "1000"}
    assert build_config(command_line, environment, file).log_segment_bytes == 1000
    assert build_config({}, environment, file).log_segment_bytes == 2000
    assert build_config({}, {}, file).log_segment_bytes == 3000
    assert build_config({}, {}, None).log_segment_bytes == 1 << 30


def test_only_variables_with_our_prefix_are_options() -> None:
    environment = {
        "MINIKAFKA_NODE_ID": "7",
        "MINIKAFKA_BOOTSTRAP": "127.0.0.1:9092",
        "HOME": "/root",
    }
    assert read_environment(environment) == {"node.id": "7"}


def test_variables_of_kubernetes_services_are_not_options() -> None:
    services = {
        "MINIKAFKA_SERVICE_HOST": "10.0.0.1",
        "MINIKAFKA_SERVICE_PORT": "9092",
        "MINIKAFKA_SERVICE_PORT_KAFKA": "9092",
        "MINIKAFKA_PORT": "tcp://10.0.0.1:9092",
        "MINIKAFKA_PORT_9092_TCP": "tcp://10.0.0.1:9092",
        "MINIKAFKA_PORT_9092_TCP_PROTO": "tcp",
        "MINIKAFKA_PORT_9092_TCP_PORT": "9092",
        "MINIKAFKA_PORT_9092_TCP_ADDR": "10.0.0.1",
        "MINIKAFKA_UI_SERVICE_HOST": "10.0.0.2",
        "MINIKAFKA_UI_PORT": "tcp://10.0.0.2:8080",
    }
    assert build_config({}, services | {"MINIKAFKA_NODE_ID": "7"}, None).node_id == 7
    with pytest.raises(click.UsageError, match="MINIKAFKA_PORT: unknown option 'port'"):
        build_config({}, {"MINIKAFKA_PORT": "9092"}, None)


@pytest.mark.parametrize(
    "text",
    [
        "log.segment.bytes = 5000\nauto.create.topics.enable = false\n",
        '"log.segment.bytes" = 5000\n"auto.create.topics.enable" = false\n',
        "[log]\nsegment.bytes = 5000\n[auto.create]\ntopics.enable = false\n",
    ],
    ids=["dotted", "quoted", "tables"],
)
def test_a_toml_key_may_be_dotted_quoted_or_in_tables(tmp_path: Path, text: str) -> None:
    values = read_file(_file(tmp_path, text))
    assert values == {NAME: "5000", "auto.create.topics.enable": "false"}


def test_a_toml_list_becomes_a_list_with_commas(tmp_path: Path) -> None:
    text = 'log.cleanup.policy = ["compact", "delete"]\n'
    assert read_file(_file(tmp_path, text)) == {"log.cleanup.policy": "compact,delete"}


def test_an_unknown_name_is_rejected_with_its_source_and_a_suggestion(tmp_path: Path) -> None:
    file = _file(tmp_path, "log.segment.byte = 1\n")
    with pytest.raises(click.UsageError, match=r"node\.toml: .*'log.segment.bytes'"):
        build_config({}, {}, file)
    with pytest.raises(click.UsageError, match=r"MINIKAFKA_NUM_PARTITION: .*'num.partitions'"):
        build_config({}, {"MINIKAFKA_NUM_PARTITION": "1"}, None)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_file_may_have_a_byte_order_mark_and_windows_line_ends(tmp_path: Path, encoding: str):
    path = tmp_path / "node.toml"
    path.write_bytes("# é\r\nlog.segment.bytes = 5000\r\n\r\n".encode(encoding))
    assert read_file(str(path)) == {NAME: "5000"}


def test_a_file_in_another_encoding_is_rejected(tmp_path: Path):
    path = tmp_path / "node.toml"
    path.write_bytes("# é\n".encode("latin-1"))
    with pytest.raises(click.UsageError, match="save it as UTF-8"):
        read_file(str(path))


def test_invalid_toml_is_rejected_with_its_line(tmp_path: Path) -> None:
    with pytest.raises(click.UsageError, match=r"is not TOML: .*line 1"):
        read_file(_file(tmp_path, "log.segment.bytes=\n"))


def test_a_value_may_contain_an_equals_sign() -> None:
    assert read_pairs(["data.dir=a=b"]) == {"data.dir": "a=b"}


def test_precedence_also_holds_between_units_of_a_time(tmp_path: Path) -> None:
    file = _file(tmp_path, "log.retention.ms = 5\n")
    assert build_config({"log.retention.hours": "1"}, {}, file).log_retention_ms == 3_600_000
    environment = {"MINIKAFKA_LOG_RETENTION_MS": "7", "MINIKAFKA_LOG_RETENTION_HOURS": "1"}
    assert build_config({}, environment, file).log_retention_ms == 7


def test_a_default_for_groups_outside_its_limits_applies_with_a_warning() -> None:
    lock = {"group.share.record.lock.duration.ms": "2000"}
    config = build_config(lock, {}, None)
    assert (config.group_share_record_lock_duration_ms, len([*config.contradictions()])) == (
        2000,
        1,
    )
    environment = {"MINIKAFKA_GROUP_SHARE_MIN_RECORD_LOCK_DURATION_MS": "1000"}
    assert not [*build_config(lock, environment, None).contradictions()]
