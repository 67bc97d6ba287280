"""Starts brokers quickly: a process that has imported their modules, and a fork of it for each.

    parent ──socket──> fork server ──fork──> minikafka serve ...
                                   ──fork──> minikafka serve ...

Imports take most of the time in which a broker starts. `forked_process.py` starts the server, and
sends requests of one line. The response has the number of the request, and the result:

    {"request": 1, "arguments": [...], ...}  with stdin, stdout and stderr
                                              ->  1 and the id of the new process
    {"request": 2, "wait": 123}               ->  2 and its exit status

The system closes the socket when the parent exits, even by SIGKILL. Then the server stops all
brokers, removes their temporary directories, and exits.
"""

# This code runs only if CAN_FORK, which the type check for Windows cannot know.
# pyright: reportAttributeAccessIssue=false, reportUnknownArgumentType=false
# pyright: reportUnknownMemberType=false, reportUnknownVariableType=false

import gc
import json
import os
import select
import shutil
import signal
import socket
import sys
import time
from collections.abc import Iterator
from importlib import import_module
from typing import Any, Final

from ..broker.requests.routes import APIS, find_route
from ..protocol.api import ApiKey
from .child import stop_with_parent
from .node import port

STOP_TIMEOUT_S: Final = 20.0
POLL_S: Final = 0.01
MAX_READ_BYTES: Final = 1 << 16
MODULES: Final = ("uvloop", "encodings.idna", "minikafka.cli.main", "minikafka.cli.node.serve")
"""Modules that every broker imports, besides those that `port` imports."""
API_KEYS: Final = (
    ApiKey.LIST_OFFSETS,
    ApiKey.FETCH,
    ApiKey.PRODUCE,
    ApiKey.INIT_PRODUCER_ID,
    ApiKey.CREATE_TOPICS,
    ApiKey.METADATA,
    ApiKey.API_VERSIONS,
)
"""The APIs with which clients create a topic, write records and read them; the last is first."""
FIRST_BROKER_S: Final = 0.1
"""Time in which the first broker starts and responds, undisturbed by this process."""


def main(directory: str) -> None:
    """Start brokers until the parent exits, then remove the directory."""
    control = socket.socket(fileno=os.dup(sys.stdin.fileno()))
    for name in MODULES:
        import_module(name)
    gc.freeze()  # Otherwise each broker would copy the modules at its first collection.
    children: set[int] = set()
    statuses: dict[int, int] = {}  # An interrupted request for a status is repeated.
    unloaded: list[int] = list(API_KEYS)
    for message, descriptors in receive(control):
        if "wait" in message:
            pid = message["wait"]
            if pid in children:
                statuses[pid] = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
                children.remove(pid)
            result = statuses[pid]
        else:
            result = os.fork()
            if not result:
                control.close()
                run_broker(message, descriptors)
                return
            children.add(result)
            for each in descriptors:
                os.close(each)
        control.sendall(b"%d %d\n" % (message["request"], result))
        load_handlers(unloaded, control)
    stop(children)
    shutil.rmtree(directory, ignore_errors=True)


def load_handlers(api_keys: list[int], control: socket.socket) -> None:
    """Load the handlers of these APIs until the next request arrives.

    The first broker does this itself, at its first requests. Each later one finds them loaded.
    """
    idle_s = FIRST_BROKER_S
    while api_keys and not select.select([control], [], [], idle_s)[0]:
        api_key = api_keys.pop()
        find_route(api_key, APIS[api_key].versions[1])
        idle_s = 0.0


def receive(control: socket.socket) -> Iterator[tuple[dict[str, Any], list[int]]]:
    """Yield each request and its file descriptors, until the parent exits.

    If a request was interrupted, the next one may arrive together with it.
    """
    rest, descriptors = b"", list[int]()
    while True:
        data, received, _, _ = socket.recv_fds(control, MAX_READ_BYTES, 3)
        if not data:
            return
        descriptors += received
        *lines, rest = (rest + data).split(b"\n")
        for message in map(json.loads, lines):
            if "wait" in message:
                yield message, []
            else:
                yield message, descriptors
                descriptors = []


def run_broker(message: dict[str, Any], descriptors: list[int]) -> None:
    """Turn this process into `minikafka ARGUMENTS`, as if it had just been started."""
    os.setpgid(0, 0)
    for number, each in enumerate(descriptors):
        os.dup2(each, number)
        os.close(each)
    os.chdir(message["directory"])
    os.environ.clear()
    os.environ.update(message["environment"])
    stop_with_parent()
    import_module("minikafka.cli.main").main(message["arguments"], run_node=port.run)


def stop(children: set[int]) -> None:
    """Stop these processes, and kill those that do not stop in time."""
    deadline_s = time.monotonic() + STOP_TIMEOUT_S
    for pid in children:
        os.kill(pid, signal.SIGTERM)
        os.kill(pid, signal.SIGCONT)  # It may be suspended.
    for pid in children:
        while os.waitpid(pid, os.WNOHANG) == (0, 0):
            if time.monotonic() > deadline_s:
                os.kill(pid, signal.SIGKILL)
            time.sleep(POLL_S)


if __name__ == "__main__":
    main(sys.argv[1])
