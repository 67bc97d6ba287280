"""Log lines that a handler still holds when the program ends."""

import subprocess
import sys

import pytest

from minikafka.sync import Consumer

from ...support.waiting import DEADLINE_S

PROGRAM = """
import logging, sys, threading
from logging.handlers import MemoryHandler
from minikafka.client.blocking import background_loop
from minikafka.sync import Producer

servers, topic = sys.argv[1:]
producer = Producer(bootstrap_servers=servers).start()

class Sending(logging.Handler):
    def emit(self, record):
        assert threading.current_thread() is threading.main_thread()
        producer.send(topic, record.msg.encode())

def hold(line, target, **options):
    logger = logging.getLogger(line)
    logger.addHandler(MemoryHandler(10, target=target, **options))
    logger.warning(line)
"""
BUFFERS = """
class Broken(logging.Handler):
    def flush(self):
        raise OSError

hold("held", Sending())
hold("held twice", MemoryHandler(10, target=Sending()))
hold("unwanted", Sending(), flushOnClose=False)
broken = Broken()
"""
WAITING = """
class Waiting(logging.Handler):
    def emit(self, record):
        lingering.result()

background_loop.FLUSH_LOGS_S = 0.05
slow = Producer(bootstrap_servers=servers, linger_ms=10**6, delivery_timeout_ms=10**7).start()
lingering = slow.send(topic, b"lingering")
hold("waits", Waiting())
"""


@pytest.mark.parametrize(
    ("topic", "ending", "expected"),
    [("buffers", BUFFERS, [b"held", b"held twice"]), ("waiting", WAITING, [b"lingering"])],
    ids=["buffers", "a handler that waits"],
)
def test_handlers_are_flushed_for_a_limited_time(shared_broker, topic, ending, expected):
    shared_broker.create_topic(topic, 1)
    command = [sys.executable, "-c", PROGRAM + ending, shared_broker.bootstrap_servers, topic]
    subprocess.run(command, check=True, timeout=DEADLINE_S)
    with Consumer(topic, auto_offset_reset="earliest", **shared_broker.client_options) as consumer:
        (count,) = consumer.end_offsets([(topic, 0)]).values()
        assert sorted(consumer.getone().value for _ in range(count)) == expected
