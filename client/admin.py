"""The admin client: describes and changes a cluster.

administration/topics         topics, partitions and their leaders; deleted records
administration/configs        configuration of topics, brokers and groups
administration/groups         groups of all types, and the committed offsets of consumers
administration/share_offsets  the start offsets of share groups
administration/transactions   transactional ids and their transactions
administration/users, acls    users with their SCRAM credentials, and what they may do
administration/brokers        controllers, data directories, active producers
network/requests              retries: a request that only reads is sent until it succeeds
"""

# From Python 3.15 on, these are loaded on first use (PEP 810). A short program needs few of them.
__lazy_modules__ = [
    "minikafka.client.administration",
    "minikafka.client.administration.brokers",
    "minikafka.client.administration.groups",
    "minikafka.client.administration.share_offsets",
    "minikafka.client.administration.transactions",
    "minikafka.client.group.coordinator",
    "minikafka.client.group.offsets",
]

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from random import Random
from typing import Unpack

from ..protocol.acls import Acl, AclFilter
from ..protocol.api.alter_configs import AlterConfigsResponse
from ..protocol.api.describe_configs import DescribeConfigsResponse
from ..protocol.api.elect_leaders import ElectionType
from ..protocol.api.incremental_alter_configs import IncrementalAlterConfigsResponse
from ..protocol.api.list_config_resources import (
    ListConfigResourcesRequest,
    ListConfigResourcesResponse,
)
from ..protocol.api.list_transactions import ANY_DURATION, ListTransactionsRequest
from ..protocol.api.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse
from ..protocol.scram import MIN_ITERATIONS
from ..protocol.topic_partition import TopicPartition
from ..transport.connection import Connection
from .administration import acls as acl_requests
from .administration import brokers as broker_requests
from .administration import configs, groups, share_offsets, transactions, users
from .administration import topics as topic_requests
from .administration.brokers import LogDirInfo, ProducerState, QuorumInfo, QuorumReplica
from .administration.configs import ConfigChange, ConfigEntry, ConfigResource
from .administration.groups import GroupDescription, GroupListing, GroupMember
from .administration.share_offsets import ShareOffset
from .administration.topics import NewPartitions, NewTopic, PartitionReassignment
from .administration.transactions import TransactionDescription, TransactionListing
from .client import Client
from .delay.deleting import delete_with_delayed
from .group.coordinator import Coordinator
from .group.offsets import fetch_committed, fetch_committed_of_groups
from .network import requests
from .network.metadata import BrokerAddress, PartitionInfo, TopicInfo, brokers_of, topic_of
from .network.network import ANY_NODE, CONTROLLER, Network
from .network.outcome import Outcome, raise_first, topic_outcome
from .network.reactions import ADMIN
from .network.requests import OffsetAndTimestamp, list_offsets
from .options.config import suggest_keywords
from .options.security_options import SecurityOptions
from .record import OffsetAndMetadata

__all__ = [
    "Acl",
    "AclFilter",
    "AdminClient",
    "BrokerAddress",
    "ClusterDescription",
    "ConfigChange",
    "ConfigEntry",
    "ConfigResource",
    "ElectionType",
    "GroupDescription",
    "GroupListing",
    "GroupMember",
    "LogDirInfo",
    "NewPartitions",
    "NewTopic",
    "OffsetAndMetadata",
    "OffsetAndTimestamp",
    "PartitionInfo",
    "PartitionReassignment",
    "ProducerState",
    "QuorumInfo",
    "QuorumReplica",
    "ShareOffset",
    "TopicInfo",
    "TransactionDescription",
    "TransactionListing",
]


@dataclass(frozen=True, slots=True)
class ClusterDescription:
    """A cluster and its brokers; `controller_id` is -1 if it is unknown."""

    cluster_id: str | None
    controller_id: int
    brokers: tuple[BrokerAddress, ...]


