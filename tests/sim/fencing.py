"""Tracks which producer owns each transactional id, to tell whether a fatal error has a reason.

The clients cannot know: a delayed InitProducerId request also counts as a successor.
"""

from contextlib import AbstractContextManager
from typing import Any
from unittest.mock import patch

from minikafka.broker.transaction import shard
from minikafka.broker.transaction.transaction import TransactionMetadata, TransactionStateMachine


def noting_owners(owners: dict[str, tuple[int, int]]) -> AbstractContextManager[Any]:
    """Keep the first id and epoch of the newest producers, until their transactions expire."""

    class NotingMachine(TransactionStateMachine):
        def initialize(self, expected, *arguments):
            result = super().initialize(expected, *arguments)
            if expected is None and isinstance(result, TransactionMetadata):
                owners[self.transactional_id] = result.producer
            return result

        def time_out(self, open_ms, now_ms):
            if result := super().time_out(open_ms, now_ms):
                owners.pop(self.transactional_id, None)
            return result

    return patch.object(shard, "TransactionStateMachine", NotingMachine)
