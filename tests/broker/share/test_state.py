"""The rules of a share partition's state, and its records: against a model of single offsets."""

from hypothesis import given, settings
from hypothesis import strategies as st

from minikafka.broker.coordinator.table import Table
from minikafka.broker.share import records
from minikafka.broker.share.records import Stored
from minikafka.broker.share.state import DeliveryState, SharePartitionKey, ShareState, StateBatch
from minikafka.protocol.errors import ErrorCode

from ...support import effort

KEY = SharePartitionKey("g", bytes(range(16)), 3)
AVAILABLE, _, ACKNOWLEDGED, ARCHIVING, ARCHIVED = DeliveryState
BATCHES = st.builds(
    lambda first, length, state, count: StateBatch(first, first + length - 1, state, count),
    st.integers(0, 40),
    st.sampled_from([0, 1, 1, 1, 2, 9]),
    st.sampled_from([AVAILABLE, ACKNOWLEDGED, ARCHIVING, ARCHIVED]),
    st.integers(1, 3),
)
WRITES = st.lists(st.tuples(st.integers(-1, 12), st.lists(BATCHES, max_size=6)), max_size=12)


def by_offset(batches):
    return {offset: each[2:] for each in batches for offset in range(each[0], each[1] + 1)}


def restored(log: Table[bytes, bytes]) -> dict[SharePartitionKey, Stored]:
    states = {}
    for key, value, _ in log.records():
        records.restore(states, key, value)
    return states


@settings(max_examples=effort.scaled(60))
@given(WRITES)
def test_writes_only_move_each_record_forward(writes):
    state, model, start = ShareState(0), {}, -1
    for start_offset, batches in writes:
        state, start = state.updated(start_offset, batches), max(start, start_offset)
        for batch in batches:
            for offset, new in by_offset([batch]).items():
                old = model.setdefault(offset, new)
                if old[0] not in (ACKNOWLEDGED, ARCHIVED):
                    model[offset] = new if new[0] == ACKNOWLEDGED else max(old, new)
        expected = {offset: each for offset, each in model.items() if offset >= start}
        assert (state.start_offset, by_offset(state.batches)) == (start, expected)
        for left, right in zip(state.batches, state.batches[1:], strict=False):
            assert left.last_offset + (left[2:] == right[2:]) < right.first_offset
        finished = [each for each, _ in expected.values() if each in (ACKNOWLEDGED, ARCHIVED)]
        assert state.summary().delivery_complete_count == len(finished)


@settings(max_examples=effort.scaled(40))
@given(WRITES)
def test_the_compacted_log_has_the_state_after_each_write(writes):
    scattered = tuple(StateBatch(each, each, AVAILABLE, 2) for each in range(0, 60, 3))
    stored, log = Stored(ShareState(1, 2, 0, scattered)), Table[bytes, bytes]()
    log.add(*records.encode(KEY, stored, 0))
    for start_offset, batches in writes:
        stored = stored.updated(start_offset, batches)
        log.add(*records.encode(KEY, stored, 0))
        loaded = restored(log)[KEY]
        assert loaded.state == stored.state
        stored = loaded if start_offset % 2 else stored
    for key, value in records.tombstones(KEY):
        log.add(key, value)
    assert not list(log.records())


def test_a_write_to_thousands_of_batches_stores_few_of_them():
    scattered = tuple(StateBatch(each, each, ACKNOWLEDGED, 1) for each in range(1, 8000, 4))
    stored, size = Stored(ShareState(0, 0, 0, scattered)), 0
    snapshot_size = len(records.encode(KEY, stored, 0)[1])
    for offset in range(3, 800, 4):
        stored = stored.updated(0, [StateBatch(offset, offset, ACKNOWLEDGED, 1)])
        size += len(records.encode(KEY, stored, 0)[1])
    assert stored.snapshot_epoch > 0
    assert size / 200 < snapshot_size / 20


def test_records_have_the_bytes_that_kafka_writes():
    topic_id = "d98cffdeb6754b459a4044cccb8fd46f"
    key = SharePartitionKey("raw", bytes.fromhex(topic_id), 0)
    snapshot = records.encode(key, Stored(ShareState(2, 0)), 1798259888585)
    assert [each.hex() for each in snapshot] == [
        f"00000003726177{topic_id}00000000",
        "0000000000000000000200000000ffffffffffffffff000001a2b0a451c9000001a2b0a451c90100",
    ]
    state = ShareState(2, 3, 2, (StateBatch(5, 6, ACKNOWLEDGED, 1),))
    assert [each.hex() for each in records.encode(key, Stored(state, 0, state, 2), 0)] == [
        f"00010003726177{topic_id}00000000",
        "00000000000000000003000000000000000202000000000000000500000000000000060200010000",
    ]
    assert key.coordinator_key == "raw:2Yz_3rZ1S0WaQETMy4_Ubw:0"


def test_epochs_fence_writers():
    state = ShareState(3).read_by(5)
    assert state.refuse_write(3, 5) is ErrorCode.NONE
    assert state.refuse_write(3, 4) is state.read_by(4) is ErrorCode.FENCED_LEADER_EPOCH
    assert state.refuse_write(2, 5) is state.initialized(2, 0) is ErrorCode.FENCED_STATE_EPOCH
    assert state.initialized(3, 7) == state.read_by(-1) == state
    assert state.initialized(4, 7) == ShareState(4, -1, 7)


def test_a_state_that_no_leader_has_read_refuses_writes():
    assert ShareState(3).refuse_write(3, 5) is ErrorCode.FENCED_STATE_EPOCH
