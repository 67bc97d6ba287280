"""Deletes finished records, without deleting other records that now have the same offsets.

    see the topic ──> find out which offsets are finished ──> see it again ──> delete, at once

An offset may have another record after each of these events, so none may lie in between:

    the topic has a new id         it was deleted and created again
    a partition has a new epoch    its leader may have lost records, in an unclean election
    all connections were lost      a restored backup repeats ids and epochs

Only minikafka checks the topic's id in the request itself, so a request is never sent again.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from ..client.administration.side_topics import look_up
from ..client.administration.topics import delete_records_request
from ..client.errors import KafkaTimeout
from ..client.lifecycle.tasks import all_of
from ..client.network.metadata import NO_LEADER
from ..client.network.network import CONNECT_MS, Network
from ..client.network.outcome import partition_outcome, raise_first, topic_outcome
from ..protocol.api.delete_records import DeleteRecordsResponse
from ..protocol.errors import NetworkException
from ..protocol.topic_partition import TopicPartition

MAX_CHECK_AGE_MS: Final = 1000
"""The longest time between checking the topic and sending the DeleteRecords request.

If the process was suspended for longer, the topic may have been replaced meanwhile.
"""
TIMEOUT_MS: Final = 30_000

type Offsets = Mapping[TopicPartition, int]


@dataclass(frozen=True, slots=True)
class SeenTopic:
    """A snapshot of a topic's id, leaders and leader epochs.

    Comparing two snapshots shows whether an offset still refers to the same record.
    """

    network: Network
    name: str
    topic_id: bytes
    epochs: dict[TopicPartition, int]
    leaders: dict[TopicPartition, int]
    """The leader's node id, for each partition that has a leader."""
    outage_count: int
    asked_ms: int

    def unchanged_in(self, later: SeenTopic) -> set[TopicPartition]:
        """Return the partitions whose offsets still have the same records."""
        if later.topic_id != self.topic_id or later.outage_count != self.outage_count:
            return set()
        return {name for name, _ in self.epochs.items() & later.epochs.items()}

    async def delete_below(self, offsets: Offsets) -> Offsets:
        """Delete the records below `offsets`, in the partitions unchanged since this snapshot.

        Returns the offsets of those partitions. Raises KafkaError.
        """
        if not offsets:
            return {}
        now = await see_topic(self.network, self.name)
        names = sorted(self.unchanged_in(now) & offsets.keys() & now.leaders.keys())
        await all_of(
            now._delete(leader, {e: offsets[e] for e in names if now.leaders[e] == leader})
            for leader in {now.leaders[name] for name in names}
        )
        return {name: offsets[name] for name in names}

    async def _delete(self, leader: int, offsets: Offsets) -> None:
        network = self.network
        connection = await network.connection(leader, CONNECT_MS)
        if network.outage_count != self.outage_count:
            raise NetworkException("the connections were lost after the offsets had been read")
        if (age_ms := network.now_ms() - self.asked_ms) > MAX_CHECK_AGE_MS:
            raise KafkaTimeout(f"the topic was checked {age_ms} ms ago, and may be another one now")
        request = delete_records_request(offsets, TIMEOUT_MS)
        request.topics[0].expected_id = self.topic_id
        with network.watch(connection, offsets):
            response = await connection.request(request, DeleteRecordsResponse, TIMEOUT_MS)
        raise_first(
            partition_outcome(topic.name, each.partition_index, each.error_code, None)
            for topic in response.topics
            for each in topic.partitions
        )


async def see_topic(network: Network, name: str) -> SeenTopic:
    """Return a topic as it is now; raises KafkaError, also if it does not exist."""
    asked_ms = network.now_ms()
    found = (await look_up(network, [name], TIMEOUT_MS))[name]
    raise_first([topic_outcome(name, found.error_code, None)])
    partitions = [(TopicPartition(name, each.partition_index), each) for each in found.partitions]
    epochs = {key: each.leader_epoch for key, each in partitions}
    leaders = {key: each.leader_id for key, each in partitions if each.leader_id != NO_LEADER}
    return SeenTopic(network, name, found.topic_id, epochs, leaders, network.outage_count, asked_ms)
