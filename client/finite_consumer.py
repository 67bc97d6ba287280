"""A consumer for our own commands and the test kit, which need more than `until_end` offers.

They choose how long to wait for a transaction, stop at a time, or change the number of records from
one call to the next. The rules for the end are in consume/ends.
"""

from collections.abc import Iterable, Mapping

from ..protocol.topic_partition import TopicPartition
from .consume import ends as end_rules
from .consume.ends import Ends
from .consume.open_transactions import held_back, offsets_at, open_transaction
from .consume.readers import Call, current_reader
from .consumer import Consumer
from .network.requests import LATEST
from .record import ConsumerRecord


class FiniteConsumer(Consumer):
    """A consumer that also sees how far the partitions extend beyond open transactions."""

    async def getmany_before(
        self, ends: Ends, max_records: int
    ) -> dict[TopicPartition, list[ConsumerRecord]]:
        """Wait for records before the ends; return none at the ends. Raises as `until_end` does."""
        call = Call(current_reader(), ends=ends)
        return await self._collect(call, max_records, timeout_ms=0)

    async def log_offsets(
        self, partitions: Iterable[TopicPartition], time: int = LATEST
    ) -> dict[TopicPartition, int]:
        """Return the high watermarks, or the offsets at a time, whatever transactions are open.

        The offset is -1 if all records are older than the time.
        """
        network = self._require_running().network
        return await offsets_at(network, partitions, self._settings.timeout_ms, time=time)

    async def wait_for_transactions(self, ends: Mapping[TopicPartition, int]) -> None:
        """Wait, without reading, until no transaction hides these ends; raises OpenTransaction."""
        network = self._require_running().network
        wait_ms = end_rules.TRANSACTION_WAIT_MS
        if hidden := await held_back(network, ends, self._settings.timeout_ms, wait_ms):
            raise await open_transaction(network, *min(hidden.items()))
