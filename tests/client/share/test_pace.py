"""A member fetches what it can process soon, and waits only where no records are."""

from minikafka.client.share.pace import AHEAD_MS, TURN_MS, Pace


def counts_at(record_times_ms: list[int]) -> list[int]:
    """Return the size of each fetch, if each record of the one before takes this long."""
    pace, now_ms, counts = Pace(500), 0, []
    for record_ms in record_times_ms:
        counts.append(pace.count(now_ms))
        pace.fetched(counts[-1], now_ms)
        now_ms += counts[-1] * record_ms
    return counts


def test_a_fast_program_gets_more_records_until_it_slows_down():
    assert counts_at([AHEAD_MS // 10] * 6 + [AHEAD_MS * 10] * 3) == [1, 2, 4, 8, 10, 10, 10, 1, 1]


def test_leaders_take_turns_and_wait_only_after_a_round_without_records():
    pace, turns = Pace(500), []
    for count in [0, 0, 0, 5, 0, 0]:
        turns.append((pace.next_leader([7, 3]), pace.wait_ms(2, is_holding=False)))
        pace.fetched(count, 0)
    assert turns == [(3, 0), (7, 0), (3, TURN_MS), (7, TURN_MS), (3, 0), (7, 0)]
