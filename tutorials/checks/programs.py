"""From chapter 4 on: the reader's file as a process, and connections to it.

The checks send the requests of Kafka's clients, in the versions that the chapters use. A slow
machine must not change their verdict: they never demand speed, except that an event which has to
happen happens within DEADLINE_S.
"""

import contextlib
import os
import re
import selectors
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Generator
from pathlib import Path
from random import sample
from typing import Any, Final, Self

from ...hosting.system.processes import ChildProcess
from ...hosting.system.signals import SIGCONT, SIGSTOP
from ...protocol.api import api_name, response_class
from ...protocol.api.api_versions import ApiVersionsRequest
from ...protocol.api.fetch import FetchRequest
from ...protocol.api.find_coordinator import FindCoordinatorRequest
from ...protocol.api.heartbeat import HeartbeatRequest
from ...protocol.api.init_producer_id import InitProducerIdRequest
from ...protocol.api.join_group import JoinGroupRequest
from ...protocol.api.leave_group import LeaveGroupRequest
from ...protocol.api.list_offsets import (
    ListOffsetsRequest,
)
from ...protocol.api.metadata import MetadataRequest
from ...protocol.api.offset_commit import (
    OffsetCommitRequest,
)
from ...protocol.api.offset_fetch import OffsetFetchRequest
from ...protocol.api.offset_for_leader_epoch import OffsetForLeaderEpochRequest
from ...protocol.api.produce import ProduceRequest
from ...protocol.api.sync_group import SyncGroupRequest
from ...protocol.codec import decode, encode
from ...protocol.errors import ErrorCode
from ...protocol.header import RequestStart, encode_request, has_flexible_request_header
from ...protocol.primitives import ProtocolError
from ...protocol.schema import schema_of
from ..support.stages import TASKS
from .disk import cut_power
from .fields import first_bad_field
from .functions import POLL_S, kill, lines_in_stack, start_child, with_line
from .loops import EndlessLoop
from .missing import Missing, expect

HOST: Final = "127.0.0.1"
CHILD: Final = f"{__package__}.child"
DEADLINE_S: Final = 20.0
START_DEADLINE_S: Final = 20.0
FOREVER_MS: Final = 600_000
"""A timeout in a request that no check waits for."""
PORTS: Final = range(20_000, 32_768)
"""The system gives higher ones to programs that need any port."""
OUTPUT_CHARACTERS: Final = 40_000
"""The part of a broker's output that is kept: its end."""
CHUNK_BYTES: Final = 65536
MAX_RESPONSE_BYTES: Final = 10_000_000
CORRELATION_ID: Final = 7
WAIT_HINT: Final = "Look for a wait that never ends."
SLEEP_HINT: Final = (
    "`time.sleep` keeps the lock, and so blocks all other requests. "
    "Wait with `changed.wait_for`, which releases it."
)
VERSIONS: Final[dict[type, int]] = {
    ApiVersionsRequest: 0,
    MetadataRequest: 4,
    ProduceRequest: 3,
    InitProducerIdRequest: 0,
    FetchRequest: 4,
    ListOffsetsRequest: 1,
    FindCoordinatorRequest: 0,
    OffsetCommitRequest: 2,
    OffsetFetchRequest: 1,
    JoinGroupRequest: 0,
    SyncGroupRequest: 0,
    HeartbeatRequest: 0,
    LeaveGroupRequest: 0,
    OffsetForLeaderEpochRequest: 2,
}
"""The version of each request that the chapters use."""


def free_port() -> int:
    """Return a free port, which no other program gets by chance before the broker uses it."""
    for port in sample(PORTS, 100):
        with contextlib.suppress(OSError), socket.create_server((HOST, port)):
            return port
    raise OSError(f"no port from {PORTS[0]} to {PORTS[-1]} can be opened")


