"""The records of `__consumer_offsets`, byte for byte."""

import contextlib

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minikafka.broker.group.classic.group import restore_member
from minikafka.broker.group.classic.records import (
    GroupMetadataValue,
    MemberMetadata,
    decode_group,
    encode_group,
)
from minikafka.broker.group.offsets import CommittedOffset
from minikafka.broker.group.records import (
    GroupMetadataKey,
    OffsetCommitKey,
    decode_key,
    decode_offset,
    encode_offset,
    group_key,
    offset_key,
)
from minikafka.protocol.primitives import ProtocolError

texts = st.text(max_size=20)
int32s = st.integers(-(2**31), 2**31 - 1)
int64s = st.integers(-(2**63), 2**63 - 1)
topic_ids = st.binary(min_size=16, max_size=16)
members = st.builds(
    MemberMetadata,
    member_id=texts,
    group_instance_id=st.none() | texts,
    client_id=texts,
    client_host=texts,
    rebalance_timeout=int32s,
    session_timeout=int32s,
    subscription=st.binary(max_size=20),
    assignment=st.binary(max_size=20),
)
groups = st.builds(
    GroupMetadataValue,
    protocol_type=texts,
    generation=int32s,
    protocol=st.none() | texts,
    leader=st.none() | texts,
    current_state_timestamp=int64s,
    members=st.lists(members, max_size=3),
)


def test_the_key_of_an_offset_is_kafkas():
    golden = bytes.fromhex("0001 0001 67 0006 6f7264657273 00000003")
    key = OffsetCommitKey(group="g", topic="orders", partition=3)
    assert offset_key("g", "orders", 3) == golden
    assert decode_key(golden) == decode_key(b"\0\0" + golden[2:]) == key


def test_the_value_of_an_offset_is_kafkas():
    """These bytes are from the first record in `tests/kafka/transactional_offsets`."""
    topic_id = bytes.fromhex("8421baaf80ab4f8a8f8cdb28e255e7e9")
    golden = bytes.fromhex("0004 0000000000000001 ffffffff 01 000001a2a47fa5d8 010010") + topic_id
    committed = CommittedOffset(1, -1, "", 0x1A2A47FA5D8, topic_id)
    assert encode_offset(committed) == golden
    assert decode_offset(golden) == committed


def test_older_values_of_an_offset_are_read():
    of_version_1 = bytes.fromhex("0001 0000000000000007 0000 00000000000000aa 00000000000000bb")
    assert decode_offset(of_version_1) == CommittedOffset(7, -1, "", 0xAA)
    of_version_3 = bytes.fromhex("0003 0000000000001267 00000005 0002 6f6b 00000180aabbccdd")
    assert decode_offset(of_version_3) == CommittedOffset(4711, 5, "ok", 0x180AABBCCDD)


def test_the_metadata_of_a_group_is_kafkas():
    golden = bytes.fromhex(
        "0003 0008 636f6e73756d6572 00000007 0005 72616e6765 0002 6d31 00000180aabbccdd 00000001"
        "0002 6d31 ffff 0001 63 0002 2f68 0000ea60 00002710 00000002 0102 00000001 03"
    )
    member = MemberMetadata(
        member_id="m1",
        client_id="c",
        client_host="/h",
        rebalance_timeout=60_000,
        session_timeout=10_000,
        subscription=b"\x01\x02",
        assignment=b"\x03",
    )
    group = GroupMetadataValue(
        protocol_type="consumer",
        generation=7,
        protocol="range",
        leader="m1",
        current_state_timestamp=0x180AABBCCDD,
        members=[member],
    )
    key = bytes.fromhex("0002 0001 67")
    assert group_key("g") == key
    assert decode_key(key) == GroupMetadataKey(group="g")
    assert encode_group(group, 0x180AABBCCDD) == golden
    assert decode_group(golden) == group


def test_a_member_of_version_0_has_its_session_timeout_to_rejoin():
    of_version_0 = bytes.fromhex(
        "0000 0008 636f6e73756d6572 00000007 0005 72616e6765 0002 6d31 00000001"
        "0002 6d31 0001 63 0002 2f68 00002710 00000002 0102 00000001 03"
    )
    (saved,) = decode_group(of_version_0).members
    assert restore_member(saved, "range", 0).rebalance_timeout_ms == 10_000


@given(group=groups)
def test_every_group_survives_encoding(group):
    assert decode_group(encode_group(group, group.current_state_timestamp)) == group


@given(committed=st.builds(CommittedOffset, int64s, int32s, texts, int64s, topic_ids))
def test_every_offset_survives_encoding(committed):
    assert decode_offset(encode_offset(committed)) == committed


def test_a_key_of_another_kind_is_decoded_as_none():
    assert decode_key(bytes.fromhex("0063 0001 67")) is None


@pytest.mark.parametrize("decode", [decode_key, decode_offset, decode_group])
@given(data=st.binary(max_size=60))
def test_any_bytes_are_decoded_or_refused(decode, data):
    with contextlib.suppress(ProtocolError):
        decode(data)
