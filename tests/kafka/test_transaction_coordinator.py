"""The transaction coordinator gives the same answers as that of Apache Kafka, also to bad input."""

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path

from minikafka import NewTopic
from minikafka.broker.transaction.records import (
    decode_transaction,
    encode_key,
    encode_transaction,
)
from minikafka.broker.transaction.transaction import State
from minikafka.protocol.api.describe_transactions import DescribeTransactionsRequest
from minikafka.protocol.api.find_coordinator import TRANSACTION, FindCoordinatorRequest
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.records import iterate, iterate_batches

from ..broker.in_process import RawClient, ServedNode, serving
from ..broker.transaction.raw_producer import RawProducer
from ..support.agreement import create_topics
from ..support.waiting import DEADLINE_S
from .apache_kafka import ApacheKafka

NONE = ErrorCode.NONE
TOPIC = "coordinated"
TEMPORARY = {
    ErrorCode.CONCURRENT_TRANSACTIONS,
    ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
    ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.NOT_COORDINATOR,
}
type Answer = ErrorCode | list[ErrorCode]


async def final(call: Callable[[], Awaitable[Answer]]) -> Answer:
    """Repeat a request until its answer is not a temporary error, as clients do."""
    async with asyncio.timeout(DEADLINE_S):
        while True:
            answer = await call()
            if not TEMPORARY.intersection(answer if isinstance(answer, list) else [answer]):
                return answer
            await asyncio.sleep(0.02)


async def find_coordinator(client: RawClient) -> None:
    """Wait until there is a coordinator."""
    request = FindCoordinatorRequest(coordinator_keys=["a"], key_type=TRANSACTION)
    while (await client.call(request, 4)).coordinators[0].error_code:
        await asyncio.sleep(0.02)


class Scene:
    """Producers of one broker, and the answers that they get."""

    def __init__(self, client: RawClient) -> None:
        self._client = client
        self.answers: list[tuple[str, object]] = []

    async def producer(self, transactional_id: str, timeout_ms: int = 60_000) -> RawProducer:
        """Return a producer with an id and epoch."""
        producer = RawProducer(self._client, transactional_id)
        assert await final(lambda: producer.initialize(timeout_ms=timeout_ms)) is NONE
        return producer

    async def note(self, name: str, call: Callable[[], Awaitable[Answer]]) -> None:
        """Add the answer to a request."""
        try:
            self.answers.append((name, await final(call)))
        except TimeoutError:
            raise AssertionError(f"no answer to {name}: {self.answers}") from None

    async def state(self, transactional_id: str) -> str:
        """Return the state of a transactional id."""
        request = DescribeTransactionsRequest(transactional_ids=[transactional_id])
        (found,) = (await self._client.call(request)).transaction_states
        return found.transaction_state or ErrorCode(found.error_code).name


async def play(client: RawClient) -> list[tuple[str, object]]:
    """Let producers do what they should not, and return the answers."""
    scene = Scene(client)
    note = scene.note
    await find_coordinator(client)
    unknown = RawProducer(client, "unknown")
    await note("add, unknown id", lambda: unknown.add(TOPIC, 0))
    await note("end, unknown id", lambda: unknown.end())
    for timeout_ms in (-1, 0, 900_001):
        await note(f"timeout {timeout_ms}", lambda ms=timeout_ms: unknown.initialize(timeout_ms=ms))
    nameless = RawProducer(client, "")
    await note("init, empty id", lambda: nameless.initialize())
    await note("add, empty id", lambda: nameless.add(TOPIC, 0))
    await note("end, empty id", lambda: nameless.end())

    for version in (4, 5):
        await misuse(scene, version)
    scene.answers.append(("unknown state", await scene.state("nobody")))
    return scene.answers


