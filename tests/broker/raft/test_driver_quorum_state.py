"""The file `quorum-state`, which stores a voter's epoch and vote."""

from pathlib import Path

import pytest

from minikafka.broker.log.checkpoints import CorruptCheckpoint
from minikafka.broker.log.files import Files
from minikafka.broker.raft.driver import (
    QUORUM_STATE,
    decode_vote,
    encode_vote,
    load_vote,
    save_vote,
)
from minikafka.broker.raft.messages import ReplicaKey, Vote


@pytest.mark.parametrize("vote", [Vote(), Vote(4), Vote(2**31, ReplicaKey(2, "disk"))])
async def test_a_vote_is_read_as_it_was_saved(tmp_path: Path, vote: Vote) -> None:
    await save_vote(Files(), str(tmp_path), Vote(1, ReplicaKey(1, "disk")))
    await save_vote(Files(), str(tmp_path), vote)
    assert load_vote(Files(), str(tmp_path)) == vote
    assert [each.name for each in tmp_path.iterdir()] == [QUORUM_STATE]


def test_without_a_file_there_is_no_vote(tmp_path: Path) -> None:
    assert load_vote(Files(), str(tmp_path)) == Vote()


@pytest.mark.parametrize(
    "data",
    [
        b"",
        b"{",
        b"[]",
        b"\xff",
        b"{}",
        encode_vote(Vote(1)).replace(b'"data_version":1', b'"data_version":2'),
        encode_vote(Vote(1)).replace(b'"leaderEpoch":1', b'"leaderEpoch":"1"'),
        encode_vote(Vote(1)).replace(b'"votedId":-1,', b""),
        encode_vote(Vote(1)).replace(b'"leaderEpoch":1', b'"leaderEpoch":-1'),
        encode_vote(Vote(1)).replace(b'"leaderEpoch":1', b'"leaderEpoch":true'),
    ],
)
def test_an_invalid_file_is_an_error(data: bytes) -> None:
    with pytest.raises(CorruptCheckpoint):
        decode_vote(data)
