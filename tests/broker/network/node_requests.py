"""A cluster secret, and the requests that only nodes may send."""

from minikafka.broker.raft.messages import EpochAndOffset, RaftFetchRequest, ReplicaKey, VoteRequest
from minikafka.protocol.control import (
    AutoCreateTopics,
    Forward,
    Heartbeat,
    RegisterBroker,
    WhoVotes,
)
from minikafka.protocol.node_proof import NONCE_BYTES

SECRET = b"correct horse battery staple"
NONCE = bytes(range(NONCE_BYTES))
END = EpochAndOffset(9, 9)
WRITING = [
    WhoVotes(),
    RegisterBroker(2, "i", "h", 1, is_lossless=True),
    Heartbeat(1, 2, 3, wants_to_leave=True),
    AutoCreateTopics(("orders",)),
    Forward(19, 7, "c", "h", b""),
    VoteRequest(9, ReplicaKey(2, "d"), END, is_pre_vote=False),
    RaftFetchRequest(9, ReplicaKey(2, "d"), END, 0),
]
