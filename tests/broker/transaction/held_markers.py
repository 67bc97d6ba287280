"""Markers of transactions that are written when the test wants it."""

from collections.abc import Callable, Iterable

from minikafka.broker.node.node import Node
from minikafka.broker.transaction.transaction import TransactionMetadata

from ...support.parts import parts_of


class HeldMarkers:
    """Replaces the `MarkerWriter` of a node: no marker is written."""

    def __init__(self, node: Node) -> None:
        self._waiting: list[Callable[[], None]] = []
        coordinator = parts_of(node).coordinators.transactions.running
        assert coordinator is not None
        coordinator._markers = self  # type: ignore[assignment]

    def write(self, transaction: TransactionMetadata, epoch: int, done: Callable[[], None]) -> None:
        """Note that a transaction waits for its markers."""
        del transaction, epoch
        self._waiting.append(done)

    def cancel(self, transactional_ids: Iterable[str]) -> None:
        """Forget the transactions."""
        if transactional_ids:
            self._waiting.clear()

    def release(self) -> None:
        """Report that all markers are written."""
        waiting, self._waiting = self._waiting, []
        for done in waiting:
            done()
