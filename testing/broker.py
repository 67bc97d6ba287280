"""A broker as a child process: `minikafka serve` on 127.0.0.1.

    with Broker("-c", "num.partitions=3") as broker:
        producer = Producer(bootstrap_servers=broker.bootstrap_servers)

A broker keeps its port after a restart, so that clients find it again. It stops when its parent
exits. The methods block: where an event loop has to run, call them with `asyncio.to_thread`.
"""

import asyncio
import atexit
import contextlib
import os
import signal
import subprocess
import threading
from collections.abc import Callable, Generator, Iterable, Mapping
from pathlib import Path
from re import compile
from typing import TYPE_CHECKING, Final, Self

from ..broker.log import ownership
from ..hosting.interpreter import PYTHON_VARIABLES
from ..hosting.layout import HOST
from ..hosting.real_time import monotonic_s
from ..hosting.system.processes import CAN_FORK, ChildProcess
from ..hosting.system.signals import SIGCONT, SIGKILL, SIGSTOP
from ..tasks.kit_brokers import note_kit_broker
from .directories import new_directory, remove_directory, working_directory
from .faults import Faults
from .forked_process import BrokerFailed, ForkedProcess
from .own_options import OwnOptions
from .ports import ReservedPorts, check_localhost
from .state import ControlledKafka

if TYPE_CHECKING:
    from .json_client import JsonClient

START_TIMEOUT_S: Final = 60.0
STOP_TIMEOUT_S: Final = 60.0
LOG_TAIL_CHARACTERS: Final = 2000
CHILD: Final = Path(__file__).with_name("child.py")
TEST_PORT_LINE: Final = compile(r"minikafka test port: (\S+)")
SECURE: Final = "--secure"
READY_LINE: Final = compile(r"minikafka node \d+ ready: clients \S+:(\d+)")

type OnLine = Callable[[int, str], None]
"""Receives a broker's node id and a line of its log, in another thread."""


