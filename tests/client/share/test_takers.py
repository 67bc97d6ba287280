"""Only a taker that has finished its records accepts them."""

import pytest

from minikafka import ShareRecord
from minikafka.client.share.takers import Takers
from minikafka.protocol.api.share_acknowledge import ACCEPT, RELEASE

REJECTED, PROCESSED = (ShareRecord.of(("t", 0, n, 0, 0, None, b"", (), 0), 1, b"") for n in (0, 1))
OUTCOMES = {"running": False, "ended": True}


@pytest.mark.parametrize(
    ("taker", "its_loop", "next_loop", "kinds"),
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
def test_the_next_call_settles_the_records_that_nobody_processes(taker, its_loop, next_loop, kinds):
    takers = Takers(OUTCOMES.get)
    takers.take(taker, [REJECTED], its_loop)
    assert [kind for _, kind in takers.finish("caller", next_loop)] == kinds
    assert list(takers.finish("caller", next_loop)) == []


def test_a_commit_in_a_loop_accepts_what_the_program_has_not_acknowledged():
    takers = Takers(OUTCOMES.get)
    takers.take("caller", [REJECTED, PROCESSED], "loop")
    takers.discard(REJECTED)
    assert list(takers.commit("caller")) == [(PROCESSED, ACCEPT)]