async def misuse(scene: Scene, version: int) -> None:
    """Commit too much, too late and as another, with this version of EndTxn."""
    note = scene.note
    name = f"v{version}"
    producer = await scene.producer(name)
    first_epoch = producer.epoch

    async def end(commit: bool) -> Answer:
        return await producer.end(version, commit=commit)

    await note(f"{name} commit of nothing", lambda: end(True))
    await note(f"{name} abort of nothing", lambda: end(False))
    await note(f"{name} missing partition", lambda: producer.add(TOPIC, 0, 7))
    await note(f"{name} internal topic", lambda: producer.add("__transaction_state", 0))
    await note(f"{name} add", lambda: producer.add(TOPIC, 0))
    await note(f"{name} add again", lambda: producer.add(TOPIC, 0))
    epoch = producer.epoch
    await note(f"{name} commit", lambda: end(True))
    scene.answers.append((f"{name} epochs", producer.epoch - first_epoch))
    producer.epoch = epoch
    await note(f"{name} commit again", lambda: end(True))
    producer.epoch = epoch
    await note(f"{name} abort after commit", lambda: end(False))
    await note(f"{name} late add", lambda: producer.add(TOPIC, 0))
    producer.epoch = epoch + 3
    await note(f"{name} epoch of the future", lambda: end(True))
    await note(f"{name} add with that epoch", lambda: producer.add(TOPIC, 0))

    old = await scene.producer(f"{name} fenced")
    await final(lambda: old.add(TOPIC, 0))
    new = await scene.producer(f"{name} fenced")
    scene.answers.append((f"{name} same id", new.producer_id == old.producer_id))
    await note(f"{name} fenced add", lambda: old.add(TOPIC, 0))
    await note(f"{name} fenced commit", lambda: old.end(version))
    await note(f"{name} fenced init", lambda: old.initialize(continues=True))
    await note(f"{name} continues", lambda: new.initialize(continues=True))

    slow = await scene.producer(f"{name} slow", timeout_ms=100)
    await final(lambda: slow.add(TOPIC, 0))
    while await scene.state(f"{name} slow") != "CompleteAbort":
        await asyncio.sleep(0.02)
    await note(f"{name} commit after the timeout", lambda: slow.end(version))
    await note(f"{name} abort after the timeout", lambda: slow.end(version, commit=False))
    await note(f"{name} add after the timeout", lambda: slow.add(TOPIC, 0))
    await note(f"{name} init after the timeout", lambda: slow.initialize(continues=True))


async def test_the_answers_are_those_of_apache_kafka(
    apache_kafka: ApacheKafka, tmp_path: Path
) -> None:
    apache_kafka.set_feature("transaction.version", 2)
    host, port = apache_kafka.bootstrap_servers.split(":")
    kafka = ServedNode.__new__(ServedNode)
    kafka._clients = [await RawClient.connect((host, int(port)))]
    create_topics(apache_kafka.bootstrap_servers, NewTopic(TOPIC, 1, 1))
    expected = await play(kafka._clients[0])
    await kafka._clients[0].close()
    async with serving(
        tmp_path, transaction_abort_timed_out_transaction_cleanup_interval_ms=10
    ) as node:
        await node.create(TOPIC)
        answers = await play(await node.connect())
    differing = [
        (*theirs, ours[1]) for theirs, ours in zip(expected, answers, strict=True) if theirs != ours
    ]
    assert not differing, "\n".join(map(str, differing))


async def test_the_records_have_the_format_of_apache_kafka(apache_kafka: ApacheKafka) -> None:
    apache_kafka.set_feature("transaction.version", 2)
    create_topics(apache_kafka.bootstrap_servers, NewTopic("recorded", 1, 1))
    host, port = apache_kafka.bootstrap_servers.split(":")
    client = await RawClient.connect((host, int(port)))
    await find_coordinator(client)
    producer = RawProducer(client, "recorded")
    assert await final(producer.initialize) is NONE
    assert await final(lambda: producer.add("recorded", 0)) == [NONE]
    assert await final(producer.end) is NONE
    await client.close()

    states: list[State] = []
    (segment,) = (apache_kafka.data_dir / "__transaction_state-0").glob("*.log")
    for batch in iterate_batches(segment.read_bytes()):
        for record in iterate(batch):
            transaction = decode_transaction(record.key, record.value)
            if transaction.transactional_id == "recorded":
                assert encode_key("recorded") == record.key
                assert encode_transaction(transaction) == record.value
                states.append(transaction.state)
    assert states[:3] == [State.EMPTY, State.ONGOING, State.PREPARE_COMMIT]
