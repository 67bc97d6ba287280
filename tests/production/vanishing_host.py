"""The program of `test_vanishing_host.py`: `python -m tests.production.vanishing_host DIRECTORY`.

It leaves these files, each with a number in each line:

    acknowledged, stored   the records that confluent-kafka has written, and those that it has read
    accepted, done         the jobs that were enqueued, and those that the worker has run
"""

import itertools
import os
import runpy
import subprocess
import sys
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import confluent_kafka

from minikafka import KafkaError, NewTopic, read_client_config
from minikafka.sync import AdminClient

from ..support.waiting import DEADLINE_S, block_until, carry_out
from .closed_network import ClosedNetwork

HOSTS = {1: "node1", 2: "node2", 3: "node3"}
SERVERS = ",".join(f"{host}:9092" for host in HOSTS.values())
MINIKAFKA = sys.executable, "-m", "minikafka.cli.main"
CLIENT_CONFIG = "node1/security/client.properties"
PARTITIONS = 3
BATCH = 30
"""So many records and jobs must get through before the faults, and again while they last."""
APPLICATION = """
from minikafka.tasks import Queue

queue = Queue("jobs", enqueue_timeout_s=15)

@queue.task(name="job")
def job(number):
    with open("done", "a") as file:
        file.write(f"{number}\\n")
"""


def note(file: str, number: int) -> None:
    with open(file, "a") as lines:
        lines.write(f"{number}\n")


def numbers(file: Path | str) -> list[int]:
    return [*map(int, Path(file).read_text().split())] if os.path.exists(file) else []


def minikafka(arguments: str) -> None:
    subprocess.check_call([*MINIKAFKA, *arguments.split()])


def start_cluster(network: ClosedNetwork) -> dict[str, str]:
    """Start three secured nodes, and return the settings of a client."""
    voters = ",".join(f"{node_id}@{host}:19092" for node_id, host in HOSTS.items())
    for node_id, host in HOSTS.items():
        minikafka(f"certificate {host} --authority authority --to {host}/security")
        options = (
            f"--secure --node-id {node_id} --data-dir {host} --voters {voters} "
            f"--listen 0.0.0.0:9092 --controller-listen 0.0.0.0:19092 --advertise {host}:9092"
        )
        network.start(host, *MINIKAFKA, "serve", *options.split())
    block_until(Path(CLIENT_CONFIG).exists)
    os.environ.update(MINIKAFKA_CLIENT_CONFIG=CLIENT_CONFIG, MINIKAFKA_BOOTSTRAP=SERVERS)
    minikafka(f"cluster-info --wait {DEADLINE_S:.0f}")
    return read_client_config(CLIENT_CONFIG) | {"bootstrap.servers": SERVERS}


def write_records(settings: dict[str, str], goes_on: Callable[[], bool]) -> None:
    """Write to the partitions in turn, so that progress needs all of them."""
    producer = confluent_kafka.Producer(
        settings | {"enable.idempotence": True, "socket.timeout.ms": 10_000}
    )

    def delivered(error: object, record: confluent_kafka.Message) -> None:
        if error is None:
            note("acknowledged", int(record.value()))

    for number in itertools.takewhile(lambda _: goes_on(), itertools.count()):
        producer.produce("orders", str(number), partition=number % PARTITIONS, callback=delivered)
        producer.flush(DEADLINE_S)


def enqueue_jobs(goes_on: Callable[[], bool]) -> None:
    job = runpy.run_path("application.py")["job"]
    for number in itertools.takewhile(lambda _: goes_on(), itertools.count()):
        with suppress(KafkaError):
            job.enqueue(number)
            note("accepted", number)


def wait_for_progress() -> None:
    goals = {file: len(numbers(file)) + BATCH for file in ("acknowledged", "accepted", "done")}

    def stalled() -> list[str]:
        return [file for file, goal in goals.items() if len(numbers(file)) < goal]

    block_until(lambda: not stalled(), stalled)


def read_records(settings: dict[str, str]) -> None:
    consumer = confluent_kafka.Consumer(settings | {"group.id": "g", "enable.partition.eof": True})
    unread = set(range(PARTITIONS))
    consumer.assign([confluent_kafka.TopicPartition("orders", each, 0) for each in unread])
    while unread:
        record = consumer.poll(DEADLINE_S)
        if error := record.error():
            assert error.code() == confluent_kafka.KafkaError._PARTITION_EOF, error
            unread.discard(record.partition())
        else:
            note("stored", int(record.value()))


def main() -> None:
    network, stop = ClosedNetwork([*HOSTS.values(), "worker"]), threading.Event()
    settings = start_cluster(network)
    Path("application.py").write_text(APPLICATION)
    with AdminClient.from_config(settings) as admin, ThreadPoolExecutor() as threads:
        block_until(lambda: len(admin.describe_cluster().brokers) == len(HOSTS))
        carry_out(lambda: admin.create_topics([NewTopic("orders", PARTITIONS, len(HOSTS))]))
        network.start("worker", *MINIKAFKA, "worker", "application:queue")
        writing = threads.submit(write_records, settings, lambda: not stop.wait(0.02))
        enqueuing = threads.submit(enqueue_jobs, lambda: not stop.wait(0.05))
        try:
            wait_for_progress()
            controller = HOSTS[admin.describe_quorum().leader_id]
            network.name_servers[0].is_dead = True
            network.unplug(controller)
            wait_for_progress()
        finally:
            stop.set()
            writing.result()
            enqueuing.result()
    assert network.name_servers[0].ignored_queries
    block_until(lambda: {*numbers("accepted")} <= {*numbers("done")})
    survivors = ",".join(f"{host}:9092" for host in HOSTS.values() if host != controller)
    read_records(settings | {"bootstrap.servers": survivors})


if __name__ == "__main__":
    os.chdir(sys.argv[1])
    main()
