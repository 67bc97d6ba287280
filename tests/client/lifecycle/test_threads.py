"""The threads of the blocking clients."""

import subprocess
import sys

from ...support.waiting import DEADLINE_S

PROGRAM = """
import sys, threading

def send():
    threading.main_thread().join()
    from minikafka.sync import Producer

    with Producer(bootstrap_servers=sys.argv[1]) as producer:
        print(producer.send_and_wait("after-the-main-thread", b"late").offset)

threading.Thread(target=send).start()
"""


def test_the_first_client_can_be_created_after_the_main_thread_has_ended(shared_broker):
    by_name = shared_broker.bootstrap_servers.replace("127.0.0.1", "localhost")
    command = [sys.executable, "-c", PROGRAM, by_name]
    assert subprocess.check_output(command, text=True, timeout=DEADLINE_S) == "0\n"
