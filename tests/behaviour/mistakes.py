"""Six common mistakes of a first program, and what the defaults of each Python client do then."""

import asyncio
import contextlib
import subprocess
import sys
import threading
from collections.abc import Awaitable, Callable, Coroutine, Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Final

from minikafka import AdminClient, Producer
from minikafka.testing import Broker

from ..support.adapters import library
from ..support.adapters.client import Library
from ..support.waiting import DEADLINE_S

CLIENTS: Final = {
    "minikafka": "minikafka",
    "kafka-python": "kafka-python",
    "aiokafka": "aiokafka",
    "confluent-kafka": "confluent",
}
"""The adapter of each client."""
POLL_MS: Final = 100
POOLED_RECORDS: Final = 3

CARELESS_SCRIPTS: Final = {
    "minikafka": """
from minikafka.sync import Producer
with Producer(bootstrap_servers={servers!r}) as producer:
    producer.send({topic!r}, b"refused")
""",
    "kafka-python": """
from kafka import KafkaProducer
producer = KafkaProducer(bootstrap_servers={servers!r})
producer.send({topic!r}, b"refused")
producer.flush()
producer.close()
""",
    "aiokafka": """
import asyncio
from aiokafka import AIOKafkaProducer
async def main():
    async with AIOKafkaProducer(bootstrap_servers={servers!r}) as producer:
        await producer.send({topic!r}, b"refused")
asyncio.run(main())
""",
    "confluent": """
from confluent_kafka import Producer
with Producer({{"bootstrap.servers": {servers!r}}}) as producer:
    producer.produce({topic!r}, b"refused")
    producer.flush()
""",
}
"""They bypass the adapters, whose producers always check the result of a record."""


async def close_during_a_record(broker: Broker, client: Library, topic: str) -> str:
    """Close a consumer that has got a record and has asked for no other, as after Ctrl-C."""
    broker.produce(topic, b"interrupted")
    async with client.new_consumer(topic, group_id=topic, auto_offset_reset="earliest") as consumer:
        record = await consumer.get_one()
    return "**skips it**" if await committed(broker, topic) > record.offset else "gets it again"


async def commit_after_ctrl_c(broker: Broker, client: Library, topic: str) -> str:
    """Get a record, ignore the KeyboardInterrupt during its work, commit and close."""
    broker.produce(topic, b"interrupted")
    async with client.new_consumer(topic, group_id=topic, auto_offset_reset="earliest") as consumer:
        with contextlib.suppress(KeyboardInterrupt):
            await consumer.get_one()
            raise KeyboardInterrupt
        is_refused = await refuses(consumer.commit())
    if await committed(broker, topic):
        return "**skips it**"
    return "fails, and gets it again" if is_refused else "gets it again"


async def stop_with_a_busy_pool(broker: Broker, client: Library, topic: str) -> str:
    """Submit records to a pool of threads, and close the consumer before any job has finished."""
    for _ in range(POOLED_RECORDS):
        broker.produce(topic, b"waiting")
    consumer = client.new_consumer(topic, group_id=topic, auto_offset_reset="earliest")
    may_finish = threading.Event()

    async def submit_all() -> None:
        for _ in range(POOLED_RECORDS):
            await consumer.get_one()
            pool.submit(may_finish.wait, DEADLINE_S)

    with ThreadPoolExecutor(1) as pool:
        async with consumer:
            is_refused = await refuses(submit_all())
        may_finish.set()
    if await committed(broker, topic):
        return "**skips them**"
    return "fails, and gets them again" if is_refused else "gets them again"


async def refuses(call: Awaitable[None]) -> bool:
    """Return whether the call raises an error that asks for acknowledgements."""
    try:
        await call
    except RuntimeError as error:
        if "acknowledge" not in str(error):
            raise
        return True
    return False


async def committed(broker: Broker, group: str) -> int:
    """Return the committed offset in the group's only partition, or 0."""
    async with AdminClient(bootstrap_servers=broker.bootstrap_servers) as admin:
        offsets = await admin.list_group_offsets(group)
    return max((each.offset for each in offsets.values()), default=0)


async def start_a_group_late(broker: Broker, client: Library, topic: str) -> str:
    """Start a group after the first record, and write more until it reads one."""
    broker.produce(topic, b"early")
    async with client.new_consumer(topic, group_id=topic) as consumer, asyncio.timeout(DEADLINE_S):
        while not (records := await consumer.poll(POLL_MS, 1)):
            await asyncio.to_thread(broker.produce, topic, b"late")
    return "reads them" if records[0].value == b"early" else "**skips them**"


async def read_after_an_abort(broker: Broker, client: Library, topic: str) -> str:
    """Read a topic that begins with an aborted transaction."""
    async with Producer(**broker.client_options, transactional_id=topic) as producer:
        await producer.begin_transaction()
        await producer.send_and_wait(topic, b"aborted")
        await producer.abort_transaction()
    broker.produce(topic, b"valid")
    async with client.new_consumer(topic, group_id=topic, auto_offset_reset="earliest") as consumer:
        record = await consumer.get_one()
    return "leaves them out" if record.value == b"valid" else "**reads them**"


async def ignore_a_refusal(broker: Broker, client: Library, topic: str) -> str:
    """Run a script that never checks the result of its only record, which the broker refuses."""
    script = CARELESS_SCRIPTS[client.name].format(servers=broker.bootstrap_servers, topic=topic)
    with broker.faults.error("Produce", "MESSAGE_TOO_LARGE", topic=topic) as fault:
        ended = await asyncio.to_thread(
            subprocess.run, [sys.executable, "-c", script], capture_output=True, timeout=DEADLINE_S
        )
    assert fault.fired, ended.stderr
    return "fails" if ended.returncode else "**exits with 0**"


MISTAKES: Final[Mapping[str, Callable[[Broker, Library, str], Coroutine[Any, Any, str]]]] = {
    "a group whose consumer was interrupted in a record, and then closed": close_during_a_record,
    "the same, with a `commit()` after the program has caught Ctrl-C": commit_after_ctrl_c,
    "a group whose consumer was closed while records waited in a pool": stop_with_a_busy_pool,
    "a new group, in a topic that has records already": start_a_group_late,
    "a consumer, in a topic with the records of an aborted transaction": read_after_an_abort,
    "a script that never checks its records, which the broker refuses": ignore_a_refusal,
}


def measure(broker: Broker, title: str, client: str) -> str:
    """Make one of the MISTAKES with one of the CLIENTS, and return the outcome in a few words."""
    mistake = MISTAKES[title]
    topic = f"{mistake.__name__}-{client}"
    broker.create_topic(topic, 1)
    adapter = library(CLIENTS[client], broker.bootstrap_servers)
    try:
        return asyncio.run(mistake(broker, adapter, topic))
    finally:
        adapter.close()
