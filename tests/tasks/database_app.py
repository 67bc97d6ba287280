"""A queue that child processes can import; its lifespan needs the file in DATABASE."""

import os
from pathlib import Path

from minikafka.tasks import Queue


def open_database():
    return Path(os.environ["DATABASE"]).open()


replaced = Queue("replaced", partitions=1, lifespan=open_database)


@replaced.task(max_attempts=1)
def rest():
    pass
