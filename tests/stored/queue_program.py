"""An application that runs with a release and with this version: a sender, or a worker.

    VERSION=old SHARE=True python queue_program.py work
    VERSION=new SHARE=True python queue_program.py send NAME...

The name of a job begins with its kind. A worker appends each attempt to a file with the name of its
version, in the current directory. It also notes there when it begins to follow a pause.
"""

import os
import sys
import threading
import time
from datetime import timedelta
from pathlib import Path
from uuid import UUID

from minikafka.tasks import Queue, QueueWorker, Reject, Task, current_attempt

VERSION = os.environ["VERSION"]
KEY = UUID(int=7) if hasattr(Task, "arguments_of") else str(UUID(int=7))
"""A typed argument, in the form in which this version sends and gets it."""

queue = Queue("mixed", share=os.environ["SHARE"] == "True", enqueue_timeout_s=60)


@queue.task(max_attempts=10_000, retry_backoff_s=1, retry_backoff_max_s=1)
def work(name: str, key: UUID = KEY) -> None:
    kind = name.partition("-")[0]
    fails = kind in {"old", "new"} - {VERSION}  # Only the other version can finish it.
    if kind == "slow":
        time.sleep(0.5)
    if kind == "rejected" or key != KEY:
        raise Reject(name)
    with Path(VERSION).open("a") as file:
        file.write(f"{name} {'failed' if fails else 'done'} {current_attempt()}\n")
    if fails:
        raise LookupError(name)


def note_pauses(worker: QueueWorker) -> None:
    was_paused = False
    while True:
        is_paused = "operator" in getattr(worker, "pause_causes", ())
        if is_paused and not was_paused:
            with Path(VERSION).open("a") as file:
                file.write(f"{os.getpid()} paused 0\n")
        was_paused = is_paused
        time.sleep(0.05)


if VERSION == "old" or sys.argv[1] == "send":  # New workers pass these jobs on.
    removed = queue.task(name="removed")(work.func)

if __name__ == "__main__":
    if sys.argv[1] == "work":
        worker = QueueWorker(queue)
        threading.Thread(target=note_pauses, args=[worker], daemon=True).start()
        worker.run_forever()
    later = work.using(run_after=timedelta(seconds=2))
    for each in sys.argv[2:]:
        {"delayed": later, "removed": removed}.get(each.partition("-")[0], work).enqueue(each, KEY)
