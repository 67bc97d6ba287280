"""As much of Docker's HTTP API as testcontainers needs to run one container.

The container is a process of this machine. `move` rewrites every command, variable and copied file,
so that the process uses the image's directory and free ports of 127.0.0.1.
"""

import json
import os
import re
import signal
import subprocess
import tarfile
from collections.abc import Callable, Mapping
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from io import BytesIO
from pathlib import Path
from struct import Struct
from threading import Thread
from typing import Any, Self
from urllib.parse import parse_qs, urlsplit

from ....support.waiting import block_until

HOST = "127.0.0.1"
FRAME = Struct(">BxxxI")
"""The header of a part of the log: the stream (1 is stdout), and the size."""
HEALTH_CHECK = "/etc/kafka/docker/healthy"
COPIED_SCRIPT = re.compile(r"(?:/tmp)?/([\w-]+start\.sh)")


class Engine(ThreadingHTTPServer):
    """An engine with one image; `ports` maps the container's ports to those of this machine."""

    def __init__(
        self, image_name: str, directory: Path, move: Callable[[str], str], ports: Mapping[str, int]
    ) -> None:
        super().__init__((HOST, 0), _Request)
        self.url = f"tcp://{HOST}:{self.server_port}"
        self.image_name, self.directory, self.ports = image_name, directory, ports
        self.log = directory / "log"
        self.log.touch()
        self._move = move
        self.config: dict[str, Any] = {}
        self.process: subprocess.Popen[bytes] | None = None

    def __enter__(self) -> Self:
        Thread(target=self.serve_forever, args=(0.05,)).start()
        return self

    def __exit__(self, *error: object) -> None:
        self.kill()
        self.shutdown()
        self.server_close()

    @property
    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def moved(self, text: str) -> str:
        text = text.replace("$(hostname -i)", HOST).replace("0.0.0.0", HOST)
        return COPIED_SCRIPT.sub(rf"{self.directory}/\1", self._move(text))

    def spawn(
        self, command: list[str], output: Any = subprocess.DEVNULL
    ) -> subprocess.Popen[bytes]:
        variables = dict(self.moved(each).split("=", 1) for each in self.config["Env"])
        return subprocess.Popen(
            [self.moved(each) for each in command],
            cwd=self.directory,
            env={"PATH": os.defpath} | variables,
            stdout=output,
            stderr=output,
            process_group=0,
        )

    def start(self) -> None:
        with self.log.open("ab") as log:
            self.process = self.spawn(
                (self.config.get("Entrypoint") or []) + self.config["Cmd"], log
            )

    def kill(self) -> None:
        if self.process is not None and self.is_running:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()

    def copy(self, archive: bytes) -> None:
        """Store a start script; by a rename, because the container waits for its name."""
        with tarfile.open(fileobj=BytesIO(archive)) as files:
            [member] = files.getmembers()
            script = files.extractfile(member).read().decode()
        part = self.directory / "part"
        part.write_text(self.moved(script))
        part.chmod(member.mode)
        part.rename(self.directory / Path(member.name).name)

    def inspect(self) -> dict[str, Any]:
        has_started = "Kafka Server started" in self.log.read_text()
        is_healthy = has_started and self.spawn([HEALTH_CHECK]).wait() == 0
        published = {
            name: [{"HostIp": HOST, "HostPort": str(self.ports[name.partition("/")[0]])}]
            for name in self.config["ExposedPorts"]
        }
        health_check = {"Healthcheck": {"Test": ["CMD", HEALTH_CHECK]}}
        return {
            "Id": "c1",
            "Name": "/c1",
            "Config": self.config | health_check | {"Hostname": HOST, "Tty": False},
            "HostConfig": self.config["HostConfig"],
            "NetworkSettings": {"Ports": published, "Networks": {}},
            "State": {
                "Status": "running" if self.is_running else "exited",
                "Running": self.is_running,
                "Health": {"Status": "healthy" if is_healthy else "starting"},
            },
        }


class _Request(BaseHTTPRequestHandler):
    server: Engine

    def answer(self) -> None:
        engine, url, body = self.server, urlsplit(self.path), self._read_body()
        match re.sub(r"^/v[\d.]+", "", url.path).split("/")[1:]:
            case ["version" | "info"]:
                self._send({"ApiVersion": "1.44", "OperatingSystem": "Linux"})
            case ["images", name, "json"] if name == engine.image_name:
                self._send({"Id": name, "Config": {}})
            case ["containers", "json"]:
                self._send([])
            case ["containers", "create"] if json.loads(body)["Image"] == engine.image_name:
                engine.config = json.loads(body)
                self._send({"Id": "c1"}, 201)
            case ["containers", _, "start"]:
                self._send(engine.start(), 204)
            case ["containers", _, "archive"]:
                self._send(engine.copy(body))
            case ["containers", _, "json"]:
                self._send(engine.inspect())
            case ["containers", _, "logs"]:
                self._send_log(parse_qs(url.query).get("follow") in (["1"], ["true"]))
            case ["containers", _, "exec"]:
                status = engine.spawn(json.loads(body)["Cmd"]).wait()
                self._send({"Id": str(status)}, 201)
            case ["exec", _, "start"]:
                self._send(None)
            case ["exec", status, "json"]:
                self._send({"Running": False, "ExitCode": int(status)})
            case ["containers", _, "stop"] | ["containers", _] if self.command != "GET":
                self._send(engine.kill(), 204)
            case _:
                self._send({"message": f"no such thing: {self.path}"}, 404)

    do_GET = do_POST = do_PUT = do_DELETE = answer

    def _read_body(self) -> bytes:
        if self.headers["Transfer-Encoding"] != "chunked":
            return self.rfile.read(int(self.headers["Content-Length"] or 0))
        body = b""
        while size := int(self.rfile.readline(), 16):
            body += self.rfile.read(size + 2)[:size]
        self.rfile.readline()
        return body

    def _send(self, content: object, status: int = 200) -> None:
        self.send_response(status)
        self.end_headers()
        self.wfile.write(b"" if content is None else json.dumps(content).encode())

    def _send_log(self, follows: bool) -> None:
        self._send(None)
        with self.server.log.open("rb") as log:

            def send_more() -> bool:
                if data := log.read():
                    self.wfile.write(FRAME.pack(1, len(data)) + data)
                return not (follows and self.server.is_running)

            with suppress(ConnectionError):
                block_until(send_more)

    def log_message(self, format: str, *args: object) -> None:
        """Print nothing."""
