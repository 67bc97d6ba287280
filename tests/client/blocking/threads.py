"""Topics, threads and interrupts for the tests of the blocking clients."""

import re
import subprocess
import sys
import textwrap

from minikafka import NewTopic
from minikafka.sync import AdminClient
from minikafka.testing.broker import Broker

from ...support.waiting import DEADLINE_S


class Interrupt(BaseException):
    """Like KeyboardInterrupt, which would end the test run."""


def create(broker: Broker, topic: str) -> None:
    """Create a topic with one partition."""
    with AdminClient(bootstrap_servers=broker.bootstrap_servers) as admin:
        admin.create_topics([NewTopic(topic, 1, 1)])


def start(program: str, broker: Broker) -> subprocess.Popen[str]:
    """Start a program in which BOOTSTRAP is the broker's address."""
    text = f"BOOTSTRAP = {broker.bootstrap_servers!r}\n{textwrap.dedent(program)}"
    command = [sys.executable, "-W", "error", "-c", text]
    return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def finish(process: subprocess.Popen[str]) -> tuple[str, str]:
    """Wait until a program exits; return its output, and its errors without those of a slow broker.

    The client logs a warning when it sends a request again.
    """
    output, errors = process.communicate(timeout=DEADLINE_S)
    return output, re.sub(r".*\bretrying\b.*\n", "", errors)
