"""When the claim of a lost lock ends."""

import pytest

from minikafka.client.share.claims import Claims
from minikafka.client.share.session import SharePartition
from minikafka.protocol.claims import RESERVED_MS

NAME = SharePartition(b"id", "jobs", 0)


@pytest.mark.parametrize(
    ("delivered", "now_ms", "left"),
    [([], 1, {3, 7}), ([3], 1, {7}), ([3, 7], 1, None), ([2, 3], 1, None), ([], RESERVED_MS, None)],
    ids=["none", "some", "all", "ignored", "too late"],
)
def test_a_claim_lasts_while_the_leader_may_still_grant_it(delivered, now_ms, left):
    claims = Claims()
    for offset in 3, 7:
        claims.add(NAME, offset)
    claims.answered(NAME, [], 0)
    assert claims.due(0) == []
    claims.answered(NAME, delivered, now_ms)
    assert claims.offsets.get(NAME) == left
