"""Checks the crash states of a node with open transactions.

A client numbers its transactions. Each one writes its number to two partitions, and commits it as
the offset of a group. Some are aborted, and the node is stopped or killed during others.

After a crash, a new producer with the same transactional id ends the open transaction. Then both
partitions and the group must have the same transactions: all those whose commit was acknowledged,
perhaps the one that was being committed, and none that was aborted.
"""

from dataclasses import dataclass, field

from minikafka.client.consumer import Consumer
from minikafka.client.producer import Producer

from ..broker.in_process import ServedNode
from .crash_sample import CrashSample
from .machine import EPOCH_MS

TOPIC, GROUP, PARTITIONS = "bills", "billing", 2
TRANSACTIONS = 4
"""In each life of the node."""


@dataclass(frozen=True)
class Outcomes:
    """The transactions that readers must find, and the one that they may find."""

    committed: list[int] = field(default_factory=list)
    doubtful: int | None = None


class TransactionSample(CrashSample):
    """It expects `Outcomes`."""

    async def prepare(self, served):
        self.expected = Outcomes()
        await served.create(TOPIC, PARTITIONS)

    async def live(self, served, random, life):
        """Write transactions, and leave the last one open."""
        producer = await _start_producer(served)
        for number in range(life * TRANSACTIONS, (life + 1) * TRANSACTIONS):
            await producer.begin_transaction()
            for partition in range(PARTITIONS):
                await producer.send_and_wait(TOPIC, b"%d" % number, partition=partition)
            await producer.send_offsets_to_transaction({(TOPIC, 0): number}, GROUP)
            if number % TRANSACTIONS == TRANSACTIONS - 1:
                break
            if random.random() < 0.3:
                await producer.abort_transaction()
                continue
            self.expected = Outcomes(self.expected.committed, doubtful=number)
            await producer.commit_transaction()
            self.expected = Outcomes([*self.expected.committed, number])

    async def check(self, served, expected):
        """Start a producer, and read the transactions."""
        await _start_producer(served)
        names = [(TOPIC, index) for index in range(PARTITIONS)]
        found: dict[int, list[int]] = {index: [] for _, index in names}
        consumer = Consumer(
            bootstrap_servers=_address(served),
            group_id=GROUP,
            enable_auto_commit=False,
            auto_offset_reset="earliest",
            isolation_level="read_committed",
        )
        consumer.assign(names)
        async with consumer:
            committed = await consumer.committed(names[0])
            await consumer.seek_to_beginning()
            ends = {name: served.partition(*name).high_watermark for name in names}
            while any([await consumer.position(name) < end for name, end in ends.items()]):
                for name, records in (await consumer.getmany(100)).items():
                    found[name.partition] += [int(record.value) for record in records]
        allowed = [expected.committed, [*expected.committed, expected.doubtful]]
        assert found[0] in allowed, f"read {found[0]}, expected {expected}"
        assert all(each == found[0] for each in found.values()), f"a transaction is torn: {found}"
        last = found[0][-1] if found[0] else None
        assert committed == last, f"the group has the offset {committed}, not {last}"


async def _start_producer(served: ServedNode) -> Producer:
    """Start a producer, which ends the open transaction of the last one."""
    return await Producer(
        bootstrap_servers=_address(served),
        transactional_id="billing",
        wall_clock=lambda: EPOCH_MS / 1000,
    ).start()


def _address(served: ServedNode) -> str:
    host, port = served.address
    return f"{host}:{port}"
