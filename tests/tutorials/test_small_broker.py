"""The broker of the tutorials, small_broker.py, with clients that were written for Kafka."""

import contextlib
import os
import signal
import socket
import subprocess
import sys
import types
from collections.abc import Callable, Iterator
from io import BytesIO
from pathlib import Path

import pytest

from minikafka.cli import main
from minikafka.testing.ports import ReservedPorts
from minikafka.tutorials import small_broker
from minikafka.tutorials.support.stages import stage

from ..compat.team import team
from ..support.adapters.aiokafka_client import AiokafkaClient
from ..support.adapters.client import Client, contents, record
from ..support.adapters.confluent_client import ConfluentClient
from ..support.adapters.kafka_python_client import KafkaPythonClient
from ..support.adapters.kcat_client import PROGRAM, KcatClient
from ..support.adapters.minikafka_client import MinikafkaClient
from ..support.waiting import DEADLINE_S, block_until

CLIENTS = (ConfluentClient, KafkaPythonClient, AiokafkaClient, KcatClient, MinikafkaClient)
GROUP_CLIENTS = ("confluent", "kafka-python", "aiokafka")
needs_kcat = pytest.mark.skipif(PROGRAM is None, reason="kcat is not installed")

# kafka-python leaves sockets to the garbage collector.
pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::ResourceWarning")]


class Process:
    """`python my_broker.py`, in a directory."""

    def __init__(
        self, directory: Path, *options: str, file: str | Path = small_broker.__file__
    ) -> None:
        self.file = file
        self.directory = directory
        self.options = options
        self._reserved = ReservedPorts(1)
        (self.port,) = self._reserved.numbers
        self.address = f"127.0.0.1:{self.port}"
        self.data_dir = directory / f"data-{self.port}"
        self.start()

    def start(self) -> None:
        """Start it, and wait until it listens."""
        command = [sys.executable, self.file, str(self.port), *self.options]
        self.process = subprocess.Popen(command, cwd=self.directory)
        block_until(self._listens)

    def _listens(self) -> bool:
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.port)):
            return True
        return False

    def kill(self) -> None:
        """End it without a warning."""
        self.process.kill()
        self.process.wait()

    close = kill

    def log(self, partition: str) -> Path:
        """The file of a partition."""
        return self.data_dir / partition / "00000000000000000000.log"


def test_log_dump_reads_a_file_of_chapter_3(tmp_path: Path, capsys: pytest.CaptureFixture[str]):
    chapter_3 = types.ModuleType("chapter_3")
    exec(stage(3), chapter_3.__dict__)  # noqa: S102
    path = tmp_path / "00000000000000000000.log"
    log = chapter_3.Log(path)
    log.append(chapter_3.encode_batch([(b"alice", b"apples"), (b"bob", b"pears")]))
    log.file.close()
    assert main.run(["log", "dump", "--records", str(path)]) == 0
    assert "key 'bob'  value 'pears'" in capsys.readouterr().out


@pytest.mark.parametrize("kind", CLIENTS, ids=lambda each: each.name)
def test_clients_can_do_what_a_chapter_promises(kind: type[Client], tmp_path: Path):
    """Chapter 4: list topics; chapter 5: write; chapter 6: read."""
    if kind is KcatClient and PROGRAM is None:
        pytest.skip("kcat is not installed")
    for chapter in (4, 5, 6):
        file = tmp_path / f"chapter_{chapter}.py"
        file.write_text(stage(chapter))
        with contextlib.closing(Process(tmp_path, file=file)) as broker:
            client = kind(broker.address)
            client.topics()
            if chapter >= 5:
                client.send("orders", [record(b"apples")])
            if chapter >= 6:
                assert contents(client.read("orders", 1)) == contents([record(b"apples")])


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Process]:
    process = Process(tmp_path_factory.mktemp("my-broker"))
    yield process
    process.kill()


@pytest.fixture
def brokers(tmp_path: Path) -> Iterator[Callable[..., Process]]:
    """Starts brokers, which end with the test."""
    with contextlib.ExitStack() as stack:

        def start(*options: str) -> Process:
            process = Process(tmp_path, *options)
            stack.callback(process.kill)
            return process

        yield start


