"""Which nodes are too old to work with."""

import msgpack
import pytest

from minikafka.protocol.control import NODE_ANSWERS
from minikafka.protocol.control_frame import decode
from minikafka.protocol.peer_release import HOW_TO_UPGRADE, PREVIOUS_RELEASE, refuse_release
from minikafka.protocol.primitives import ProtocolError


@pytest.mark.parametrize(
    ("peer_release", "is_refused"),
    [
        ("", True),
        ("0.12.3", True),
        (PREVIOUS_RELEASE, False),
        ("10.0.0rc1", False),
        ("9" * 5000 + ".0.0", True),
    ],
    ids=lambda each: str(each)[:9],
)
def test_a_node_needs_the_previous_release_or_a_later_one(peer_release, is_refused):
    assert (refuse_release(peer_release) is not None) == is_refused


def test_the_error_for_a_missing_field_says_how_to_upgrade():
    frame = msgpack.packb({"type": "Voters", "cluster_id": "c", "node_id": 2, "voters": []})
    with pytest.raises(ProtocolError, match=f"'cluster_exists' is missing.*{HOW_TO_UPGRADE}"):
        decode(frame, NODE_ANSWERS)
