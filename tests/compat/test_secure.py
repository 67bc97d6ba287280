"""Each client writes and reads in a group through SASL_SSL, with the printed settings."""

import ast
import asyncio
import shlex
import shutil
import ssl
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from minikafka import sync
from minikafka.client.admin import NewTopic

from ..behaviour import programs
from ..kafka import apache_kafka
from ..support.adapters.aiokafka_client import aiokafka
from ..support.adapters.confluent_client import confluent
from ..support.adapters.kafka_python_client import kafka
from ..support.commands import read_until, running
from ..support.effort import is_long
from ..support.waiting import DEADLINE_MS, DEADLINE_S

HERE = Path(__file__).parent
EARLIEST = {"auto_offset_reset": "earliest"}


class Printed:
    """The line for each client, with the password filled in."""

    def __init__(self, output: str) -> None:
        path = Path(output.splitlines()[1].rpartition(" is in ")[2])
        password = path.read_text().partition("sasl.password=")[2].strip()
        lines = output.replace("PASSWORD", password).splitlines()[2:]
        self.lines = dict(line.split(maxsplit=1) for line in lines)
        self.file = self.lines["minikafka"].partition("=")[2]
        self.config = ast.literal_eval(self.lines["confluent-kafka"])
        call = ast.parse(f"f({self.lines['kafka-python']})", mode="eval").body
        self.keywords = {each.arg: each.value.value for each in call.keywords}


@pytest.fixture(scope="module")
def printed(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Printed]:
    options = ("--secure", "--listen=127.0.0.1:0", "--flush=os")
    with running(tmp_path_factory.mktemp("secure"), "serve", *options) as node:
        yield Printed(read_until(node, "aiokafka"))


def output_of(*command: str | Path, stdin: str = "") -> str:
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=DEADLINE_S)
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


def with_minikafka(printed: Printed, topic: str) -> str:
    with sync.Producer(**printed.keywords) as producer:
        producer.send(topic, b"hello")
    with sync.Consumer(topic, group_id=topic, **EARLIEST, **printed.keywords) as consumer:
        record = consumer.getone(DEADLINE_MS)
        consumer.commit(record)
    return record.value.decode()


def with_confluent(printed: Printed, topic: str) -> str:
    producer = confluent.Producer(printed.config)
    producer.produce(topic, b"hello")
    assert producer.flush(DEADLINE_S) == 0
    group = {"group.id": topic, "auto.offset.reset": "earliest"}
    with closing(confluent.Consumer(printed.config | group)) as consumer:
        consumer.subscribe([topic])
        return consumer.poll(DEADLINE_S).value().decode()


def with_kafka_python(printed: Printed, topic: str) -> str:
    with closing(kafka.KafkaProducer(**printed.keywords)) as producer:
        producer.send(topic, b"hello").get(DEADLINE_S)
    options = printed.keywords | EARLIEST | {"consumer_timeout_ms": DEADLINE_MS}
    with closing(kafka.KafkaConsumer(topic, group_id=topic, **options)) as consumer:
        return next(consumer).value.decode()


def with_aiokafka(printed: Printed, topic: str) -> str:
    options = dict(printed.keywords)
    options["ssl_context"] = ssl.create_default_context(cafile=options.pop("ssl_cafile"))

    async def run() -> bytes:
        async with aiokafka.AIOKafkaProducer(**options) as producer:
            await producer.send_and_wait(topic, b"hello")
        async with aiokafka.AIOKafkaConsumer(
            topic, group_id=topic, **EARLIEST, **options
        ) as reader:
            return (await reader.getone()).value

    return asyncio.run(asyncio.wait_for(run(), DEADLINE_S)).decode()


def with_kcat(printed: Printed, topic: str) -> str:
    kcat = shlex.split(printed.lines["kcat"])
    output_of(*kcat, "-P", "-t", topic, stdin="hello\n")
    return output_of(*kcat, "-Xauto.offset.reset=earliest", "-c1", "-G", topic, topic)


def with_java(printed: Printed, topic: str) -> str:
    if reason := apache_kafka.missing():
        pytest.skip(reason)
    file = shlex.split(printed.lines["Java"])[-1]
    return output_of(*apache_kafka.JAVA, HERE / "SecuredClient.java", file, topic)


def with_kafkajs(printed: Printed, topic: str) -> str:
    if not (programs.NODE_MODULES / "kafkajs").exists():
        pytest.skip("kafkajs is not installed: `make test` installs it")
    return output_of(*programs.node_command(HERE / "secured_client.js"), printed.file, topic)


def with_franz_go(printed: Printed, topic: str) -> str:
    """Its compilation takes a minute, so the default tier needs `make clients` first."""
    if not (shutil.which("go") and (is_long() or (programs.CACHE / "franz-go").exists())):
        pytest.skip("franz-go is not compiled: `make clients` does that")
    module = programs.HERE / "franz-go"
    subprocess.run(["go", "build", "-C", module, "./..."], check=True)  # without a deadline
    return output_of("go", "run", "-C", module, "./secured", printed.file, topic)


@pytest.mark.long_except(
    "*confluent", "*kafka_python", "*aiokafka", "*kcat", "*kafkajs", "*franz_go"
)
@pytest.mark.parametrize(
    "write_and_read",
    [
        *(with_minikafka, with_confluent, with_kafka_python, with_aiokafka),
        *(with_kcat, with_java, with_kafkajs, with_franz_go),
    ],
)
def test_a_client_writes_and_reads_in_a_group(printed: Printed, write_and_read):
    topic = write_and_read.__name__
    with sync.AdminClient(**printed.keywords) as admin:
        admin.create_topics([NewTopic(topic, 1)])
        assert write_and_read(printed, topic) == "hello"
        assert [each.offset for each in admin.list_group_offsets(topic).values()] == [1]
