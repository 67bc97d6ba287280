"""Debezium writes each new row of PostgreSQL once, while nodes and Kafka Connect are killed.

Connect runs in distributed mode with exactly-once sources, so its group, its configs and the
position in the database's log are all in the cluster.
"""

import json
from collections import Counter
from collections.abc import Iterator
from contextlib import closing
from http import HTTPStatus
from http.client import HTTPConnection
from pathlib import Path

import psycopg
import pytest

from minikafka.hosting.layout import HOST
from minikafka.testing.ports import ReservedPorts

from ..support.agreement import Cluster
from ..support.postgres import NAME, Postgres, running_postgres
from ..support.waiting import DEADLINE_S
from .copies import COPIES, Trial
from .java import Java

CONNECT = "org.apache.kafka.connect.cli.ConnectDistributed"
WORKER = """\
bootstrap.servers={bootstrap_servers}
listeners=http://{host}:{port}
group.id=connect
config.storage.topic=connect-configs
offset.storage.topic=connect-offsets
offset.storage.partitions=3
status.storage.topic=connect-status
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
exactly.once.source.support=enabled
plugin.discovery=service_load
# By default, the task of a killed worker is not assigned again for five minutes.
scheduled.rebalance.max.delay.ms=0
"""
CONNECTOR = {
    "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
    "exactly.once.support": "required",
    "plugin.name": "pgoutput",
    "database.hostname": HOST,
    "database.user": NAME,
    "database.dbname": NAME,
    "topic.prefix": "database",
    # Reduce each change to the number in its new row, and send it to the topic of the copies.
    "transforms": "row,number,topic",
    "transforms.row.type": "org.apache.kafka.connect.transforms.ExtractField$Value",
    "transforms.row.field": "after",
    "transforms.number.type": "org.apache.kafka.connect.transforms.ExtractField$Value",
    "transforms.number.field": "number",
    "transforms.topic.type": "org.apache.kafka.connect.transforms.RegexRouter",
    "transforms.topic.regex": r"database\.public\.numbers",
    "transforms.topic.replacement": COPIES,
}


@pytest.fixture
def postgres() -> Iterator[Postgres]:
    """A server whose log has the details that Debezium needs."""
    with running_postgres() as server:
        with connect(server) as connection:
            connection.execute("ALTER SYSTEM SET wal_level = logical")
        server.crash()
        server.start()
        yield server


@pytest.fixture
def trial(cluster: Cluster, postgres: Postgres) -> Iterator[Trial]:
    """A trial that inserts its numbers into a table."""
    with connect(postgres) as connection:
        connection.execute("CREATE TABLE numbers (number integer PRIMARY KEY)")

        def insert(number: int) -> None:
            connection.execute("INSERT INTO numbers VALUES (%s)", [number])

        with closing(Trial(cluster, insert)) as trial:
            yield trial


def connect(server: Postgres) -> psycopg.Connection:
    return psycopg.connect(host=HOST, port=server.port, user=NAME, dbname=NAME, autocommit=True)


def put_connector(port: int, postgres: Postgres) -> bool:
    """Create the connector; return False if Connect is not ready for that yet."""
    body = json.dumps(CONNECTOR | {"database.port": postgres.port})
    with closing(HTTPConnection(HOST, port, timeout=DEADLINE_S)) as http:
        try:
            http.request(
                "PUT", "/connectors/rows/config", body, {"Content-Type": "application/json"}
            )
        except ConnectionRefusedError:
            return False
        response = http.getresponse()
        assert response.status != HTTPStatus.BAD_REQUEST, response.read()
        return response.status in (HTTPStatus.OK, HTTPStatus.CREATED)


def test_each_row_is_copied_once_while_nodes_and_connect_are_killed(
    cluster: Cluster, postgres: Postgres, trial: Trial, tmp_path: Path
):
    java, ports = Java("debezium", tmp_path), ReservedPorts(1)
    [port] = ports.numbers
    properties = tmp_path / "worker.properties"
    properties.write_text(
        WORKER.format(bootstrap_servers=cluster.bootstrap_servers, host=HOST, port=port)
    )
    with java.run(CONNECT, properties) as worker:
        worker.wait_until(lambda: put_connector(port, postgres))
        trial.kill_each_node(worker)

    with java.run(CONNECT, properties) as worker:
        trial.wait_for_progress(worker)
        trial.wait_for_all(worker)
    assert trial.count() == Counter(range(trial.written))
