"""Each restore moves the leader epochs forward, whatever the clock shows."""

from hypothesis import given
from hypothesis import strategies as st

from minikafka.protocol.restored_epochs import first_epoch_after_restore, is_restored_between

AGES_MS = st.integers(-(2**42), 2**42)
MINUTE_MS, DAY_MS = 60_000, 86_400_000


@given(st.lists(st.tuples(AGES_MS, AGES_MS), max_size=20))
def test_each_restore_is_recognized_and_no_epoch_overflows(ages_ms):
    epoch = 0
    for each in ages_ms:
        before, epoch = epoch, first_epoch_after_restore(epoch, *each)
        assert is_restored_between(before, epoch)
        assert epoch < 2**31 - 100_000_000


def test_a_second_restore_goes_further_with_the_same_backup_and_with_a_newer_one():
    first = first_epoch_after_restore(0, DAY_MS, 9 * DAY_MS)
    for backup_age_ms in (DAY_MS + MINUTE_MS, 2 * MINUTE_MS):
        assert first_epoch_after_restore(0, backup_age_ms, 9 * DAY_MS + MINUTE_MS) > first + 100


def test_the_same_holds_after_a_restore_with_a_clock_that_was_ahead():
    ahead = first_epoch_after_restore(0, 400 * DAY_MS, 400 * DAY_MS)
    first, second = (first_epoch_after_restore(ahead, n * MINUTE_MS, DAY_MS) for n in (1, 2))
    assert second > first + 100


def test_neither_elections_nor_the_resets_of_a_test_broker_look_like_a_restore():
    restored = first_epoch_after_restore(0, 0, 0)
    assert not is_restored_between(restored, restored + 1000)
    assert not is_restored_between(0, 5_000_000)
