"""A group that records the commits of a worker."""

import asyncio
from typing import Any

from minikafka import KafkaError, TopicPartition
from minikafka.client.group.offsets import GroupMetadata
from minikafka.worker.partitions.commits import WorkCommits
from minikafka.worker.partitions.ledger import Commits, WorkLedger

P0, P1 = TopicPartition("t", 0), TopicPartition("t", 1)


def offsets_of(commits: Commits) -> dict[TopicPartition, int]:
    return {name: each.offset for name, each in commits.items()}


class Group:
    """Replaces a consumer in a group: accepts, refuses or delays commits."""

    group_id: str | None = "g"
    bootstrap_servers = "broker.invalid:9092"

    def __init__(self) -> None:
        self.committed: list[dict[TopicPartition, int]] = []
        self.refusals: list[Exception] = []
        self.waits = False
        self.topics = {"t"}
        self.places = {P0: 6, P1: 6}

    def subscription(self) -> set[str]:
        return self.topics

    def positions(self) -> dict[TopicPartition, int]:
        return self.places

    async def commit(self, offsets: Commits) -> None:
        if self.waits:
            await asyncio.sleep(3600)
        if self.refusals:
            raise self.refusals.pop()
        self.committed.append(offsets_of(offsets))

    def group_metadata(self) -> GroupMetadata:
        return GroupMetadata("g")


def commits_of(group: Any, ledger: WorkLedger) -> tuple[WorkCommits, list[KafkaError]]:
    refused: list[KafkaError] = []
    return WorkCommits(group, ledger, refused.append), refused
