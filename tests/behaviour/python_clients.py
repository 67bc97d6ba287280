"""The programs for the Python clients.

python -m tests.behaviour.python_clients CLIENT produce|consume BOOTSTRAP ...
"""

import asyncio
import logging
import os
import sys

from ..support.adapters import library
from ..support.adapters.client import Library

FIRST, SECOND = b"first", b"second"


async def produce(client: Library, topic: str) -> None:
    """Write both records."""
    producer = client.new_producer()
    await producer.start()
    await producer.send_and_wait(topic, FIRST)
    print("ready", flush=True)
    await asyncio.to_thread(sys.stdin.readline)
    await producer.send_and_wait(topic, SECOND)
    finish("ok")


async def consume(client: Library, topic: str, group: str, work_s: str) -> None:
    """Read and commit both records, and take some time for the second one."""
    consumer = client.new_consumer(
        topic, group_id=group, auto_offset_reset="earliest", enable_auto_commit=True
    )
    await consumer.start()
    for wanted in (FIRST, SECOND):
        while (await consumer.get_one()).value != wanted:
            pass
        if wanted == SECOND:
            await asyncio.sleep(int(work_s))
        await consumer.commit()
        if wanted == FIRST:
            print("ready", flush=True)
    finish("ok")


def finish(result: str) -> None:
    """Print the result and exit at once, without closing the client."""
    print(result, flush=True)
    os._exit(0)


def name_of(error: BaseException) -> str:
    """The name by which a program recognizes the error."""
    code = getattr(error.args[0], "name", None) if error.args else None
    name = type(error).__name__
    return f"{name} ({code()})" if callable(code) else name


def main() -> None:
    """Run one program, and print its result."""
    logging.disable()
    name, task, bootstrap, *arguments = sys.argv[1:]
    program = {"produce": produce, "consume": consume}[task]
    try:
        asyncio.run(program(library(name, bootstrap), *arguments))
    except Exception as error:  # noqa: BLE001 - the result of the program
        finish(f"error {name_of(error)}")


if __name__ == "__main__":
    main()
