"""Tests that each kind of violation in a share group is reported, and nothing else."""

import pytest

from .share_history import Acknowledgement, Delivery, ShareHistory, check_shares

ACCEPTED, REJECTED, POISONED, ABORTED = ((0, offset) for offset in range(4))


def good() -> ShareHistory:
    """Return a valid history in which one acceptance has failed, and a dead letter is repeated."""
    final = {ACCEPTED: b"a", REJECTED: b"r", POISONED: b"p"}
    return ShareHistory(
        delivery_limit=2,
        deliveries=[
            *(Delivery(each, 1, 1.0) for each in final),
            Delivery(ACCEPTED, 1, 3.0),
            Delivery(POISONED, 2, 3.0),
        ],
        received=list(final.items()),
        acknowledgements=[
            Acknowledgement(ACCEPTED, "accept"),
            Acknowledgement(REJECTED, "reject", 2.0),
            Acknowledgement(POISONED, "release", 2.0),
            Acknowledgement(ACCEPTED, "accept", 4.0),
        ],
        final=final,
        letters=[(REJECTED, b"r"), (POISONED, b"p"), (POISONED, b"p")],
    )


def test_a_valid_history_has_no_violation_with_or_without_dead_letters():
    history = good()
    assert check_shares(history) == []
    history.letters = None
    assert check_shares(history) == []


@pytest.mark.parametrize(
    ("violation", "change"),
    [
        ("redelivered", lambda history: history.deliveries.append(Delivery(ACCEPTED, 2, 4.5))),
        ("redelivered", lambda history: history.deliveries.append(Delivery(REJECTED, 2, 2.5))),
        ("overdelivered", lambda history: history.deliveries.append(Delivery(POISONED, 3, 5.0))),
        ("abandoned", lambda history: history.final.update({ABORTED: b"committed"})),
        ("no letter", lambda history: history.letters.pop(0)),
        ("wrong letter", lambda history: history.letters.append((ACCEPTED, b"a"))),
        ("wrong letter", lambda history: history.letters.append((REJECTED, b"other"))),
        ("misdelivered", lambda history: history.received.append((ABORTED, b"aborted"))),
    ],
)
def test_a_violation_is_reported(violation, change):
    history = good()
    change(history)
    assert [each.partition(":")[0] for each in check_shares(history)] == [violation]
