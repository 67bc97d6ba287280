"""The member ids of classic members in a consumer group."""

from minikafka.broker.group.classic.group import Join
from minikafka.broker.group.consumer.mixed import MixedGroup
from minikafka.broker.group.kind import Identity
from minikafka.broker.group.modern.group import Settings
from minikafka.broker.metadata.image import Image
from minikafka.protocol.consumer_protocol import ConsumerProtocolSubscription, encode_versioned
from minikafka.protocol.errors import ErrorCode


def test_a_removed_classic_member_cannot_join_with_its_old_id():
    group = MixedGroup("g", Image(), lambda: Settings(45_000, 5000, 4), ["uniform"])
    protocols = (("range", encode_versioned(ConsumerProtocolSubscription(topics=["t"]), 0)),)

    def join(member_id: str) -> ErrorCode:
        request = Join(None, member_id, None, "c", "", 10_000, 30_000, "consumer", protocols, True)
        return group.join(request, lambda _: "a", 0).error_code

    assert join("") is ErrorCode.MEMBER_ID_REQUIRED
    assert [join("a"), join("a")] == [ErrorCode.NONE] * 2
    group.leave(Identity("a"), 0)
    assert join("a") is ErrorCode.UNKNOWN_MEMBER_ID
