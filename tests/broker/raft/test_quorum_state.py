"""The files `quorum-state` and `quorum-manifest`, which store a voter's epoch and vote."""

from pathlib import Path

import pytest

from minikafka.broker.log.checkpoints import CorruptCheckpoint
from minikafka.broker.log.files import Files
from minikafka.broker.log.recovery import Confirmed
from minikafka.broker.raft.messages import Batch, ReplicaKey, Vote
from minikafka.broker.raft.metadata_log import MetadataLog
from minikafka.broker.raft.quorum_state import (
    QUORUM_MANIFEST,
    QUORUM_STATE,
    Manifest,
    QuorumState,
    decode_manifest,
    decode_vote,
    encode_manifest,
    encode_vote,
)
from minikafka.broker.raft.records import ControllerElected
from minikafka.broker.runtime.process import WallClock

ME = ReplicaKey(1, "disk")


def start(path: Path) -> tuple[QuorumState, MetadataLog]:
    state = QuorumState(Files(), str(path), ME, is_only_voter=False)
    log = MetadataLog.open(Files(), str(path), WallClock(), state.confirmed(Confirmed()))
    state.check(log)
    return state, log


async def with_a_record(path: Path, vote: Vote, epoch: int) -> tuple[QuorumState, MetadataLog]:
    state, log = start(path)
    await state.save_vote(vote, log)
    await log.append([Batch(epoch, 0, 1, (ControllerElected(controller_id=2),))])
    await state.after_append(log)
    return state, log


@pytest.mark.parametrize("vote", [Vote(), Vote(4), Vote(2**31, ReplicaKey(2, "disk"))])
async def test_a_vote_is_read_as_it_was_saved(tmp_path: Path, vote: Vote) -> None:
    state, log = start(tmp_path)
    await state.save_vote(Vote(1, ME), log)
    await state.save_vote(vote, log)
    assert start(tmp_path)[0].vote == vote
    assert {each.name for each in tmp_path.glob("quorum*")} == {QUORUM_STATE, QUORUM_MANIFEST}


def test_without_a_file_there_is_no_vote(tmp_path: Path) -> None:
    assert start(tmp_path)[0].vote == Vote()


async def test_the_vote_of_an_epoch_that_only_the_log_has_counts_as_used(tmp_path: Path) -> None:
    await with_a_record(tmp_path, Vote(1), 2)
    assert start(tmp_path)[0].vote == Vote(2, ME)


async def test_a_truncated_log_is_not_damaged(tmp_path: Path) -> None:
    state, log = await with_a_record(tmp_path, Vote(1), 1)
    await state.before_truncation(log, 0)
    await log.truncate(0)
    assert start(tmp_path)[1].end_offset == 0


async def test_a_manifest_that_an_earlier_release_has_not_updated_is_ignored(tmp_path: Path):
    _, log = await with_a_record(tmp_path, Vote(1), 1)
    (tmp_path / QUORUM_STATE).write_bytes(encode_vote(Vote(2)))
    await log.truncate(0)
    assert start(tmp_path)[0].vote == Vote(2)


def test_any_flipped_bit_makes_a_manifest_invalid() -> None:
    manifest = Manifest(Vote(4, ME), 17, 99)
    data = encode_manifest(manifest)
    assert decode_manifest(data) == manifest
    for bit in range(8 * len(data)):
        damaged = bytearray(data)
        damaged[bit // 8] ^= 1 << bit % 8
        with pytest.raises(CorruptCheckpoint):
            decode_manifest(bytes(damaged))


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
