"""A client that changes a compacted topic in transactions, and what the replicas make of it.

Each transaction sets a new key and deletes an old one, and many are aborted. No key is set twice,
so a replica that misses a tombstone or a marker stays wrong until the end of the run. The topic is
compacted all the time, and keeps tombstones and markers for only a second.
"""

import asyncio

from minikafka.broker.replica.partition import Partition
from minikafka.client.consume.subscription import AbortedTransactions
from minikafka.client.producer import Producer
from minikafka.protocol.records import iterate, iterate_batches, read_header

from .clients import API_TIMEOUT_MS, DELIVERY_TIMEOUT_MS, Client
from .counting import TRANSACTION_TIMEOUT_MS
from .machine import EPOCH_MS
from .watch import COMPACTED

COMPACTED_CONFIGS = {
    "cleanup.policy": "compact",
    "delete.retention.ms": "1000",
    "segment.ms": "500",
    "min.cleanable.dirty.ratio": "0",
    "min.insync.replicas": "2",
}
KEPT_KEYS = 3
MAX_OPEN_S = 0.6
"""Maximum time for which a transaction stays open after its records were written."""


class KeyClient(Client):
    """Sets and deletes keys."""

    kind = "keys"

    async def _work(self) -> None:
        producer = Producer(
            transactional_id=self.kind,
            transaction_timeout_ms=TRANSACTION_TIMEOUT_MS,
            delivery_timeout_ms=DELIVERY_TIMEOUT_MS,
            max_block_ms=API_TIMEOUT_MS,
            wall_clock=lambda: EPOCH_MS / 1000 + self.loop.now_s,
            **self.options(),
        )
        async with producer:
            self.note_start(producer)
            while not self.is_over:
                await self._change(producer)

    async def _change(self, producer: Producer) -> None:
        keys = self.history.keys
        old = [key for key, outcomes in keys.items() if True in outcomes][:-KEPT_KEYS]
        new = b"key %d" % len(keys)
        keys[new] = {False}
        changes = {new: True} | dict.fromkeys(old[:1], False)
        await producer.begin_transaction()
        for key, is_set in changes.items():
            await producer.send(COMPACTED, b"value" if is_set else None, key=key)
        await producer.flush()
        await asyncio.sleep(MAX_OPEN_S * self.random.random())
        if self.random.random() < 0.4:
            await producer.abort_transaction()
            return
        for key, is_set in changes.items():
            keys[key].add(is_set)  # Until the response, both outcomes are possible.
        await producer.commit_transaction()
        keys |= {key: {is_set} for key, is_set in changes.items()}


def keys_of(partition: Partition) -> set[bytes]:
    """Return the keys that a reader of committed records would get from this replica."""
    log, values = partition.log, dict[bytes, bytes | None]()
    aborted = AbortedTransactions(log.aborted.between(log.log_start_offset, log.log_end_offset))
    for segment in log.segments:
        for batch in iterate_batches(segment.file.pread(segment.size_bytes, 0)):
            header = read_header(batch)
            if not aborted.hides(batch, header) and not header.is_control:
                values |= {each.key: each.value for each in iterate(batch, header)}
    return {key for key, value in values.items() if value is not None}
