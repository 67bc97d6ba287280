"""Kafka's error codes, and the exceptions of the client.

In a response, an error is an int16. `ErrorCode` defines its values, with Kafka's names and numbers.
The messages are minikafka's own.

    ErrorCode.NOT_COORDINATOR                        == 16, an int
    ErrorCode.NOT_COORDINATOR.retriable, .message

The client raises a `KafkaError` for an error code. There is one subclass per code, created on first
use, so that programs can catch a specific error:

    except errors.UnknownTopicOrPartition: ...
    raise KafkaError.of(response.error_code, "topic 'orders'")

*Retriable* means that the same request may succeed later, usually after a refresh of the metadata.
It does not mean that the request had no effect: after REQUEST_TIMED_OUT, the broker may have
completed it.

Left out: the further exception groups of Kafka's Java client (refresh metadata, close the
producer). minikafka's client makes these decisions by code.
"""

import functools
from enum import IntEnum
from typing import Final, NamedTuple


class ErrorCode(IntEnum):
    """The error codes of Kafka 4.4, with `retriable` and a message."""

    retriable: bool
    message: str

    def __new__(cls, value: int, retriable: bool, message: str) -> ErrorCode:
        """Create one row of the table below: (number, retriable, message)."""
        code = int.__new__(cls, value)
        code._value_ = value
        code.retriable = retriable
        code.message = message
        return code

    UNKNOWN_SERVER_ERROR = -1, False, "the broker had an unexpected error; see its log"
    NONE = 0, False, "no error"
    OFFSET_OUT_OF_RANGE = 1, False, "the offset is outside the partition's log"
    CORRUPT_MESSAGE = 2, True, "a record batch is corrupt: its checksum, size or format is wrong"
    UNKNOWN_TOPIC_OR_PARTITION = 3, True, "the topic or partition does not exist"
    INVALID_FETCH_SIZE = 4, False, "the requested fetch size is invalid"
    LEADER_NOT_AVAILABLE = 5, True, "the partition has no leader at the moment"
    NOT_LEADER_OR_FOLLOWER = (
        6,
        True,
        "the broker is not the leader, or has no replica, of the partition",
    )
    REQUEST_TIMED_OUT = 7, True, "the request timed out; it may still take effect"
    BROKER_NOT_AVAILABLE = 8, False, "the broker is not available"
    REPLICA_NOT_AVAILABLE = 9, True, "the broker has no available replica of the partition"
    MESSAGE_TOO_LARGE = 10, False, "a record batch is larger than the topic allows"
    STALE_CONTROLLER_EPOCH = 11, False, "the request comes from a former controller"
    OFFSET_METADATA_TOO_LARGE = 12, False, "the offset commit metadata is too long"
    NETWORK_EXCEPTION = 13, True, "the connection was closed before the response arrived"
    COORDINATOR_LOAD_IN_PROGRESS = 14, True, "the coordinator is still loading its state"
    COORDINATOR_NOT_AVAILABLE = 15, True, "no coordinator is available at the moment"
    NOT_COORDINATOR = 16, True, "the broker is not the coordinator of this group or transaction"
    INVALID_TOPIC_EXCEPTION = 17, False, "the topic name is invalid, or the topic is internal"
    RECORD_LIST_TOO_LARGE = 18, False, "a record batch is larger than the maximum segment size"
    NOT_ENOUGH_REPLICAS = 19, True, "there are too few in-sync replicas; nothing was written"
    NOT_ENOUGH_REPLICAS_AFTER_APPEND = (
        20,
        True,
        "the batch was written, but there are too few in-sync replicas",
    )
    INVALID_REQUIRED_ACKS = 21, False, "acks must be -1, 0 or 1"
    ILLEGAL_GENERATION = 22, False, "the generation is not the current generation of the group"
    INCONSISTENT_GROUP_PROTOCOL = 23, False, "the member and its group have no protocol in common"
    INVALID_GROUP_ID = 24, False, "the group id is invalid"
    UNKNOWN_MEMBER_ID = 25, False, "the member does not belong to the group"
    INVALID_SESSION_TIMEOUT = 26, False, "the session timeout is outside the broker's limits"
    REBALANCE_IN_PROGRESS = 27, False, "the group is rebalancing; the member must join again"
    INVALID_COMMIT_OFFSET_SIZE = 28, False, "the committed offsets do not fit into one record batch"
    TOPIC_AUTHORIZATION_FAILED = 29, False, "no permission for this topic"
    GROUP_AUTHORIZATION_FAILED = 30, False, "no permission for this group"
    CLUSTER_AUTHORIZATION_FAILED = 31, False, "no permission for this operation on the cluster"
    INVALID_TIMESTAMP = 32, False, "a record's timestamp is too far from the broker's clock"
    UNSUPPORTED_SASL_MECHANISM = 33, False, "the broker does not support this SASL mechanism"
    ILLEGAL_SASL_STATE = 34, False, "the request is not allowed at this point of the SASL handshake"
    UNSUPPORTED_VERSION = 35, False, "this version of the API is not supported"
    TOPIC_ALREADY_EXISTS = 36, False, "the topic already exists"
    INVALID_PARTITIONS = 37, False, "the number of partitions is invalid"
    INVALID_REPLICATION_FACTOR = (
        38,
        False,
        "the replication factor is below 1 or above the number of brokers",
    )
    INVALID_REPLICA_ASSIGNMENT = 39, False, "the replica assignment is invalid"
    INVALID_CONFIG = 40, False, "a config option has an unknown name or an invalid value"
    NOT_CONTROLLER = 41, True, "the node is not the active controller"
    INVALID_REQUEST = 42, False, "the request is invalid"
    UNSUPPORTED_FOR_MESSAGE_FORMAT = 43, False, "the record format of the log does not support this"
    POLICY_VIOLATION = 44, False, "a policy of the cluster forbids the request"
    OUT_OF_ORDER_SEQUENCE_NUMBER = (
        45,
        False,
        "the sequence number is out of order: an earlier batch is missing",
    )
    DUPLICATE_SEQUENCE_NUMBER = 46, False, "the batch was already written"
    INVALID_PRODUCER_EPOCH = 47, False, "a newer instance of this producer has taken over"
    INVALID_TXN_STATE = 48, False, "the transaction's state does not allow this operation"
    INVALID_PRODUCER_ID_MAPPING = 49, False, "the transactional id belongs to another producer id"
    INVALID_TRANSACTION_TIMEOUT = 50, False, "the transaction timeout is above the broker's maximum"
    CONCURRENT_TRANSACTIONS = (
        51,
        True,
        "the previous transaction of this producer is still in progress",
    )
    TRANSACTION_COORDINATOR_FENCED = 52, False, "a newer transaction coordinator has taken over"
    TRANSACTIONAL_ID_AUTHORIZATION_FAILED = 53, False, "no permission for this transactional id"
    SECURITY_DISABLED = 54, False, "the required security feature is disabled"
    OPERATION_NOT_ATTEMPTED = 55, False, "not attempted, because another part of the request failed"
    KAFKA_STORAGE_ERROR = 56, True, "the broker cannot read or write the partition's files"
    LOG_DIR_NOT_FOUND = 57, False, "the broker has no such data directory"
    SASL_AUTHENTICATION_FAILED = 58, False, "authentication failed"
    UNKNOWN_PRODUCER_ID = 59, False, "the broker has no state for this producer id"
    REASSIGNMENT_IN_PROGRESS = 60, False, "a reassignment of the partition is already in progress"
    DELEGATION_TOKEN_AUTH_DISABLED = 61, False, "delegation tokens are disabled"
    DELEGATION_TOKEN_NOT_FOUND = 62, False, "the delegation token does not exist"
    DELEGATION_TOKEN_OWNER_MISMATCH = 63, False, "the delegation token belongs to another user"
    DELEGATION_TOKEN_REQUEST_NOT_ALLOWED = (
        64,
        False,
        "delegation tokens cannot be requested on this connection",
    )
    DELEGATION_TOKEN_AUTHORIZATION_FAILED = 65, False, "no permission for this delegation token"
    DELEGATION_TOKEN_EXPIRED = 66, False, "the delegation token has expired"
    INVALID_PRINCIPAL_TYPE = 67, False, "this kind of principal is not supported"
    NON_EMPTY_GROUP = 68, False, "the group still has members"
    GROUP_ID_NOT_FOUND = 69, False, "the group does not exist"
    FETCH_SESSION_ID_NOT_FOUND = 70, True, "the fetch session does not exist any more"
    INVALID_FETCH_SESSION_EPOCH = 71, True, "the fetch session has another epoch"
    LISTENER_NOT_FOUND = 72, True, "the leader has no listener with the requested name"
    TOPIC_DELETION_DISABLED = 73, False, "topic deletion is disabled"
    FENCED_LEADER_EPOCH = 74, True, "the leader epoch in the request is older than the broker's"
    UNKNOWN_LEADER_EPOCH = 75, True, "the leader epoch in the request is newer than the broker's"
    UNSUPPORTED_COMPRESSION_TYPE = 76, False, "the compression type is not supported"
    STALE_BROKER_EPOCH = 77, False, "the broker epoch is outdated: the broker has registered again"
    OFFSET_NOT_AVAILABLE = 78, True, "the new leader does not know its high watermark yet"
    MEMBER_ID_REQUIRED = 79, False, "the member must join again with the member id in this response"
    PREFERRED_LEADER_NOT_AVAILABLE = 80, True, "the preferred leader is not available"
    GROUP_MAX_SIZE_REACHED = 81, False, "the group has reached its maximum size"
    FENCED_INSTANCE_ID = 82, False, "another member uses this group.instance.id"
    ELIGIBLE_LEADERS_NOT_AVAILABLE = 83, True, "no eligible leader is available"
    ELECTION_NOT_NEEDED = 84, True, "the partition already has the right leader"
    NO_REASSIGNMENT_IN_PROGRESS = 85, False, "no reassignment of the partition is in progress"
    GROUP_SUBSCRIBED_TO_TOPIC = (
        86,
        False,
        "the group is subscribed to the topic; its offsets cannot be deleted",
    )
    INVALID_RECORD = 87, False, "a record is invalid, or not allowed in this topic"
    UNSTABLE_OFFSET_COMMIT = 88, True, "a pending transaction may still change these offsets"
    THROTTLING_QUOTA_EXCEEDED = 89, True, "the request exceeds its quota"
    PRODUCER_FENCED = 90, False, "a newer producer uses this transactional id"
    RESOURCE_NOT_FOUND = 91, False, "the resource does not exist"
    DUPLICATE_RESOURCE = 92, False, "the request contains a resource more than once"
    UNACCEPTABLE_CREDENTIAL = 93, False, "the new credential is too weak or malformed"
    INCONSISTENT_VOTER_SET = 94, False, "the nodes have different sets of voters"
    INVALID_UPDATE_VERSION = 95, False, "the version of the update is invalid"
    FEATURE_UPDATE_FAILED = 96, False, "the feature's level could not be changed"
    PRINCIPAL_DESERIALIZATION_FAILURE = (
        97,
        False,
        "the principal of the forwarded request is not readable",
    )
    SNAPSHOT_NOT_FOUND = 98, False, "the snapshot does not exist"
    POSITION_OUT_OF_RANGE = 99, False, "the position is outside the snapshot"
    UNKNOWN_TOPIC_ID = 100, True, "the topic id is unknown"
    DUPLICATE_BROKER_REGISTRATION = 101, False, "the broker id is in use by another running broker"
    BROKER_ID_NOT_REGISTERED = 102, False, "the broker id is not registered"
    INCONSISTENT_TOPIC_ID = 103, True, "the partition on disk has another topic id"
    INCONSISTENT_CLUSTER_ID = 104, False, "the request is for another cluster"
    TRANSACTIONAL_ID_NOT_FOUND = 105, False, "the transactional id does not exist"
    FETCH_SESSION_TOPIC_ID_ERROR = 106, True, "a fetch session mixes topic names and topic ids"
    INELIGIBLE_REPLICA = 107, False, "the replica cannot join the in-sync replicas"
    NEW_LEADER_ELECTED = 108, False, "the change was applied, and a new leader was elected"
    OFFSET_MOVED_TO_TIERED_STORAGE = 109, False, "the offset has moved to tiered storage"
    FENCED_MEMBER_EPOCH = 110, False, "the member was removed from the group and must join again"
    UNRELEASED_INSTANCE_ID = 111, False, "the instance id is still in use by another member"
    UNSUPPORTED_ASSIGNOR = 112, False, "the group does not support this assignor"
    STALE_MEMBER_EPOCH = 113, False, "the member epoch is outdated; retry after the next heartbeat"
    MISMATCHED_ENDPOINT_TYPE = (
        114,
        False,
        "the request went to a controller instead of a broker, or vice versa",
    )
    UNSUPPORTED_ENDPOINT_TYPE = 115, False, "the endpoint type is not supported"
    UNKNOWN_CONTROLLER_ID = 116, False, "the controller id is unknown"
    UNKNOWN_SUBSCRIPTION_ID = 117, False, "the telemetry subscription is unknown or outdated"
    TELEMETRY_TOO_LARGE = 118, False, "the telemetry exceeds the broker's maximum size"
    INVALID_REGISTRATION = 119, False, "the controller rejected the registration"
    TRANSACTION_ABORTABLE = 120, False, "the transaction failed and must be aborted"
    INVALID_RECORD_STATE = 121, False, "the state of the record does not allow an acknowledgement"
    SHARE_SESSION_NOT_FOUND = 122, True, "the share session does not exist any more"
    INVALID_SHARE_SESSION_EPOCH = 123, True, "the share session has another epoch"
    FENCED_STATE_EPOCH = 124, False, "the state of the share group has another epoch"
    INVALID_VOTER_KEY = 125, False, "the voter's id and directory id do not match this node"
    DUPLICATE_VOTER = 126, False, "the node is already a voter"
    VOTER_NOT_FOUND = 127, False, "the node is not a voter"
    INVALID_REGULAR_EXPRESSION = 128, False, "the regular expression is invalid"
    REBOOTSTRAP_REQUIRED = 129, False, "the client must connect to its bootstrap servers again"
    STREAMS_INVALID_TOPOLOGY = 130, False, "the topology of the streams group is invalid"
    STREAMS_INVALID_TOPOLOGY_EPOCH = 131, False, "the topology epoch is invalid"
    STREAMS_TOPOLOGY_FENCED = 132, False, "the group has a newer topology"
    SHARE_SESSION_LIMIT_REACHED = (
        133,
        True,
        "the broker has reached its maximum number of share sessions",
    )
    GROUP_DELETION_FAILED = 134, False, "the group could not be deleted completely"
    STREAMS_TOPOLOGY_DESCRIPTION_UPDATE_FAILED = (
        135,
        False,
        "the topology description was not stored",
    )
    CONTROLLER_ID_NOT_REGISTERED = 136, False, "no controller with this id is registered"


