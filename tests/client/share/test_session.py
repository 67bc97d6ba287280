"""How a share session collects its acknowledgements, and merges them into ranges."""

import pytest

from minikafka.client.record import ShareRecord
from minikafka.client.share.acquired import Acquired
from minikafka.client.share.session import Acknowledgements, SharePartition, ShareSession
from minikafka.protocol.api.share_acknowledge import ACCEPT, RELEASE, RENEW


def test_only_neighbours_of_the_same_type_are_merged():
    ranges = {9: (9, RELEASE), 0: (3, ACCEPT), 4: (5, ACCEPT), 6: (6, ACCEPT), 7: (7, RELEASE)}
    batches = Acknowledgements(ranges).batches()
    assert [(e.first_offset, e.last_offset, e.acknowledge_types) for e in batches] == [
        (0, 6, [ACCEPT]),
        (7, 7, [RELEASE]),
        (9, 9, [RELEASE]),
    ]


@pytest.mark.parametrize("kind", [ACCEPT, RENEW], ids=["acceptance", "renewal"])
def test_an_acknowledgement_is_unsent_until_its_request_is_taken(kind):
    session, partition = ShareSession("g", "member"), SharePartition(bytes(16), "t", 0)
    fields = dict.fromkeys(ShareRecord._fields) | {"topic": "t", "partition": 0, "offset": 7}
    record = ShareRecord.of(fields.values(), delivery_count=1, topic_id=partition.topic_id)
    session.lock(partition, Acquired([record]), expires_ms=1000)
    assert not session.has_unsent
    session.acknowledge(record, kind, on_result=None)
    assert session.has_unsent
    assert len(session.take_requests()) == 1
    assert not session.has_unsent
