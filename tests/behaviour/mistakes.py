"""Four common mistakes of a first program, and what the defaults of each Python client do then."""

import asyncio
import subprocess
import sys
from collections.abc import Callable, Coroutine, Mapping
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
    async with AdminClient(bootstrap_servers=broker.bootstrap_servers) as admin:
        committed = await admin.list_group_offsets(topic)
    is_skipped = any(each.offset > record.offset for each in committed.values())
    return "**skips it**" if is_skipped else "gets it again"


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
