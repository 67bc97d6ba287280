"""A consumer for programs that read topics up to their present end, and then stop.

With `read_committed`, `end_offsets` returns the start of the first open transaction. That hides all
later records, also those of other producers. A program that stopped there would report a part of
the topic as the whole. So it reads up to the high watermarks, and waits for such transactions.
"""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Final

from ..protocol.topic_partition import TopicPartition
from .consume.positions import READ_UNCOMMITTED
from .consumer import Consumer
from .errors import KafkaError, KafkaTimeout
from .network.requests import LATEST, list_offsets

TRANSACTION_WAIT_MS: Final = 5000
NAMING_MS: Final = 5000
"""The time limit of each request for the name of a transaction."""


class OpenTransaction(KafkaTimeout):
    """An open transaction hides records from a reader with `read_committed`."""


class FiniteConsumer(Consumer):
    """A consumer that also sees how far the partitions extend beyond open transactions."""

    async def log_offsets(
        self, partitions: Iterable[TopicPartition], time: int = LATEST
    ) -> dict[TopicPartition, int]:
        """Return the high watermarks, or the offsets at a time, whatever transactions are open.

        The offset is -1 if all records are older than the time.
        """
        network, times = self._require_running().network, dict.fromkeys(partitions, time)
        found = await list_offsets(network, times, self._settings.timeout_ms, READ_UNCOMMITTED)
        return {name: each.offset for name, each in found.items()}

    async def wait_for_transactions(
        self, ends: Mapping[TopicPartition, int], wait_ms: int | None = None
    ) -> None:
        """Wait until this consumer can read up to these offsets; raises OpenTransaction."""
        network = self._require_running().network
        deadline_ms = network.now_ms() + (TRANSACTION_WAIT_MS if wait_ms is None else wait_ms)
        while True:
            stable = await self.end_offsets(list(ends))
            ends = {name: end for name, end in ends.items() if stable[name] < end}
            if not ends:
                return
            if network.now_ms() >= deadline_ms:
                name = min(ends)
                raise OpenTransaction(
                    f"{await self._transaction_at(name, stable[name])} is still open, and hides "
                    f"the records of {name.topic}-{name.partition} from offset {stable[name]} on"
                )
            await network.pause(deadline_ms)

    async def _transaction_at(self, name: TopicPartition, offset: int) -> str:
        """Name the transaction that starts at an offset, as far as the permissions allow."""
        from .admin import AdminClient  # Imported on use, for a fast start.

        subject = "a transaction"
        with suppress(KafkaError):
            async with AdminClient(
                bootstrap_servers=self._feed.known_servers(),
                connector=self.connector,
                client_id=self._network_settings.client_id,
                request_timeout_ms=NAMING_MS,
            ) as admin:
                for producer in (await admin.describe_producers([name]))[name]:
                    if producer.transaction_start_offset == offset:
                        subject = f"the transaction of producer {producer.producer_id}"
                        ids = [producer.producer_id]
                        for each in await admin.list_transactions(producer_ids=ids):
                            subject = f"transaction {each.transactional_id!r}"
        return subject
