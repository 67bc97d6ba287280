"""Apache Kafka itself: a node of it, and its readers. `make kafka` fetches the jars.

Where they or Java are missing, `missing()` says so, and the tests that need them are skipped.
"""

import base64
import os
import shutil
import socket
import subprocess
from collections.abc import Sequence
from io import BytesIO
from pathlib import Path
from struct import Struct
from typing import Any, NamedTuple

from confluent_kafka.admin import AdminClient
from kio.schema.api_versions.v3.request import ApiVersionsRequest
from kio.schema.api_versions.v3.response import ApiVersionsResponse
from kio.schema.request_header.v2.header import RequestHeader
from kio.schema.update_features.v1.request import FeatureUpdateKey, UpdateFeaturesRequest
from kio.serial import entity_reader, entity_writer
from kio.static.primitive import i8, i16, i32

from minikafka.hosting.layout import HOST
from minikafka.testing.ports import ReservedPorts

from ..support.waiting import DEADLINE_S, block_until
from .json_program import JsonProgram
from .secure_listeners import SecureListeners

LIB = Path(os.environ.get("KAFKA_LIB") or Path.home() / ".cache/minikafka/apache-kafka-4.4.0")
"""The directory with the jars; the Makefile has the same default."""
CLASSPATH = f"{LIB}/*"
TOOLS = Path(__file__).with_name("KafkaTools.java")
CONNECT_EVERY_MS = 100
UPGRADE, SAFE_DOWNGRADE = 1, 2
SIZE = Struct(">i")
CORRELATION_ID = Struct(">i")
ERROR_CODE = Struct(">ixih")
"""Correlation id, tagged fields, throttle time and error code of a response."""

GROUP_SETTINGS = {
    "group.consumer.min.heartbeat.interval.ms": "100",
    "group.share.min.heartbeat.interval.ms": "100",
    "group.share.min.record.lock.duration.ms": "1000",
    "group.share.max.record.lock.duration.ms": "600000",
}
"""Wider limits for group configs, so that tests need not wait."""

JAVA = ("java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xmx512m", "-cp", CLASSPATH)


def missing() -> str | None:
    """Why Apache Kafka cannot run here; None if it can."""
    if shutil.which("javac") is None:
        return "no Java compiler is installed (Debian: apt-get install default-jdk-headless)"
    if not any(LIB.glob("kafka-streams-*.jar")):
        return f"no jars of Apache Kafka in {LIB}: run `make kafka`"
    return None


