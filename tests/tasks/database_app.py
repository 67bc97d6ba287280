"""A queue that child processes can import; its lifespan needs the file in DATABASE."""

import os
from pathlib import Path

from minikafka.tasks import Queue

replaced = Queue("replaced", partitions=1, lifespan=lambda: Path(os.environ["DATABASE"]).open())  # noqa: SIM115


@replaced.task(max_attempts=1)
def rest():
    pass
