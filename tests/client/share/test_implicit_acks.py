"""Only a caller that has finished its records accepts them."""

import pytest

from minikafka import ShareRecord
from minikafka.client.share.implicit_acks import ImplicitAcks
from minikafka.protocol.api.share_acknowledge import ACCEPT, RELEASE

REJECTED, PROCESSED = (ShareRecord.of(("t", 0, n, 0, 0, None, b"", (), 0), 1, b"") for n in (0, 1))
OUTCOMES = {"running": False, "ended": True}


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
def test_the_next_call_settles_the_records_that_nobody_processes(
    caller, its_loop, next_loop, kinds
):
    implicit_acks = ImplicitAcks(OUTCOMES.get)
    implicit_acks.take(caller, [REJECTED], its_loop)
    assert [kind for _, kind in implicit_acks.finish("caller", next_loop)] == kinds
    assert list(implicit_acks.finish("caller", next_loop)) == []


def test_a_commit_in_a_loop_accepts_what_the_program_has_not_acknowledged():
    implicit_acks = ImplicitAcks(OUTCOMES.get)
    implicit_acks.take("caller", [REJECTED, PROCESSED], "loop")
    implicit_acks.discard(REJECTED)
    assert list(implicit_acks.commit("caller")) == [(PROCESSED, ACCEPT)]