class ReaderBroker:
    """A reader's file as a process."""

    def __init__(self, file: Path, directory: Path, *options: str) -> None:
        self.port = free_port()
        self.file = file
        self.directory = directory
        self.options = options
        self._journal = str(directory / f"flushes-{self.port}")
        self._process: ChildProcess | None = None
        self._reader: threading.Thread | None = None
        self._output = ""

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:  # Also Ctrl-C.
            self.kill()
            raise
        return self

    def __exit__(self, *error: object) -> None:
        self.kill()

    @property
    def bootstrap_servers(self) -> str:
        """The address for clients, as HOST:PORT."""
        return f"{HOST}:{self.port}"

    @property
    def data_dir(self) -> Path:
        """The directory with the files of the broker."""
        return self.directory / f"data-{self.port}"

    def start(self) -> None:
        """Start the reader's file, and wait until it accepts connections."""
        arguments = [self._journal, str(self.file), str(self.port), *self.options]
        process = self._process = start_child(
            ["-u", "-P", "-m", CHILD, *arguments], cwd=self.directory, stdout=subprocess.PIPE
        )
        reader = threading.Thread(target=self._read_output, args=(process,), daemon=True)
        self._reader = reader
        reader.start()
        shown = " ".join(["python", self.file.name, str(self.port), *self.options])
        deadline = time.monotonic() + START_DEADLINE_S
        while not self._listens():
            if process.poll() is not None:
                self.kill()
                hint = self.last_words() or "Listen on the port in sys.argv[1], and do not return."
                raise Missing(f"`{shown}` ends at once.", hint)
            if time.monotonic() > deadline:
                self.kill()
                problem = f"`{shown}` does not listen on port {self.port}."
                raise Missing(problem, "The port is in sys.argv[1]. Listen on 127.0.0.1.")
            time.sleep(POLL_S)

    def kill(self) -> None:
        """Kill the process with SIGKILL, like a crash."""
        if self._process is not None:
            kill(self._process)
            self._process = None
        if self._reader is not None:
            self._reader.join(DEADLINE_S)

    def restart(self, *options: object) -> None:
        """Kill the process if it runs, and start it with these options after its port."""
        self.kill()
        self.options = tuple(map(str, options))
        self.start()

    def cut_power(self) -> None:
        """Kill the process, and discard what it has not flushed to the disk."""
        self.kill()
        cut_power(self.directory, self._journal)

    def expect_no_exception(self) -> None:
        """Raise Missing if a thread other than that of a connection has died."""
        if "Exception in thread" in self._output:
            problem = "A thread of the broker ends with an exception."
            with contextlib.suppress(Missing):  # The error below says more.
                wait_until(self._has_whole_traceback, problem, "")
            self.kill()
            raise Missing(problem, self.last_words())

    @contextlib.contextmanager
    def paused(self) -> Generator[None]:
        """Stop its process for a while, as if the machine were overloaded."""
        assert self._process is not None
        self._process.send_signal(SIGSTOP)
        try:
            yield
        finally:
            self._process.send_signal(SIGCONT)

    def last_words(self) -> str:
        """Return a sentence with the last line of its output; for an exception, also its place."""
        if loop := re.search(rf"\.{EndlessLoop.__name__}: (.+)", self._output):
            return loop[1]  # These sentences are ours, and have translations.
        lines = [line for line in self._output.splitlines() if line.strip(" -\t")]
        if not lines:
            return ""
        sentence = f"Its output ends with: {lines[-1].strip()[:200]}"
        places = re.findall(rf'  File "{re.escape(str(self.file))}", line (\d+)', self._output)
        ends_with_traceback = lines[-2:-1] and lines[-2].startswith("  ")
        return f"{sentence} (see line {places[-1]})" if places and ends_with_traceback else sentence

    def stop_and_explain(self, hint: str) -> str:
        """End a broker that hangs; return the hint, or a better one, and the reader's line."""
        if self._process is not None and self._process.stdin is not None:
            self._process.stdin.close()  # See child.py.
            with contextlib.suppress(subprocess.TimeoutExpired):
                self._process.wait(DEADLINE_S)
        self.kill()
        tasks = (each.rpartition(".")[2] for names in TASKS.values() for each in names)
        lines = lines_in_stack(self._output, self.file, "|".join(tasks))
        source = dict(enumerate(self.file.read_bytes().splitlines(), 1))
        sleeps = [each for each in lines if b"sleep(" in source.get(each, b"")]
        return with_line(SLEEP_HINT, sleeps) if sleeps else with_line(hint, lines)

    def ask(self, request: Any, hint: str = WAIT_HINT) -> Any:
        """Send a request on a new connection, and return the response; see `receive`."""
        with Connection(self) as connection:
            connection.send(request)
            return connection.receive(hint)

    def _has_whole_traceback(self) -> bool:
        """Return whether a thread's traceback has its last line, which is not indented."""
        traceback = self._output.rpartition("Exception in thread")[2]
        return re.search(r"\n  .*\n\S.*\n", traceback) is not None

    def _listens(self) -> bool:
        with contextlib.suppress(OSError), socket.create_connection((HOST, self.port), DEADLINE_S):
            return True
        return False

    def _read_output(self, process: ChildProcess) -> None:
        assert process.stdout is not None
        with process.stdout as output:
            while chunk := os.read(output.fileno(), CHUNK_BYTES):
                text = self._output + chunk.decode(errors="replace")
                self._output = text.replace("\r\n", "\n")[-OUTPUT_CHARACTERS:]


