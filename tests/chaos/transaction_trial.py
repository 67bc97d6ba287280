"""A cluster with transactions that faults befall; see transactions.py for writers and copiers.

After each fault, every writer and the group of copiers continue within LIVENESS_S. In the end, each
transaction is committed or aborted as a whole, and each committed record was copied once.
"""

from collections.abc import Mapping, Sequence
from pathlib import Path

from .cluster_trial import REPLICAS, ClusterTrial
from .copier_process import copy_in_process
from .progress import Progress
from .transactions import (
    COPIES,
    TRANSACTION_TIMEOUT_MS,
    TRANSACTIONS,
    WRITER_TIMEOUT_MS,
    ErrorCheck,
    Transactions,
    copy,
    create_topics,
    transaction_faults,
    write_transactions,
)


class TransactionTrial(ClusterTrial):
    """Writers and copiers take the place of all other drivers."""

    topic = TRANSACTIONS
    compared_topics = (TRANSACTIONS, COPIES, "__consumer_offsets", "__transaction_state")
    producers = {}
    writers: Sequence[str] = ("confluent", "minikafka")
    copiers: Sequence[str] = ("confluent", "minikafka")

    def __init__(self, directory: Path, *options: str, environment: Mapping[str, str] = {}) -> None:
        super().__init__(directory, *options, environment=environment)
        self.transactions = [Transactions(f"writer-{name}") for name in self.writers]
        self.copied = Progress("copiers")
        """Of the whole group, because one member may make no progress; see copier_process.py."""

    def figures(self) -> str:
        """Return what was done, in a few words."""
        return (
            f"{sum(each.acknowledged_count for each in self.transactions)} transactions committed, "
            f"{self.copied.acknowledged_count} records copied"
        )

    def _create_topics(self) -> None:
        create_topics(self.cluster, REPLICAS)

    def _begin_work(self) -> None:
        for client, transactions in zip(self.writers, self.transactions, strict=True):
            errors = ErrorCheck(WRITER_TIMEOUT_MS)
            self.load.begin(write_transactions, client, transactions, errors, self.pause_s)
        for client in self.copiers:
            name = f"copier-{client}"
            if client == "confluent":
                self.load.begin(copy_in_process, name, self.copied)
            else:
                errors = ErrorCheck(TRANSACTION_TIMEOUT_MS)
                self.load.begin(copy, client, name, self.copied, errors)

    def _faults(self) -> Sequence[object]:
        faults = transaction_faults(self.cluster.bootstrap_servers, self.transactions)
        # The followers may not have the last record yet: that a copier has left its group.
        self.load.wait(lambda: not self.differing_partitions())
        return faults
