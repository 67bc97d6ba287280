"""What a call for records, a commit and the end of a caller do to its open records."""

import pytest

from minikafka import ShareRecord
from minikafka.client.share.holders import Holders
from minikafka.protocol.api.share_acknowledge import ACCEPT, RELEASE

FIRST, SECOND = (ShareRecord.of(("t", 0, n, 0, 0, None, b"", (), 0), 1, b"") for n in (0, 1))


def holders_of(*, is_implicit: bool, locked=(FIRST, SECOND)) -> Holders:
    return Holders("ended".__eq__, locked.__contains__, is_implicit=is_implicit)


@pytest.mark.parametrize(
    ("caller", "its_loop", "next_loop", "kinds"),
    [
        ("caller", None, None, [ACCEPT]),
        ("caller", "loop", "loop", [ACCEPT]),
        ("caller", "loop", "new loop", [RELEASE]),
        ("caller", "loop", None, [RELEASE]),
        ("running", None, None, []),
        ("ended", None, None, [RELEASE]),
        ("ended", "loop", None, [RELEASE]),
    ],
)
def test_in_implicit_mode_the_next_call_settles_records(caller, its_loop, next_loop, kinds):
    holders = holders_of(is_implicit=True)
    holders.take(caller, [FIRST], its_loop)
    assert [kind for _, kind in holders.ask("caller", next_loop)] == kinds
    assert holders.ask("caller", next_loop) == []


def test_an_implicit_commit_in_a_loop_accepts_what_the_program_has_not_acknowledged():
    holders = holders_of(is_implicit=True)
    holders.take("caller", [FIRST, SECOND], "loop")
    holders.acknowledge(FIRST)
    assert holders.commit("caller") == [(SECOND, ACCEPT)]


def test_an_exception_that_is_older_than_the_records_does_not_stop_an_implicit_commit():
    holders, error = holders_of(is_implicit=True), OSError()
    holders.take("caller", [FIRST], None, error)
    assert holders.commit("caller", error) == [(FIRST, ACCEPT)]


@pytest.mark.parametrize("is_implicit", [False, True])
def test_a_commit_during_an_exception_leaves_the_records_open(is_implicit):
    holders = holders_of(is_implicit=is_implicit)
    holders.take("caller", [FIRST])
    assert holders.commit("caller", OSError()) == []
    assert holders.close() == [(FIRST, RELEASE)]


def test_by_default_a_caller_is_refused_until_it_has_no_open_record():
    holders = holders_of(is_implicit=False, locked=())
    holders.take("caller", [FIRST, SECOND])
    for record in FIRST, SECOND:
        assert holders.ask("other") == []
        with pytest.raises(RuntimeError, match=f"not acknowledged t-0 offset {record.offset}:"):
            holders.ask("caller")
        holders.acknowledge(record)
    assert holders.ask("caller") == holders.close() == []


def test_by_default_a_commit_is_refused_only_before_the_first_acknowledgement():
    holders = holders_of(is_implicit=False)
    holders.take("caller", [FIRST, SECOND])
    assert holders.commit("other") == []
    with pytest.raises(RuntimeError, match="t-0 offset 0"):
        holders.commit("caller")
    holders.acknowledge(SECOND)
    assert holders.commit("caller") == []
    assert holders.close() == [(FIRST, RELEASE)]


def test_by_default_the_records_of_a_caller_that_has_ended_stay_open_while_they_are_locked():
    locked = [FIRST]
    holders = holders_of(is_implicit=False, locked=locked)
    holders.take("ended", [FIRST])
    assert holders.ask("caller") == []
    locked.clear()
    assert holders.ask("caller") == [(FIRST, RELEASE)]