class Connection:
    """A connection to a reader's broker. Whatever goes wrong on it is Missing."""

    def __init__(self, broker: ReaderBroker) -> None:
        self._broker = broker
        self._name = ""
        self._response: tuple[type[Any], int] = (object, 0)
        try:
            self._socket = socket.create_connection((HOST, broker.port), DEADLINE_S)
        except OSError as error:
            hint = broker.last_words() or "It has to serve several clients, one after the other."
            raise Missing("The broker does not accept another connection.", hint) from error

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        self._socket.close()

    def send(self, request: Any, version: int | None = None) -> None:
        """Send a request, in the chapters' version unless another one is given."""
        self.send_bytes(self.frame(request, version))

    def send_bytes(self, data: bytes) -> None:
        """Send a part of what `frame` returns."""
        with contextlib.suppress(OSError):  # `receive` reports a closed connection.
            self._socket.sendall(data)

    def frame(self, request: Any, version: int | None = None) -> bytes:
        """Return the bytes of a request, and expect its kind of response from now on."""
        cls = request.__class__
        key = schema_of(cls).key
        used = VERSIONS[cls] if version is None else version
        self._name = f"{api_name(key)} (API {key}, version {used})"
        response = response_class(key)
        assert response is not None
        self._response = response, VERSIONS[cls]
        start = RequestStart(key, used, CORRELATION_ID)
        chunks = encode_request(
            encode(request, used), start, "check", has_flexible_request_header(cls, used)
        )
        return b"".join(chunks)

    def receive(self, hint: str = WAIT_HINT) -> Any:
        """Return the response. The hint is for the case that it does not arrive."""
        size = int.from_bytes(self._read(4, hint), signed=True)
        if not 4 <= size <= MAX_RESPONSE_BYTES:
            problem = f"The response to {self._name} starts with the length {size}."
            raise Missing(problem, "A response starts with the number of bytes that follow.")
        frame = self._read(size, hint)
        if int.from_bytes(frame[:4]) != CORRELATION_ID:
            problem = f"The response to {self._name} does not repeat the id of the request."
            raise Missing(problem, "After the length comes the correlation id from the request.")
        cls, version = self._response
        try:
            response, end = decode(cls, memoryview(frame), version, 4)
        except ProtocolError as error:
            reason = first_bad_field(cls, version, frame[4:]) or error
            problem = f"The response to {self._name} cannot be read: {reason}."
            raise Missing(problem, self._fields_hint()) from error
        if end != size:
            problem = f"The response to {self._name} has {size - end} bytes after its last field."
            raise Missing(problem, self._fields_hint())
        return response

    def is_answered_after_its_end(self) -> bool:
        """Send nothing more, and return whether the broker responds instead of disconnecting."""
        with contextlib.suppress(OSError):
            self._socket.shutdown(socket.SHUT_WR)
            return bool(self._receive_some(1))
        return False

    def _fields_hint(self) -> str:
        return f"`minikafka api {self._name.split()[0]}` lists the fields of each version."

    def _receive_some(self, max_bytes: int) -> bytes:
        """Call `recv`, but wait in steps of POLL_S; raises TimeoutError after DEADLINE_S."""
        deadline = time.monotonic() + DEADLINE_S
        with selectors.DefaultSelector() as selector:
            selector.register(self._socket, selectors.EVENT_READ)
            while not selector.select(POLL_S):
                if time.monotonic() > deadline:
                    raise TimeoutError
        return self._socket.recv(max_bytes)

    def _read(self, count: int, hint: str) -> bytes:
        data = b""
        try:
            while len(data) < count:
                chunk = self._receive_some(count - len(data))
                if not chunk:
                    raise ConnectionError
                data += chunk
        except TimeoutError:
            problem = f"The broker does not answer {self._name} within {DEADLINE_S:g} seconds."
            raise Missing(problem, self._broker.stop_and_explain(hint)) from None
        except ConnectionError:
            time.sleep(0.1)  # The broker may still be writing the reason.
            self._broker.kill()  # Then all that it has written is read.
            hint = self._broker.last_words() or "Write a function for it, and add it to APIS."
            raise Missing(f"The broker closes the connection after {self._name}.", hint) from None
        return data


def wait_until(condition: Callable[[], object], problem: str, hint: str) -> None:
    """Wait until a condition holds; raises Missing after DEADLINE_S."""
    deadline = time.monotonic() + DEADLINE_S
    while not condition():
        expect(time.monotonic() < deadline, problem, hint)
        time.sleep(POLL_S)


def require(broker: ReaderBroker, *requests: type) -> None:
    """Raise Missing unless ApiVersions lists these requests, in the chapters' versions."""
    response = broker.ask(ApiVersionsRequest())
    served = {each.api_key: (each.min_version, each.max_version) for each in response.api_keys}
    for cls in requests:
        key, version = schema_of(cls).key, VERSIONS[cls]
        first, last = served.get(key, (0, -1))
        expect(
            first <= version <= last,
            f"ApiVersions does not list {api_name(key)} (API {key}, version {version}).",
            "It has to list all of APIS. `minikafka tutorial start --exercise` adds a chapter.",
        )


def expect_success(error_code: int, what: str, hint: str = "Without an error, return 0.") -> None:
    """Raise Missing if a response contains an error."""
    if error_code != 0:
        names = {each.value: each.name for each in ErrorCode}
        name = names.get(error_code, "an unknown one")
        raise Missing(f"{what} returns error {error_code} ({name}).", hint)
