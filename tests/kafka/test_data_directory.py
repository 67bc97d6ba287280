"""`minikafka serve` and `minikafka doctor` on a data directory that Apache Kafka has used."""

import shutil
from pathlib import Path

import pytest

from minikafka import NewTopic
from minikafka.sync import Producer

from ..support.agreement import create_topics
from ..support.commands import run_process
from .apache_kafka import ApacheKafka


def state(directory: Path) -> dict[Path, tuple[int, int]]:
    """Return the size and the time of the last change of the directory and everything in it."""
    paths = (directory, *directory.rglob("*"))
    return {path: (path.stat().st_size, path.stat().st_ctime_ns) for path in paths}


@pytest.fixture(scope="module")
def used(apache_kafka: ApacheKafka) -> Path:
    """Return the data directory of a running Kafka that has a record."""
    create_topics(apache_kafka.bootstrap_servers, NewTopic("volume", 1, 1))
    with Producer(bootstrap_servers=apache_kafka.bootstrap_servers) as producer:
        producer.send("volume", b"apples").result(60)
    return apache_kafka.data_dir


@pytest.mark.long
@pytest.mark.parametrize("missing", ["meta.properties", "__cluster_metadata-0", "volume-0"])
def test_the_directory_is_refused_and_unchanged(used: Path, missing: str, tmp_path: Path) -> None:
    for name in {"meta.properties", "__cluster_metadata-0", "volume-0"} - {missing}:
        if (used / name).is_dir():
            shutil.copytree(used / name, tmp_path / name, ignore=shutil.ignore_patterns("*index"))
        else:
            shutil.copy(used / name, tmp_path)
    before = state(tmp_path)
    served = run_process("serve", "--listen", "127.0.0.1:0", "--data-dir", str(tmp_path))
    assert served.status == 1
    assert "Apache Kafka" in served.err
    assert state(tmp_path) == before


@pytest.mark.long
def test_the_doctor_finds_it(used: Path, apache_kafka: ApacheKafka) -> None:
    outcome = run_process("doctor", "--data-dir", str(used), "-b", apache_kafka.bootstrap_servers)
    assert outcome.status == 1
    assert "Apache Kafka" in outcome.out
