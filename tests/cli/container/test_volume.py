"""Where a container keeps its data, and what it says about other data."""

import os
import shutil
import sys
from pathlib import Path

import pytest

from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.log.checkpoints import MetaProperties, encode_meta_properties
from minikafka.cli.container import bitnami, volume
from minikafka.cli.container.start import properties_of, start
from minikafka.cli.container.volume import VOLUME, UnusableVolume, place_data
from minikafka.sync import Producer
from minikafka.testing.ports import ReservedPorts

from ...support.container import Container
from ...support.kafka_files import JAVA_COMMENT
from ...support.waiting import DEADLINE_S

pytestmark = pytest.mark.posix

WORK, DEFAULT = "opt/my tools/bin", "minikafka-data/node-1"
START = [sys.executable, "-m", "minikafka.cli.container", "start"]


@pytest.fixture
def root(tmp_path: Path, monkeypatch) -> Path:
    """Return the root of a container whose working directory is not its volume."""
    for name in WORK, VOLUME, "opt/kafka":
        (tmp_path / name).mkdir(parents=True)
    monkeypatch.chdir(tmp_path / WORK)
    monkeypatch.setattr(volume, "MOUNT_TABLE", tmp_path / "mountinfo")
    mount(tmp_path)
    return tmp_path


def mount(path: Path) -> None:
    with volume.MOUNT_TABLE.open("a") as table:
        print("2 1 8:1 /source", str(path).replace(" ", r"\040"), "rw - ext4 sda rw", file=table)


def put_data(path: Path, node_id: int = 1) -> None:
    path.mkdir(parents=True, exist_ok=True)
    identity = MetaProperties("shop", node_id, bytes(range(16)))
    (path / "meta.properties").write_bytes(encode_meta_properties(identity))


def put_kafkas_data(path: Path) -> None:
    put_data(path)
    with (path / "meta.properties").open("a") as file:
        file.write(JAVA_COMMENT)
    (path / "orders-0").mkdir()
    (path / "orders-0/0.log").write_bytes(b"records")


@pytest.mark.parametrize("mounted", ["opt/my", f"{WORK}/script.sh"])
def test_a_new_node_uses_the_volume(root, mounted):
    mount(root / mounted)
    assert place_data(root, BrokerConfig()) == (str(root / VOLUME / DEFAULT), [])


@pytest.mark.parametrize("mounted", ["opt", WORK, f"{WORK}/minikafka-data"])
def test_a_mounted_working_directory_keeps_the_data(root, mounted):
    mount(root / mounted)
    assert place_data(root, BrokerConfig()) == ("", [])
    put_data(root / WORK / DEFAULT)
    assert place_data(root, BrokerConfig()) == ("", [])


def test_data_behind_a_link_into_a_volume_needs_no_warning(root):
    put_data(root / VOLUME / "logs")
    os.symlink(root / VOLUME / "logs", "logs")
    assert place_data(root, BrokerConfig(data_dir="logs")) == ("logs", [])


def test_a_named_directory_is_used_even_on_no_volume(root):
    assert place_data(root, BrokerConfig(data_dir="logs")) == ("logs", [])


@pytest.mark.parametrize("named", ["", "logs"])
def test_existing_data_on_no_volume_stays_with_a_warning(root, named):
    put_data(path := root / WORK / (named or DEFAULT))
    put_data(root / VOLUME / DEFAULT)
    data_dir, [warning] = place_data(root, BrokerConfig(data_dir=named))
    assert (data_dir, str(path) in warning) == (named, True)


