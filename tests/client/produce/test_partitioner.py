"""Partitioners, checked with the test vectors of Kafka and librdkafka."""

from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minikafka.client.produce.partitioner import Partitioner, murmur2, murmur2_all

LONG_KEY = b"this is another string with more length to it perhaps"


@pytest.mark.parametrize(
    ("key", "expected"),
    [  # Kafka's UtilsTest, as signed 32-bit numbers
        (b"21", -973932308),
        (b"foobar", -790332482),
        (b"a-little-bit-long-string", -985981536),
        (b"a-little-bit-longer-string", -1486304829),
        (b"lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", -58897971),
        (b"abc", 479470107),
    ],
)
def test_murmur2_matches_the_java_client(key, expected):
    assert murmur2(key) == expected & 0xFFFFFFFF


@given(st.lists(st.integers(0, 70), max_size=30), st.integers(0, 12), st.integers())
def test_many_keys_have_the_hashes_that_each_has_alone(lengths, count, seed):
    random = Random(seed)
    keys = [random.randbytes(each) for each in lengths * count]
    keys += [byte * each for each in lengths for byte in (b"\0", b"\xff")]
    assert murmur2_all(iter(keys)) == {key: murmur2(key) for key in keys}


@pytest.mark.parametrize(
    ("name", "key", "expected"),
    [  # librdkafka's test 0048, positive 32-bit numbers
        ("murmur2", b"", 0x106E08D9),
        ("murmur2", b"23456", 0x058D780F),
        ("murmur2", LONG_KEY, 0x4F7703DA),
        ("murmur2", b"hejsan", 0x5EC19395),
        ("consistent_random", b"23456", 0xB1B451D7),
        ("consistent_random", LONG_KEY, 0xB0150DF7),
        ("consistent_random", b"hejsan", 0xD077037E),
    ],
)
@pytest.mark.parametrize("count", [1, 7, 17])
def test_keys_get_the_same_partition_as_in_librdkafka(name, key, expected, count):
    partitioner = Partitioner(name, Random(1))
    assert partitioner.partition("t", key, count, range(count)) == expected % count


@pytest.mark.parametrize("key", [None, b""])
def test_consistent_random_distributes_records_without_a_key(key):
    partitioner = Partitioner("consistent_random", Random(1))
    assert {partitioner.partition("t", key, 4, (0, 1, 3)) for _ in range(100)} == {0, 1, 3}


def test_records_without_a_key_stick_until_a_batch_is_full():
    partitioner = Partitioner("murmur2", Random(1))
    available = tuple(range(50))
    chosen = {partitioner.partition("t", None, 50, available) for _ in range(100)}
    assert len(chosen) == 1
    for _ in range(20):
        partitioner.batch_full("t")
        chosen.add(partitioner.partition("t", None, 50, available))
    assert len(chosen) > 5


def test_the_sticky_partition_changes_when_it_has_no_leader():
    partitioner = Partitioner("murmur2", Random(1))
    before = partitioner.partition("t", None, 2, (0, 1))
    after = partitioner.partition("t", None, 2, (1 - before,))
    assert after == 1 - before


def test_round_robin_ignores_the_key():
    partitioner = Partitioner("round_robin", Random(1))
    chosen = [partitioner.partition("t", b"k", 4, (0, 2, 3)) for _ in range(6)]
    assert chosen == [0, 2, 3, 0, 2, 3]


def test_without_any_leader_every_partition_is_a_candidate():
    for name in ("murmur2", "consistent_random", "round_robin"):
        assert 0 <= Partitioner(name, Random(1)).partition("t", None, 3, ()) < 3


def test_a_user_function_chooses_the_partition():
    partitioner = Partitioner(lambda key, all_partitions, available: 2, Random(1))
    assert partitioner.partition("t", b"k", 3, (0,)) == 2
    with pytest.raises(ValueError, match=r" 2 .*topic t.* 0 to 1"):
        partitioner.partition("t", b"k", 2, (0,))


def test_an_unknown_name_is_refused():
    with pytest.raises(ValueError, match="murmur3"):
        Partitioner("murmur3", Random(1))
