"""How a share session merges its acknowledgements into ranges."""

from minikafka.client.share.session import Acknowledgements
from minikafka.protocol.api.share_acknowledge import ACCEPT, RELEASE


def test_only_neighbours_of_the_same_type_are_merged():
    ranges = {9: (9, RELEASE), 0: (3, ACCEPT), 4: (5, ACCEPT), 6: (6, ACCEPT), 7: (7, RELEASE)}
    batches = Acknowledgements(ranges).batches()
    assert [(e.first_offset, e.last_offset, e.acknowledge_types) for e in batches] == [
        (0, 6, [ACCEPT]),
        (7, 7, [RELEASE]),
        (9, 9, [RELEASE]),
    ]
