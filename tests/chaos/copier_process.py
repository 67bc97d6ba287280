"""The copier of librdkafka, in a process of its own.

    python -m minikafka.tests.chaos.copier_process BOOTSTRAP NAME

If the group's coordinator was missing in the metadata for a moment, librdkafka 2.10 to 2.16 waits
for its closed connection in send_offsets_to_transaction, even beyond the timeout
(https://github.com/confluentinc/librdkafka/issues/5511). In a thread, nothing could end its
clients, and they would go on connecting to ports that later tests get.

The process prints how many records it has newly copied, until its input ends.
"""

import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

from .progress import Progress
from .transactions import POLL_S, TIMEOUT_S, TRANSACTION_TIMEOUT_MS, ErrorCheck, copy


def copy_in_process(bootstrap: str, name: str, copied: Progress, stop: threading.Event) -> None:
    """Copy until `stop`, and then kill a copier that hangs; fails if the copier has failed."""
    command = [sys.executable, "-m", "minikafka.tests.chaos.copier_process", bootstrap, name]

    def count() -> None:
        for line in process.stdout:
            copied.acknowledged_count += int(line)

    with (
        subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process,
        ThreadPoolExecutor(1) as threads,
    ):
        counting = threads.submit(count)
        while not (stop.wait(POLL_S) or counting.done()):
            pass
        process.stdin.close()
        try:
            assert process.wait(TIMEOUT_S) == 0
        except subprocess.TimeoutExpired:
            process.kill()


def main(bootstrap: str, name: str) -> None:
    copied, stop = Progress(name), threading.Event()

    def report() -> None:
        reported = 0
        while not stop.wait(POLL_S):
            if new := copied.acknowledged_count - reported:
                print(new, flush=True)
                reported += new

    def stop_at_end_of_input() -> None:
        sys.stdin.read()
        stop.set()

    for work in report, stop_at_end_of_input:
        threading.Thread(target=work, daemon=True).start()
    copy(bootstrap, "confluent", name, copied, ErrorCheck(TRANSACTION_TIMEOUT_MS), stop)


if __name__ == "__main__":
    main(*sys.argv[1:])