class ApacheKafka:
    """A node of Apache Kafka: broker and controller on free ports of 127.0.0.1."""

    def __init__(
        self,
        directory: Path,
        java: Sequence[str] = JAVA,
        *,
        is_secure: bool = False,
        more_listeners: Sequence[str] = (),
        joins: ApacheKafka | None = None,
        node_id: int = 1,
        ports: Sequence[int] = (),
        **settings: str,
    ) -> None:
        """`settings` are added to its server.properties, with underscores for dots.

        `is_secure` adds the listeners of `secure`, and an authorizer. A node that `joins` another
        one is only a broker, and has the id 2. `ports` are those for clients and of the controller.
        """
        self._java = java
        self._ports = ReservedPorts(2)  # Kept for the next start.
        ports = ports or self._ports.numbers
        self.bootstrap_servers, controller = (f"{HOST}:{port}" for port in ports)
        self.data_dir = directory / "data"
        self.log_file = directory / "output.txt"
        self._properties = directory / "server.properties"
        self.data_dir.mkdir(parents=True)
        self._voters: str = joins._voters if joins else f"{node_id}@{controller}"
        node_id = 2 if joins else node_id
        listeners = [f"PLAINTEXT://{self.bootstrap_servers}"]
        if not joins:
            listeners.append(f"CONTROLLER://{controller}")
        listeners += more_listeners
        if is_secure:
            self.secure = SecureListeners(directory)
            listeners += self.secure.listeners()
            settings |= self.secure.settings()
        _write_properties(
            self.data_dir / "meta.properties",
            {"version": "1", "cluster.id": "bWluaWthZmthLXRlc3RzIQ", "node.id": str(node_id)},
        )
        _write_properties(
            self._properties,
            {
                "process.roles": "broker" if joins else "broker,controller",
                "node.id": str(node_id),
                "controller.quorum.voters": self._voters,
                "controller.listener.names": "CONTROLLER",
                "listeners": ",".join(listeners),
                "log.dirs": str(self.data_dir),
                "offsets.topic.num.partitions": "1",
                "offsets.topic.replication.factor": "1",
                "transaction.state.log.num.partitions": "1",
                "transaction.state.log.replication.factor": "1",
                "transaction.state.log.min.isr": "1",
                "transaction.abort.timed.out.transaction.cleanup.interval.ms": "100",
                "share.coordinator.state.topic.num.partitions": "1",
                "share.coordinator.state.topic.replication.factor": "1",
                "share.coordinator.state.topic.min.isr": "1",
                "group.initial.rebalance.delay.ms": "0",
                "log.retention.ms": "-1",  # Tests write records with old timestamps.
                **{name.replace("_", "."): value for name, value in settings.items()},
            },
        )
        self._process: subprocess.Popen[bytes] | None = None

    def start(self) -> ApacheKafka:
        """Start, and return when it answers clients."""
        command = [*self._java, "kafka.Kafka", str(self._properties)]
        with self.log_file.open("ab") as log:
            self._process = subprocess.Popen(command, stdout=log, stderr=log)
        settings = {"bootstrap.servers": self.bootstrap_servers, "log_level": 0}
        settings["reconnect.backoff.max.ms"] = CONNECT_EVERY_MS
        AdminClient(settings).list_topics(timeout=DEADLINE_S)
        return self

    @property
    def pid(self) -> int:
        """The process id of the running node."""
        assert self._process is not None
        return self._process.pid

    def set_feature(self, name: str, level: int) -> None:
        """Finalize another level of a feature (KIP-584); 0 removes it."""
        errors = [self._update_feature(name, level, kind) for kind in (UPGRADE, SAFE_DOWNGRADE)]
        if all(errors):
            raise ValueError(f"{name} cannot have level {level}: errors {errors}")
        block_until(lambda: self._feature_level(name) == level)  # The controller knows it first.

    def _update_feature(self, name: str, level: int, upgrade_type: int) -> int:
        """Return the error code of an UpdateFeatures request."""
        update = FeatureUpdateKey(
            feature=name, max_version_level=i16(level), upgrade_type=i8(upgrade_type)
        )
        response = self._call(UpdateFeaturesRequest(feature_updates=(update,)))
        return ERROR_CODE.unpack_from(response)[-1]

    def _feature_level(self, name: str) -> int:
        """Return the finalized level of a feature that the broker reports."""
        request = ApiVersionsRequest(client_software_name="tests", client_software_version="1")
        response, _ = entity_reader(ApiVersionsResponse)(self._call(request), CORRELATION_ID.size)
        levels = {each.name: each.max_version_level for each in response.finalized_features}
        return levels.get(name, 0)

    def _call(self, request: Any) -> bytes:
        """Send a request, and return the response from its correlation id on."""
        header = RequestHeader(
            request_api_key=request.__api_key__,
            request_api_version=request.__version__,
            correlation_id=i32(0),
            client_id=None,
        )
        frame = BytesIO()
        entity_writer(RequestHeader)(frame, header)
        entity_writer(type(request))(frame, request)
        host, port = self.bootstrap_servers.split(":")
        with socket.create_connection((host, int(port)), DEADLINE_S) as connection:
            connection.sendall(SIZE.pack(len(frame.getvalue())) + frame.getvalue())
            with connection.makefile("rb") as received:
                (size,) = SIZE.unpack(received.read(SIZE.size))
                return received.read(size)

    def send_signal(self, number: int) -> None:
        """Send a signal to the running node, without waiting for its effect."""
        os.kill(self.pid, number)

    def shut_down(self) -> None:
        """SIGTERM: a clean shutdown, which completes the files."""
        assert self._process is not None
        self._process.terminate()
        self._process.wait(DEADLINE_S)

    def stop(self) -> None:
        """SIGKILL: its data are not needed any more."""
        if self._process is not None:
            self._process.kill()
            self._process.wait(DEADLINE_S)


def _write_properties(path: Path, properties: dict[str, str]) -> None:
    path.write_text("".join(f"{name}={value}\n" for name, value in properties.items()))


class JavaRecord(NamedTuple):
    """A record as the Java consumer gives it; `timestamp_type` is CreateTime or LogAppendTime."""

    offset: int
    timestamp: int
    timestamp_type: str
    key: bytes | None
    value: bytes | None
    headers: tuple[tuple[str, bytes | None], ...]


class KafkaTools(JsonProgram):
    """Kafka's Java consumer and command line tools, in one JVM (KafkaTools.java)."""

    def __init__(self) -> None:
        super().__init__([*JAVA, str(TOOLS)])

    def consume(self, bootstrap: str, topic: str, partition: int = 0) -> list[JavaRecord]:
        """All records of a partition."""
        answer = self.ask(consume=topic, partition=partition, bootstrap=bootstrap)
        return [
            JavaRecord(
                each["offset"],
                each["timestamp"],
                each["type"],
                _bytes(each["key"]),
                _bytes(each["value"]),
                tuple((name, _bytes(value)) for name, value in each["headers"]),
            )
            for each in answer["records"]
        ]

    def run(self, tool: str, *options: str) -> list[str]:
        """The lines that a class of org.apache.kafka.tools prints; raises ProgramError."""
        return self.ask(tool=tool, options=options)["lines"]

    def dump(self, path: Path) -> list[str]:
        """The lines that DumpLogSegments prints of a segment's file; of a .log with its records."""
        return self.run("DumpLogSegments", "--deep-iteration", "--files", str(path))

    def transactions(self, bootstrap: str, *arguments: str) -> list[dict[str, str]]:
        """Return the rows of the table that `kafka-transactions` prints, by column."""
        lines = self.run("TransactionsCommand", "--bootstrap-server", bootstrap, *arguments)
        columns, *rows = (line.split("\t") for line in lines)
        names = [each.strip() for each in columns]
        return [dict(zip(names, map(str.strip, row), strict=True)) for row in rows]


def _bytes(text: str | None) -> bytes | None:
    return None if text is None else base64.b64decode(text)