@pytest.fixture(params=CLIENTS, ids=lambda each: each.name)
def client(request: pytest.FixtureRequest, shared: Process) -> Client:
    if request.param is KcatClient and PROGRAM is None:
        pytest.skip("kcat is not installed")
    return request.param(shared.address)


def test_a_client_writes_and_reads(client: Client):
    records = [record(b"apples", b"alice"), record(b"pears"), record(b"plums" * 20_000)]
    client.send(client.name, records)
    client.send(client.name, records, partition=1)
    assert contents(client.read(client.name, 3)) == contents(records)
    assert client.watermarks(client.name) == (0, 3)
    assert contents(client.read(client.name, 1, partition=1, start=2)) == contents(records[2:])
    assert client.name in client.topics()


def test_different_clients_share_a_group(shared: Process):
    writer = ConfluentClient(shared.address)
    for partition in (0, 1):
        writer.send("shared", [record(b"%d" % partition)], partition)
    with team(shared.address, "shared", DEADLINE_S, session_ms=3000) as made:
        members = [made.add(kind) for kind in GROUP_CLIENTS]

        def owned() -> list[int]:
            return sorted(partition for member in members for partition in member.owned)

        made.wait(lambda: all(each.count("assigned") for each in members), "all have joined")
        made.wait(lambda: owned() == [0, 1], "each partition has one owner")
        made.wait(lambda: made.values() == {"0", "1"}, "they read everything")
        lost = next(each for each in members if each.owned)
        members.remove(lost)
        lost.signal(signal.SIGKILL)
        made.wait(lambda: owned() == [0, 1], "the others take over")
        assert not made.findings()


@needs_kcat
def test_a_group_continues_after_the_broker_has_crashed(brokers: Callable[..., Process]):
    broker = brokers()
    for value in (b"first", b"second"):
        KcatClient(broker.address).send("orders", [record(value)])
        read = [str(PROGRAM), "-b", broker.address, "-X", "auto.offset.reset=earliest", "-e", "-q"]
        done = subprocess.run(
            [*read, "-G", "kitchen", "orders"], capture_output=True, timeout=DEADLINE_S
        )
        assert done.stdout.split() == [value]
        broker.kill()
        broker.start()


def test_a_torn_batch_is_cut_off(brokers: Callable[..., Process]):
    broker = brokers()
    client = ConfluentClient(broker.address)
    for value in (b"first", b"second", b"third"):
        client.send("orders", [record(value)])
    broker.kill()
    os.truncate(broker.log("orders-0"), broker.log("orders-0").stat().st_size - 1)
    broker.start()
    client.send("orders", [record(b"fourth")])
    assert [each.value for each in client.read("orders", 3)] == [b"first", b"second", b"fourth"]


def test_a_follower_has_the_same_files_and_can_replace_the_leader(
    brokers: Callable[..., Process],
):
    leader = brokers()
    ConfluentClient(leader.address).send("orders", [record(b"first")])
    follower = brokers("--follow", leader.address)
    # A client that asks the follower is sent to the leader.
    ConfluentClient(follower.address).send("orders", [record(b"second")])

    def is_complete() -> bool:
        copy = follower.log("orders-0")
        return copy.exists() and copy.read_bytes() == leader.log("orders-0").read_bytes()

    block_until(is_complete)
    leader.kill()
    follower.kill()
    follower.options = ()
    follower.start()
    client = ConfluentClient(follower.address)
    client.send("orders", [record(b"third")])
    assert [each.value for each in client.read("orders", 3)] == [b"first", b"second", b"third"]


def test_varints_are_those_in_the_table_of_chapter_3():
    for number, written in {0: [0], -1: [1], 1: [2], -2: [3], 5: [10], 64: [128, 1]}.items():
        assert small_broker.varint(number) == bytes(written)
        assert small_broker.read_varint(BytesIO(bytes(written))) == number
