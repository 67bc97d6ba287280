"""The records of `__transaction_state` in Kafka's format. PURE.

    key v0      transactional id
      value v1  its producer, and the state and partitions of its transaction

Each key and value starts with its version. A null value is a tombstone: the transactional id has
expired. The topic is compacted by key, so only the newest record of each transactional id counts.

This module writes the version that Kafka writes since KIP-890, and also reads version 0. It adds
one tagged field, `previous_producer_epoch`, which Kafka skips.
"""

from ...protocol.codec import array, field, message, struct
from ...protocol.consumer_protocol import decode_versioned, encode_versioned
from ...protocol.primitives import INT8, INT16, INT32, INT64, STRING, ProtocolError
from .transaction import LAST_EPOCH, State, TransactionMetadata, indexes_by_topic

_NO_KEY = -1
_KEY_VERSION = 0
_VALUE_VERSION = 1
_STATES = tuple(State)
"""Kafka stores the position of a state in this list."""


def encode_key(transactional_id: str) -> bytes:
    """Encode the key of a record."""
    return encode_versioned(TransactionKey(transactional_id=transactional_id), _KEY_VERSION)


def encode_transaction(transaction: TransactionMetadata) -> bytes:
    """Encode the value of a record."""
    topics = [
        TopicPartitions(topic=topic, partition_ids=indexes)
        for topic, indexes in indexes_by_topic(transaction.partitions).items()
    ]
    value = TransactionValue(
        producer_id=transaction.producer_id,
        producer_epoch=transaction.epoch,
        transaction_timeout=transaction.timeout_ms,
        transaction_status=_STATES.index(transaction.state),
        transaction_partitions=None if transaction.state is State.EMPTY else topics,
        last_update_timestamp=transaction.updated_ms,
        start_timestamp=transaction.started_ms,
        previous_producer_id=transaction.previous_id,
        next_producer_id=transaction.next_id,
        client_transaction_version=transaction.version,
        previous_producer_epoch=transaction.previous_epoch,
    )
    return encode_versioned(value, _VALUE_VERSION)


def decode_transaction(key: bytes, data: bytes) -> TransactionMetadata:
    """Decode a record; raises ProtocolError."""
    transactional_id = decode_versioned(TransactionKey, key).transactional_id
    value = decode_versioned(TransactionValue, data)
    if not 0 <= value.transaction_status < len(_STATES):
        raise ProtocolError(f"unknown transaction state {value.transaction_status}")
    return TransactionMetadata(
        transactional_id=transactional_id,
        producer_id=value.producer_id,
        epoch=value.producer_epoch,
        timeout_ms=value.transaction_timeout,
        updated_ms=value.last_update_timestamp,
        state=_STATES[value.transaction_status],
        partitions=frozenset(
            (each.topic, partition)
            for each in value.transaction_partitions or ()
            for partition in each.partition_ids
        ),
        started_ms=value.start_timestamp,
        previous_id=value.previous_producer_id,
        next_id=value.next_producer_id,
        version=value.client_transaction_version,
        previous_epoch=value.previous_producer_epoch,
    )


@message(key=_NO_KEY, versions="0", flexible="none")
class TransactionKey:
    """The format of a key."""

    transactional_id: str = field(STRING)


@struct
class TopicPartitions:
    """The format of a topic's partitions in a transaction."""

    topic: str = field(STRING)
    partition_ids: list[int] = field(array(INT32))


@message(key=_NO_KEY, versions="0-1", flexible="1+")
class TransactionValue:
    """The format of a value; `transaction_timeout` in ms, timestamps in ms since 1970."""

    producer_id: int = field(INT64)
    producer_epoch: int = field(INT16)
    transaction_timeout: int = field(INT32)
    transaction_status: int = field(INT8)
    transaction_partitions: list[TopicPartitions] | None = field(
        array(TopicPartitions), nullable="0+"
    )
    last_update_timestamp: int = field(INT64)
    start_timestamp: int = field(INT64)
    previous_producer_id: int = field(INT64, "1+", tag=0, default=-1, ignorable=True)
    next_producer_id: int = field(INT64, "1+", tag=1, default=-1, ignorable=True)
    client_transaction_version: int = field(INT16, "1+", tag=2, default=0, ignorable=True)
    previous_producer_epoch: int = field(INT16, "1+", tag=100, default=LAST_EPOCH, ignorable=True)