class Refusal(NamedTuple):
    """An error as a value in the broker, with a message for the responses that have one."""

    error_code: ErrorCode
    message: str | None = None


_PUBLIC_MODULE: Final = "minikafka.errors"


def public[Error: Exception](error: type[Error]) -> type[Error]:
    """Let tracebacks and pickles name an exception as programs import it, from `errors`."""
    error.__module__ = _PUBLIC_MODULE
    return error


@public
class KafkaError(Exception):
    """An error that a Kafka node returned.

    Catch a subclass, such as `minikafka.errors.NotCoordinator`, for one error code, or this class
    for all.
    """

    code: ErrorCode = ErrorCode.UNKNOWN_SERVER_ERROR
    seek_to: tuple[tuple[str, int], int] | None = None
    """For unreadable records, the arguments of `Consumer.seek` that skip them."""

    def __init__(self, message: str | None = None) -> None:
        """`message` replaces the default message of the error code."""
        super().__init__(message or self.code.message)

    @property
    def name(self) -> str:
        """Kafka's name of the error code, such as `UNKNOWN_TOPIC_OR_PARTITION`."""
        return self.code.name

    @property
    def retriable(self) -> bool:
        """Whether the same request may succeed later, unchanged."""
        return self.code.retriable

    @staticmethod
    def of(code: int, message: str | None = None) -> KafkaError:
        """Return the exception for an error code of a response; raises ValueError for NONE.

        Unknown codes, such as those of later Kafka versions, become UNKNOWN_SERVER_ERROR, with the
        number in the message.
        """
        try:
            known = ErrorCode(code)
        except ValueError:
            known = ErrorCode.UNKNOWN_SERVER_ERROR
            unknown = f"unknown error code {code}"
            message = f"{unknown}: {message}" if message else unknown
        return error_class(known)(message)


@functools.cache
def error_class(code: ErrorCode) -> type[KafkaError]:
    """Return the subclass of KafkaError for `code`; raises ValueError for NONE."""
    if code is ErrorCode.NONE:
        raise ValueError("ErrorCode.NONE means success, so it has no exception")
    members = {"code": code, "__doc__": code.message, "__module__": _PUBLIC_MODULE}
    return type(class_name(code), (KafkaError,), members)


def class_name(code: ErrorCode) -> str:
    """Return the name of the exception for `code`, such as "NotCoordinator"."""
    return code.name.title().replace("_", "")


def __getattr__(name: str) -> type[KafkaError]:
    """Return a subclass by name, such as `errors.NotCoordinator` (PEP 562)."""
    if name[:1].isupper():  # Each import from this module asks for `__path__`.
        for code in ErrorCode:
            if code is not ErrorCode.NONE and class_name(code) == name:
                return error_class(code)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