class AdminClient(Client[Network]):
    """Describes and changes a cluster.

    Calls without a `timeout_ms` raise KafkaTimeout after `request_timeout_ms`. If a call fails for
    one of several topics, resources or groups, it still tries the others, and then raises the first
    error.

    After a connection error, the client repeats only calls that read. The cluster may have made a
    change although the response was lost, so check that before you repeat the call.
    """

    @suggest_keywords
    def __init__(
        self,
        *,
        bootstrap_servers: str | list[str] | None = None,
        client_id: str = "minikafka",
        request_timeout_ms: int = 30_000,
        retry_backoff_ms: int = 100,
        metadata_max_age_ms: int = 300_000,
        random: Random | None = None,
        **security: Unpack[SecurityOptions],
    ) -> None:
        """Check the options; raises ValueError or TypeError. `start` opens the connections.

        Args:
            bootstrap_servers: One or more brokers, as a list or separated by commas. By default,
                `start` reads the environment; see docs/client-reference.md#the-address.
            client_id: The name of the client in the logs of the broker.
            request_timeout_ms: The time limit of a request. If the broker delays a producer or a
                consumer because of a quota, the limit grows by that delay, up to 2 minutes.
            retry_backoff_ms: The wait before a retry. For connections, metadata and a producer's
                batches, it doubles each time, up to a second.
            metadata_max_age_ms: The interval at which the metadata is refreshed.
            random: A `random.Random`. Seed it in a test to repeat the client's random choices, such
                as the partition of a record without a key.
        """
        self._timeout_ms = request_timeout_ms
        super().__init__(
            "admin client",
            bootstrap_servers=bootstrap_servers,
            client_id=client_id,
            request_timeout_ms=request_timeout_ms,
            retry_backoff_ms=retry_backoff_ms,
            metadata_max_age_ms=metadata_max_age_ms,
            allow_auto_create_topics=False,
            random=random,
            security=security,
        )

    async def _start(self) -> None:
        if self._running is None:
            network = self._new_network()
            await network.start()
            self._running = network

    async def close(self) -> None:
        """Close the connections."""
        self._lifetime.check_loop()
        network, self._running = self._running, None
        self._lifetime.closed()
        if network is not None:
            await network.close()

    async def create_topics(
        self,
        new_topics: Sequence[NewTopic],
        *,
        timeout_ms: int | None = None,
        validate_only: bool = False,
    ) -> None:
        """Create topics; with `validate_only`, only check whether that would succeed."""
        outcomes = await topic_requests.create_topics(
            self._require_running(), new_topics, self._or_default(timeout_ms), validate_only
        )
        raise_first(outcomes)

    async def create_partitions(
        self,
        topics: Mapping[str, NewPartitions | int],
        *,
        timeout_ms: int | None = None,
        validate_only: bool = False,
    ) -> None:
        """Add partitions to topics; the number is the new total of each topic."""
        outcomes = await topic_requests.create_partitions(
            self._require_running(), topics, self._or_default(timeout_ms), validate_only
        )
        raise_first(outcomes)

    async def delete_topics(self, names: Sequence[str], *, timeout_ms: int | None = None) -> None:
        """Delete topics with all their records, including those that `send_later` has delayed.

        To delete the delayed records, the user must be allowed to describe and delete
        `minikafka-delay.TOPIC`.
        """
        network, timeout_ms = self._require_running(), self._or_default(timeout_ms)
        await delete_with_delayed(network, self.connector, _listed(names), timeout_ms)

    async def delete_records(
        self, offsets: Mapping[TopicPartition, int], *, timeout_ms: int | None = None
    ) -> dict[TopicPartition, int]:
        """Delete each partition's records below an offset; -1 deletes all (KIP-107).

        Returns the new first offset of each partition.
        """
        network = self._require_running()
        offsets = {TopicPartition(*each): offset for each, offset in offsets.items()}
        return await topic_requests.delete_records(network, offsets, self._or_default(timeout_ms))

    async def elect_leaders(
        self,
        election_type: int,
        partitions: Sequence[TopicPartition] | None = None,
        *,
        timeout_ms: int | None = None,
    ) -> list[TopicPartition]:
        """Elect leaders for these partitions, or for all: PREFERRED or UNCLEAN (KIP-460).

        Returns the partitions with a new leader. An unclean election chooses a replica that is not
        in sync if there is no other, and loses the records that this replica lacks.
        """
        network, timeout_ms = self._require_running(), self._or_default(timeout_ms)
        return await topic_requests.elect_leaders(network, election_type, partitions, timeout_ms)

    async def alter_partition_reassignments(
        self,
        targets: Mapping[TopicPartition, Sequence[int] | None],
        *,
        allow_replication_factor_change: bool = True,
        timeout_ms: int | None = None,
    ) -> None:
        """Start to move partitions to these brokers, with the preferred leader first (KIP-455).

        None in place of the brokers cancels a partition's reassignment.
        """
        network, timeout_ms = self._require_running(), self._or_default(timeout_ms)
        raise_first(
            await topic_requests.alter_reassignments(
                network, targets, allow_replication_factor_change, timeout_ms
            )
        )

    async def list_partition_reassignments(
        self, partitions: Sequence[TopicPartition] | None = None
    ) -> dict[TopicPartition, PartitionReassignment]:
        """Return the reassignments in progress of these partitions, or of all."""
        network = self._require_running()
        return await topic_requests.list_reassignments(network, partitions, self._timeout_ms)

    async def describe_quorum(self, broker: int | None = None) -> QuorumInfo:
        """Ask this broker, or any, for the leader, voters and observers of the metadata log."""
        network = self._require_running()
        return await broker_requests.describe_quorum(network, self._timeout_ms, broker)

    async def unregister_broker(self, broker_id: int) -> None:
        """Remove a broker that will not return; a running broker registers again."""
        network = self._require_running()
        raise_first(await broker_requests.unregister_broker(network, broker_id, self._timeout_ms))

    async def describe_producers(
        self, partitions: Sequence[TopicPartition]
    ) -> dict[TopicPartition, tuple[ProducerState, ...]]:
        """Return the idempotent and transactional producers of each partition (KIP-664)."""
        network = self._require_running()
        partitions = [TopicPartition(*each) for each in partitions]
        return await broker_requests.describe_producers(network, partitions, self._timeout_ms)

    async def list_offsets(
        self, times: Mapping[TopicPartition, int]
    ) -> dict[TopicPartition, OffsetAndTimestamp]:
        """Return the first offset at or after each time in ms since 1970; -1 if there is none.

        The time -2 stands for the first offset of a partition, and -1 for its end.
        """
        network = self._require_running()
        times = {TopicPartition(*each): time for each, time in times.items()}
        return await list_offsets(network, times, self._timeout_ms, reactions=ADMIN)

    async def list_topics(self, *, include_internal: bool = False) -> list[str]:
        """Return the names of all topics, sorted."""
        response = await self._request_metadata(None)
        return sorted(
            topic.name
            for topic in response.topics
            if topic.name is not None and (include_internal or not topic.is_internal)
        )

    async def describe_topics(self, names: Sequence[str] | None = None) -> list[TopicInfo]:
        """Return these topics, or all, in order of name; raises an error for a missing topic."""
        if names is None:
            found = (await self._request_metadata(None)).topics
        else:
            names = _listed(names)
            found = await requests.query_topics(self._require_running(), names, self._timeout_ms)
        raise_first(topic_outcome(topic.name, topic.error_code, None) for topic in found)
        return sorted(map(topic_of, found), key=lambda each: each.name)

    async def describe_cluster(self, *, include_fenced_brokers: bool = False) -> ClusterDescription:
        """Return the cluster's id, its controller, and its brokers in order of id.

        `include_fenced_brokers` adds registered brokers that are down (KIP-1073).
        """
        if include_fenced_brokers:
            network = self._require_running()
            found = await broker_requests.describe_cluster(network, self._timeout_ms)
            addresses = (
                BrokerAddress(each.broker_id, each.host, each.port, each.rack)
                for each in sorted(found.brokers, key=lambda each: each.broker_id)
            )
            return ClusterDescription(found.cluster_id, found.controller_id, tuple(addresses))
        response = await self._request_metadata([])
        brokers = brokers_of(response)
        return ClusterDescription(
            response.cluster_id,
            response.controller_id,
            tuple(brokers[node_id] for node_id in sorted(brokers)),
        )

    async def describe_configs(
        self,
        resources: Sequence[ConfigResource],
        *,
        include_synonyms: bool = False,
        include_documentation: bool = False,
    ) -> dict[ConfigResource, dict[str, ConfigEntry]]:
        """Return all configs of these resources, by name."""
        network = self._require_running()
        found: dict[ConfigResource, dict[str, ConfigEntry]] = {}
        outcomes: list[Outcome] = []
        for node_id, group in configs.by_node(resources).items():
            request = configs.describe_request(group, include_synonyms, include_documentation)
            response = await requests.query(
                network,
                request,
                DescribeConfigsResponse,
                self._timeout_ms,
                ANY_NODE if node_id is None else node_id,
            )
            part, part_outcomes = configs.describe_results(response)
            found |= part
            outcomes += part_outcomes
        raise_first(outcomes)
        return found

    async def alter_configs(
        self,
        values: Mapping[ConfigResource, Mapping[str, str | None]],
        *,
        validate_only: bool = False,
    ) -> None:
        """Set these configs of each resource, and reset all its other configs to their defaults.

        Two programs that change different configs of one resource undo each other's changes. Prefer
        incremental_alter_configs.
        """
        outcomes: list[Outcome] = []
        for node_id, group in configs.by_node(values).items():
            part = {resource: values[resource] for resource in group}
            request = configs.alter_request(part, validate_only)
            outcomes += await self._alter(request, AlterConfigsResponse, node_id)
        raise_first(outcomes)

    async def incremental_alter_configs(
        self,
        changes: Mapping[ConfigResource, Sequence[ConfigChange]],
        *,
        validate_only: bool = False,
    ) -> None:
        """Change single configs of each resource (KIP-339)."""
        outcomes: list[Outcome] = []
        for node_id, group in configs.by_node(changes).items():
            part = {resource: changes[resource] for resource in group}
            request = configs.incremental_alter_request(part, validate_only)
            outcomes += await self._alter(request, IncrementalAlterConfigsResponse, node_id)
        raise_first(outcomes)

    async def list_config_resources(self, types: Sequence[int] = ()) -> list[ConfigResource]:
        """Return the resources with configs, of these types or of all (KIP-1142)."""
        network = self._require_running()
        request = ListConfigResourcesRequest(resource_types=list(types))
        response = await requests.query(
            network, request, ListConfigResourcesResponse, self._timeout_ms
        )
        raise_first([Outcome("config resources", response.error_code, None)])
        return sorted(
            ConfigResource(each.resource_type, each.resource_name)
            for each in response.config_resources
        )

    async def describe_log_dirs(
        self, brokers: Sequence[int] | None = None
    ) -> dict[int, tuple[LogDirInfo, ...]]:
        """Return the data directories of these brokers, or of all, with their partitions."""
        if brokers is None:
            brokers = [broker.id for broker in (await self.describe_cluster()).brokers]
        network = self._require_running()
        return {
            node_id: await broker_requests.describe_log_dirs(network, node_id, self._timeout_ms)
            for node_id in brokers
        }

    async def list_groups(
        self,
        states: Sequence[str] | None = None,
        types: Sequence[str] | None = None,
        *,
        brokers: Sequence[int] | None = None,
    ) -> list[GroupListing]:
        """Return the groups that these brokers coordinate, or the groups of all brokers, sorted.

        `states` and `types` filter the groups, if the brokers support that (KIP-518, KIP-848).
        """
        if brokers is None:
            brokers = [broker.id for broker in (await self.describe_cluster()).brokers]
        network = self._require_running()
        return await groups.list_groups(
            network, brokers, states or (), types or (), self._timeout_ms
        )

    async def describe_groups(self, names: Sequence[str]) -> dict[str, GroupDescription]:
        """Return these groups and their members, by name; raises GROUP_ID_NOT_FOUND."""
        network = self._require_running()
        found = {
            name: await groups.describe_group(network, name, self._timeout_ms)
            for name in _listed(names)
        }
        raise_first(outcome for _, outcome in found.values())
        return {name: each for name, (each, _) in found.items() if each is not None}

    async def delete_groups(self, names: Sequence[str]) -> None:
        """Delete groups and their offsets; the groups must have no members (KIP-229)."""
        network = self._require_running()
        names = _listed(names)
        raise_first([await groups.delete_group(network, name, self._timeout_ms) for name in names])

    async def remove_group_members(
        self, name: str, *, instance_ids: Sequence[str] = (), member_ids: Sequence[str] = ()
    ) -> None:
        """Remove members from a group: static ones by instance id, others by member id (KIP-345).

        Use this for members that no longer run, so that the group need not wait for their session
        timeout. A running member joins again.
        """
        network = self._require_running()
        leaving = [("", each) for each in instance_ids] + [(each, None) for each in member_ids]
        raise_first(
            [await groups.remove_member(network, name, *each, self._timeout_ms) for each in leaving]
        )

    async def list_group_offsets(
        self,
        name: str,
        partitions: Sequence[TopicPartition] | None = None,
        *,
        require_stable: bool = False,
    ) -> dict[TopicPartition, OffsetAndMetadata]:
        """Return the committed offsets of a group, for these partitions or for all that have one.

        With `require_stable`, wait for open transactions that may change the offsets (KIP-447).
        """
        coordinator = Coordinator(self._require_running(), name)
        return await fetch_committed(coordinator, partitions, self._timeout_ms, require_stable)

    async def list_offsets_of_groups(
        self, names: Sequence[str], coordinator: int
    ) -> dict[str, dict[TopicPartition, OffsetAndMetadata]]:
        """Return all committed offsets of many groups with one request to their coordinator.

        `coordinator` is the id of a broker. Groups that it does not coordinate are left out.
        """
        network = self._require_running()
        return await fetch_committed_of_groups(
            network, coordinator, _listed(names), self._timeout_ms
        )

    async def alter_group_offsets(
        self, name: str, offsets: Mapping[TopicPartition, int | OffsetAndMetadata]
    ) -> None:
        """Commit offsets for a group that has no members or does not exist yet (KIP-396)."""
        coordinator = Coordinator(self._require_running(), name)
        await groups.alter_offsets(coordinator, offsets, self._timeout_ms)

    async def delete_group_offsets(self, name: str, partitions: Sequence[TopicPartition]) -> None:
        """Delete committed offsets of topics to which no member is subscribed (KIP-496)."""
        coordinator = Coordinator(self._require_running(), name)
        await groups.delete_offsets(coordinator, partitions, self._timeout_ms)

    async def list_share_group_offsets(
        self, name: str, partitions: Sequence[TopicPartition] | None = None
    ) -> dict[TopicPartition, ShareOffset]:
        """Return a share group's start offsets and lag, in these partitions or in all (KIP-932)."""
        coordinator = Coordinator(self._require_running(), name)
        return await share_offsets.list_offsets(coordinator, partitions, self._timeout_ms)

    async def alter_share_group_offsets(
        self, name: str, offsets: Mapping[TopicPartition, int]
    ) -> None:
        """Set the start offsets of a share group that has no members or does not exist yet.

        The group then gets all records from these offsets on, including those that it had finished.
        """
        coordinator = Coordinator(self._require_running(), name)
        await share_offsets.alter_offsets(coordinator, offsets, self._timeout_ms)

    async def delete_share_group_offsets(self, name: str, topics: Sequence[str]) -> None:
        """Delete a share group's progress in these topics; the group must have no members.

        The group's config `share.auto.offset.reset` then decides where it starts.
        """
        coordinator = Coordinator(self._require_running(), name)
        await share_offsets.delete_offsets(coordinator, _listed(topics), self._timeout_ms)

    async def list_transactions(
        self,
        *,
        states: Sequence[str] = (),
        producer_ids: Sequence[int] = (),
        min_duration_ms: int | None = None,
        transactional_id_pattern: str | None = None,
    ) -> list[TransactionListing]:
        """Return the transactional ids of all brokers with their states, sorted (KIP-664).

        `min_duration_ms` selects transactions that have been open for longer (KIP-994).
        `transactional_id_pattern` is a regular expression (KIP-1152).
        """
        request = ListTransactionsRequest(
            state_filters=list(states),
            producer_id_filters=list(producer_ids),
            duration_filter=ANY_DURATION if min_duration_ms is None else min_duration_ms,
            transactional_id_pattern=transactional_id_pattern,
        )
        node_ids = [broker.id for broker in (await self.describe_cluster()).brokers]
        network = self._require_running()
        return await transactions.list_transactions(network, node_ids, request, self._timeout_ms)

    async def describe_transactions(
        self, transactional_ids: Sequence[str]
    ) -> dict[str, TransactionDescription]:
        """Return the state of these transactional ids; raises TRANSACTIONAL_ID_NOT_FOUND."""
        network = self._require_running()
        found = {
            each: await transactions.describe_transaction(network, each, self._timeout_ms)
            for each in _listed(transactional_ids)
        }
        raise_first(outcome for _, outcome in found.values())
        return {name: each for name, (each, _) in found.items() if each is not None}

    async def abort_transaction(self, partition: TopicPartition, start_offset: int) -> None:
        """Abort a hanging transaction, which is open in a partition since this offset (KIP-664).

        describe_producers returns the start offsets. Use this only for a transaction that its
        coordinator does not know. Any other transaction may still commit, and would then lack its
        records in this partition.
        """
        network = self._require_running()
        partition = TopicPartition(*partition)
        await transactions.abort_transaction(network, partition, start_offset, self._timeout_ms)

    async def describe_users(self, names: Sequence[str] | None = None) -> dict[str, dict[str, int]]:
        """Return these users, or all, with the iterations of each SCRAM mechanism (KIP-554)."""
        names = None if names is None else _listed(names)
        return await users.describe_users(self._require_running(), names, self._timeout_ms)

    async def set_user(
        self,
        name: str,
        password: str,
        *,
        mechanisms: Sequence[str] | None = None,
        iterations: int = MIN_ITERATIONS,
    ) -> None:
        """Add a user, or replace its password (KIP-554).

        The client sends a hash of the password. That is enough to log in, so use TLS.

        `mechanisms` are "SCRAM-SHA-256" and "SCRAM-SHA-512", by default both. The user's
        credentials for any other mechanism are deleted. A call that fails may have changed only one
        mechanism, so repeat it.
        """
        network = self._require_running()
        await users.set_user(network, name, password, mechanisms, iterations, self._timeout_ms)

    async def delete_user(self, name: str) -> None:
        """Delete a user's credentials, but not its ACLs; raises RESOURCE_NOT_FOUND."""
        await users.delete_user(self._require_running(), name, self._timeout_ms)

    async def create_acls(self, acls: Sequence[Acl]) -> None:
        """Create ACLs, unless they exist (KIP-140).

        If one is invalid, this raises INVALID_REQUEST, but still creates the valid ones.
        """
        await acl_requests.create_acls(self._require_running(), acls, self._timeout_ms)

    async def describe_acls(self, acl_filter: AclFilter | None = None) -> list[Acl]:
        """Return the ACLs that a filter selects, or all, sorted."""
        network = self._require_running()
        return await acl_requests.describe_acls(
            network, acl_filter or AclFilter(), self._timeout_ms
        )

    async def delete_acls(self, filters: Sequence[AclFilter]) -> list[Acl]:
        """Delete the ACLs that any of the filters selects, and return them sorted."""
        return await acl_requests.delete_acls(self._require_running(), filters, self._timeout_ms)

    async def _request_metadata(
        self, topics: list[MetadataRequestTopic] | None
    ) -> MetadataResponse:
        """Request the metadata of these topics, or of all."""
        request = MetadataRequest(topics=topics, allow_auto_topic_creation=False)
        network = self._require_running()
        return await requests.query(network, request, MetadataResponse, self._timeout_ms)

    async def _alter(
        self,
        request: object,
        response_class: type[AlterConfigsResponse | IncrementalAlterConfigsResponse],
        node_id: int | None,
    ) -> list[Outcome]:
        """Send config changes of a broker to that broker, and others to the controller."""
        network = self._require_running()

        async def send(connection: Connection, left_ms: int) -> list[Outcome]:
            response = await connection.request(request, response_class, left_ms)
            return configs.alter_outcomes(response)

        receiver = CONTROLLER if node_id is None else node_id
        return await requests.change(network, send, self._timeout_ms, receiver)

    def _or_default(self, timeout_ms: int | None) -> int:
        return self._timeout_ms if timeout_ms is None else timeout_ms


def _listed(names: Sequence[str]) -> list[str]:
    """Return the names as a list; raises TypeError for a single string, which is a sequence too."""
    if isinstance(names, str):
        raise TypeError(f"expected a list of names, not the single name {names!r}")
    return list(names)