@pytest.mark.parametrize("fault", ["data of Kafka", "read-only"])
def test_an_unusable_volume_stops_a_new_node(root, fault, monkeypatch, capsys):
    if fault == "read-only":
        monkeypatch.setattr(os, "access", lambda path, _: path != root / VOLUME)
    else:
        put_kafkas_data(root / VOLUME)
    with pytest.raises(UnusableVolume, match=str(root / VOLUME)):
        place_data(root, BrokerConfig())
    with pytest.raises(UnusableVolume):
        place_data(root, BrokerConfig(data_dir=str(root / VOLUME)))
    monkeypatch.chdir(root / VOLUME)
    with pytest.raises(UnusableVolume):
        place_data(root, BrokerConfig())
    assert start(root, {}) == 1
    [line] = capsys.readouterr().err.splitlines()
    assert f"{root / VOLUME}:" in line
    os.mkdir("minikafka-data")  # An earlier release has put its data there.
    assert place_data(root, BrokerConfig()) == ("", [])


@pytest.mark.parametrize(
    ("earlier", "named"),
    [
        (f"{VOLUME}/{DEFAULT}", VOLUME),
        (f"{VOLUME}/minikafka-data/node-7", ""),
        (f"{WORK}/minikafka-data/node-7", ""),
        (VOLUME, ""),
        ("kafka/logs", ""),
        ("kafka/a/old", "kafka/a/new"),
        ("kafka/a/old", "kafka/a"),
        (bitnami.DATA_DIR, VOLUME),
    ],
)
def test_only_a_node_that_starts_empty_names_earlier_data(root, earlier, named):
    mount(root / "kafka")
    put_data(root / earlier, 7)
    config = BrokerConfig(data_dir=named and str(root / named))
    data_dir, [warning] = place_data(root, config)
    assert {f"KAFKA_LOG_DIRS={root / earlier} " in warning, "KAFKA_NODE_ID=7" in warning} == {True}
    put_data(Path(data_dir))
    assert place_data(root, config) == (data_dir, [])


@pytest.mark.parametrize(("node_id", "count"), [(1, 1), (2, 0), (3, 1)])
def test_the_data_of_another_voter_is_not_earlier_data(root, node_id, count):
    put_data(root / VOLUME / "other", node_id)
    assert len(place_data(root, BrokerConfig(voters="1@a:1,2@b:1")).warnings) == count


@pytest.mark.parametrize(
    "change", [lambda root: put_data(root / bitnami.DATA_DIR), lambda root: mount(root / WORK)]
)
def test_bitnamis_volume_comes_first_unless_the_node_uses_that_of_the_image(root, change):
    (root / bitnami.DATA_DIR).mkdir(parents=True)
    assert properties_of(root, {})["log.dirs"] == str(root / bitnami.DATA_DIR)
    put_data(root / VOLUME / DEFAULT)
    assert "log.dirs" not in properties_of(root, {})
    change(root)
    assert properties_of(root, {})["log.dirs"] == str(root / bitnami.DATA_DIR)


@pytest.mark.slow
def test_records_outlive_a_container_with_another_working_directory(root):
    ports = ReservedPorts(1)
    address = f"127.0.0.1:{ports.numbers[0]}"
    variables = {
        "KAFKA_LISTENERS": f"PLAINTEXT://{address},C://127.0.0.1:0",
        "KAFKA_CONTROLLER_LISTENER_NAMES": "C",
        "KAFKA_DATA_DIR": "",
        "MINIKAFKA_DATA_DIR": "",
        "MINIKAFKA_NODE_ID": "5",
    }
    put_data(earlier := root / VOLUME / DEFAULT)
    for offset in range(2):
        with Container([*START, root], root / "work", variables) as container:
            container.wait_for("Kafka Server started")
            with Producer(bootstrap_servers=address) as producer:
                assert producer.send("orders", b"one").result(DEADLINE_S).offset == offset
        assert (str(earlier) in container.log) == (offset == 0)
        shutil.rmtree(root / "work")
    assert (root / VOLUME / "minikafka-data/node-5/orders-0").is_dir()


@pytest.mark.slow
@pytest.mark.parametrize("option", ["--data-dir /data", "--data-dir=/data"])
def test_an_option_of_serve_gets_one_line(root, option):
    with Container([*START, root, *option.split()], root / WORK, {}) as container:
        assert container.wait_until_exit() == 2
    [line] = container.log.splitlines()
    assert "KAFKA_LOG_DIRS" in line