class Broker(ControlledKafka):
    """One `minikafka serve` process, and its data."""

    def __init__(
        self,
        *options: str,
        data_dir: Path | str | None = None,
        node_id: int = 1,
        port: int = 0,
        controller_port: int = 0,
        on_line: OnLine | None = None,
        environment: Mapping[str, str] = {},
        has_test_port: bool = False,
        has_metrics: bool = False,
    ) -> None:
        """`options` are those of `minikafka serve`. Port 0 takes a free one.

        `-c listen`, `-c controller.listen` and, without `data_dir`, `-c node.id` replace
        the defaults of the ports and the id. An option of -c without effect is a ValueError.

        Without `data_dir` the data is in a temporary directory, which `close` removes; records are
        then acknowledged without fsync. The log is in a file beside the data directory, unless
        `on_line` receives it.

        The broker gets the variables of this process, except those that set options of a broker,
        and `environment`. With `environment` it is a process like that of `minikafka serve`: it
        starts more slowly, and has a test port only with `has_test_port`. `has_metrics` needs the
        package prometheus-client.
        """
        own = OwnOptions(options, ["metrics"] if has_metrics else [])
        if node_id == 1 and not data_dir:  # Existing data would belong to node 1.
            node_id = own.take_node_id()
        port = port or own.take_port("listen")
        controller_port = controller_port or own.take_port("controller.listen")
        own.require_all_taken()
        self._temporary = None if data_dir else new_directory()
        self._directory = working_directory()
        """The base of relative paths, also after a test has changed the working directory."""
        self.data_dir = self._directory / (data_dir or Path(self._temporary or "", "data"))
        self.log_file = self.data_dir.with_name(f"{self.data_dir.name}.log")
        self.options = own.others
        self.node_id = node_id
        self._reserved = None if port else ReservedPorts(1)
        self.port = self._reserved.numbers[0] if self._reserved else port
        self.controller_port = controller_port
        self._metrics_port = ReservedPorts(1) if has_metrics else None
        self.environment = environment
        self.ready_after_s = 0.0
        """Duration of the last start."""
        self.exit_status = 0
        """The status with which the last process has exited, or minus the signal that ended it."""
        self.test_url = ""
        """The URL of the test port since the last start; see testing/node/port.py."""
        self._test_port_client: JsonClient | None = None
        self.is_paused = False
        self._wants_test_port = has_test_port
        self._unreachable: list[int] = []
        self._before_launch: Callable[[], None] = lambda: None
        """Called before each start; a cluster provides the files of --secure with it."""
        self._is_ready = False
        self._on_line = on_line
        self._launched_s = 0.0
        self._process: ChildProcess | ForkedProcess | None = None
        self._log_reader: threading.Thread | None = None
        self._launch_lock = threading.Lock()
        self._start_lock = threading.Lock()
        self._exit_lock = threading.Lock()

    def __enter__(self) -> Self:
        try:
            return self.start()
        except BaseException:
            self.close()
            raise

    def __exit__(self, *error: object) -> None:
        self.close()

    async def __aenter__(self) -> Self:
        return await asyncio.to_thread(self.__enter__)

    async def __aexit__(self, *error: object) -> None:
        await asyncio.to_thread(self.close)

    @property
    def bootstrap_servers(self) -> str:
        """HOST:PORT for clients."""
        return f"{HOST}:{self.port}"

    @property
    def client_config(self) -> dict[str, str]:
        """The address and the settings of --secure, for confluent-kafka and `from_config`."""
        if SECURE not in self.options:
            return super().client_config
        from .security import read_settings  # Imported on use, for a fast start.

        return read_settings([self.data_dir]) | super().client_config

    @property
    def metrics_address(self) -> str:
        """HOST:PORT of the metrics for Prometheus; "" if there are none."""
        return f"{HOST}:{self._metrics_port.numbers[0]}" if self._metrics_port else ""

    @property
    def command(self) -> list[str]:
        """The arguments of `minikafka` that start this broker."""
        metrics = ["--metrics", self.metrics_address] if self._metrics_port else []
        return [
            *("serve", "--node-id", str(self.node_id), "--listen", self.bootstrap_servers),
            *("--controller-listen", f"{HOST}:{self.controller_port}"),
            *("--data-dir", str(self.data_dir), *metrics, *self.options),
        ]

    @property
    def pid(self) -> int:
        """The process id; 0 without a process."""
        process = self._process  # Another thread may end it at any time.
        return 0 if process is None else process.pid

    @property
    def _test_port(self) -> "JsonClient":
        """The client of the test port, see `testing/node/port.py`.

        Raises ValueError if the broker is paused or still starts.
        """
        if self.is_paused:
            raise ValueError(f"node {self.node_id} is paused: resume it first")
        if not self._is_ready:
            raise ValueError(f"node {self.node_id} is not ready: wait until it has started")
        if self._test_port_client is None or self._test_port_client.url != self.test_url:
            from .json_client import JsonClient  # Imported on use, for a fast start.

            self._test_port_client = JsonClient(self.test_url)
        return self._test_port_client

    @property
    def _nodes(self) -> list[Broker]:
        return [self]

    @property
    def faults(self) -> Faults:
        """Makes this broker fail on purpose."""
        return Faults({self.node_id: self})

    @property
    def is_running(self) -> bool:
        """Whether the process was started and has not exited."""
        process = self._process  # Another thread may end it at any time.
        return process is not None and process.poll() is None

    @property
    def is_ready(self) -> bool:
        """Whether the process is running, and accepts clients."""
        return self._is_ready and self.is_running

    @property
    def log(self) -> str:
        """The log since the first start."""
        return self.log_file.read_text("utf-8", "replace") if self.log_file.exists() else ""

    def start(self) -> Self:
        """Start unless it runs, and return when it accepts clients. Raises BrokerFailed."""
        self._load_client()
        if not self.is_running:
            check_localhost(self.port)
        self.launch()
        return self.wait_until_ready()

    def launch(self) -> None:
        """Start unless it runs, without waiting until the broker accepts clients."""
        with self._launch_lock:  # Another thread may start it at the same time.
            if not self.is_running:
                self._launch()

    def _launch(self) -> None:
        self.wait()
        self._before_launch()
        self._launched_s = monotonic_s()
        ownership.make_directories(self.log_file.parent)
        if self._on_line is None:
            with open(self.log_file, "ab", opener=ownership.open_file) as log:
                self._process = self._new_process(log.fileno())
            return
        output, log = os.pipe()
        try:
            self._process = self._new_process(log)
        finally:
            os.close(log)
        self._log_reader = threading.Thread(target=self._read_log, args=(output, self._on_line))
        self._log_reader.start()

    def wait_until_ready(self) -> Self:
        """Return when a launched broker accepts clients. Raises BrokerFailed."""
        with self._start_lock:  # Only one thread can read the ready line.
            if self._is_ready:
                return self
            ready = READY_LINE.match(self._read_ready_line())
            if ready is None:
                self.kill()
                raise BrokerFailed(f"node {self.node_id} did not start: {self._log_tail()}")
            self.port = int(ready[1])
            note_kit_broker(self.port, exists=True)
            self.ready_after_s = monotonic_s() - self._launched_s
            self._is_ready = True
            if self._unreachable:
                self._disconnect_from(self._unreachable)
            return self

    def _disconnect_from(self, ports: Iterable[int]) -> None:
        """Break the connections that the broker has opened to these ports, and prevent new ones.

        This replaces the ports of the last call. It lasts until the next one: a broker that starts
        again is disconnected as soon as it is ready.
        """
        self._unreachable = sorted(ports)
        if self.is_ready:
            with contextlib.suppress(OSError):  # It exits at this moment.
                self._test_port.request("POST", "/unreachable", {"ports": self._unreachable})

    def wait(self) -> int:
        """Wait until the process exits, and return its `exit_status`; 0 without a process.

        A process that does not exit within STOP_TIMEOUT_S is killed. Ctrl-C kills it at once.
        """
        with self._exit_lock:  # After a thread that also waits, `exit_status` is known.
            process, self._process = self._process, None
            self._is_ready = self.is_paused = False
            if self._test_port_client is not None:
                self._test_port_client.close()
            if process is None:
                return 0
            atexit.unregister(self._stop_at_exit)
            with process, _killed_after(process, STOP_TIMEOUT_S):
                try:
                    self.exit_status = _wait_for_exit(process)
                except KeyboardInterrupt:
                    process.kill()  # The next start needs its port and its data directory.
                    self.exit_status = _wait_for_exit(process)
                    raise
                if self._log_reader is not None:
                    self._log_reader.join()
            return self.exit_status

    def stop(self) -> int:
        """Shut down cleanly (SIGTERM), and return the exit status as `wait` does."""
        self.send_signal(signal.SIGTERM)
        self.resume()  # A suspended process would not exit.
        return self.wait()

    def kill(self) -> None:
        """End the process with SIGKILL: nothing is flushed, and the next start runs recovery."""
        self.send_signal(SIGKILL)
        self.wait()

    def pause(self) -> None:
        """Suspend the process (SIGSTOP): connections stay open, and requests get no response."""
        self.send_signal(SIGSTOP)
        self.is_paused = self.is_running

    def resume(self) -> None:
        """Continue a suspended process (SIGCONT)."""
        self.send_signal(SIGCONT)
        self.is_paused = False

    def recover(self) -> None:
        """End all faults, resume the process if it is suspended, and start it if it has exited."""
        self.resume()
        if self.is_ready:
            self._test_port.request("DELETE", "/faults")
        self.start()

    def send_signal(self, number: int) -> None:
        """Send a signal to the process, if there is one; on Windows, only SIGTERM or SIGINT."""
        if self._process is not None:
            self._process.send_signal(number)

    def close(self) -> None:
        """Kill the process, and remove its temporary directory if it has one."""
        self.disconnect()
        self.kill()
        note_kit_broker(self.port, exists=False)
        if self._temporary:
            remove_directory(self._temporary)

    def _new_process(self, log: int) -> ChildProcess | ForkedProcess:
        """Start the process with a file descriptor for its log."""
        variables = {k: v for k, v in os.environ.items() if not k.startswith("MINIKAFKA_")}
        if self._temporary:
            variables["MINIKAFKA_FLUSH"] = "os"  # As a variable, so that any option replaces it.
        directory = self._directory if self._directory.exists() else working_directory()
        if CAN_FORK and not self.environment:
            return ForkedProcess(self.command, variables, log, directory)
        if not CAN_FORK:  # Elsewhere, brokers stop cleanly after this process has exited.
            atexit.register(self._stop_at_exit)
        has_test_port = self._wants_test_port or not self.environment
        program = ["-m", f"{__package__}.node"] if has_test_port else [str(CHILD)]
        return ChildProcess(
            ["-P", *program, *self.command],
            stdin=subprocess.PIPE,  # See child.py.
            stdout=subprocess.PIPE,
            stderr=log,
            encoding="utf-8",
            errors="replace",
            cwd=directory,
            env={**variables, **PYTHON_VARIABLES, **self.environment},
        )

    def _stop_at_exit(self) -> None:
        """Stop before the directory is removed. `stop` needs a thread, which cannot start now."""
        self.send_signal(signal.SIGTERM)
        self.resume()
        if self._process is not None:
            with contextlib.suppress(subprocess.TimeoutExpired):
                self._process.wait(STOP_TIMEOUT_S)

    def _read_ready_line(self) -> str:
        """Return the line with which the broker reports that it is ready, or "" if it exits."""
        process = self._process
        if process is None or process.stdout is None:
            return ""
        with _killed_after(process, START_TIMEOUT_S):
            line = process.stdout.readline()
            if test_port := TEST_PORT_LINE.match(line):
                self.test_url = test_port[1]
                line = process.stdout.readline()
            return line

    def _read_log(self, output: int, on_line: OnLine) -> None:
        with open(output, encoding="utf-8", errors="replace") as lines:
            for line in lines:
                on_line(self.node_id, line.rstrip("\n"))

    def _log_tail(self) -> str:
        if self._on_line is not None:
            return "its log lines in the terminal show the reason"
        tail = self.log[-LOG_TAIL_CHARACTERS:].strip()
        return tail or f"it logged nothing within {START_TIMEOUT_S:.0f} s"


def _wait_for_exit(process: ChildProcess | ForkedProcess) -> int:
    if isinstance(process, ForkedProcess):
        return process.wait(2 * STOP_TIMEOUT_S)
    # With a timeout it would call `time.sleep`, which a test may have replaced.
    return process.wait()


@contextlib.contextmanager
def _killed_after(process: ChildProcess | ForkedProcess, limit_s: float) -> Generator[None]:
    """Kill a process if the block takes too long; a timer also runs if a test freezes the time."""
    timer = threading.Timer(limit_s, process.kill)
    timer.start()
    try:
        yield
    finally:
        timer.cancel()
