"""Where a damaged metadata log ends, and when it is cut, given the responses of two voters."""

from unittest import mock

import pytest

from minikafka.broker.log.files import CorruptLog, StorageError, StorageFailed
from minikafka.broker.raft.link import ControllerUnavailable
from minikafka.broker.repair.copies import LEADER, LOADED
from minikafka.broker.repair.metadata import MetadataRepair
from minikafka.protocol.control import Refused

from .damaged_logs import PATH, batches, damaged_log, source


def voter_beside(*others) -> mock.Mock:
    """Return node 0 with a damaged log; each of `others` is a source, a refusal, or None."""

    async def send_request(node_id, request, _):
        if (other := [None, *others][node_id]) is None:
            raise ControllerUnavailable("down")
        return other if isinstance(other, Refused) else await other(request.offset, 0)

    damaged = damaged_log("135", table="135")
    voter = mock.Mock(files=damaged.files, log=damaged.log, unloaded=damaged.unloaded, end_offset=3)
    voter.state.before_truncation = mock.AsyncMock()
    peers = mock.Mock(voters=range(len(others) + 1), send_request=send_request)
    voter.repair = MetadataRepair(voter, voter.state, peers, 0)
    voter.repair._confirm_epochs = mock.Mock()
    return voter


@pytest.mark.parametrize(
    ("standing", "third", "end_offset"),
    [(LEADER, "1111", 2), (LEADER, None, 2), (LOADED, "1111", 4), (LOADED, None, None)],
)
async def test_a_lost_end_is_that_of_the_leader_or_the_latest_of_all(standing, third, end_offset):
    voter = voter_beside(source(batches("11"), standing), third and source(batches(third)))
    assert await voter.repair._latest_end() == end_offset


@pytest.mark.parametrize(
    ("theirs", "standing", "high_watermark", "fits_manifest", "end_offset"),
    [
        pytest.param("135", LOADED, 0, True, 3, id="filled"),
        pytest.param("135", LOADED, 0, False, None, id="against the manifest"),
        pytest.param("135", LEADER, 0, False, 3, id="the leader knows better"),
        pytest.param("125", LOADED, 0, True, None, id="no source"),
        pytest.param("125", LEADER, 1, False, 1, id="cut"),
        pytest.param("125", LEADER, 2, True, None, id="committed"),
    ],
)
async def test_where_a_repaired_log_ends(
    theirs, standing, high_watermark, fits_manifest, end_offset
):
    voter = voter_beside(source(batches(theirs), standing), None)
    voter.unloaded.confirmed = voter.unloaded.confirmed._replace(high_watermark=high_watermark)
    voter.state.check.side_effect = None if fits_manifest else CorruptLog(PATH, 0, "other epochs")
    obstacle = await voter.repair._mend_unloaded(voter.unloaded)
    assert (obstacle is None) is (end_offset is not None)
    if end_offset:
        assert voter.files.read_bytes(PATH) == b"".join(batches("135")[:end_offset])
        voter.read_epochs.assert_called_once_with(end_offset)
        voter.state.before_truncation.assert_called_once_with(voter, end_offset)
    else:
        assert voter.files.read_bytes(PATH).endswith(batches("135")[2])
        assert voter.log.holes or voter.log.suspects


async def test_a_divergence_counts_although_the_leader_resigns_during_the_attempt():
    async def ask(offset: int, max_bytes: int):
        standing = LOADED if offset == 1 else LEADER  # The hole comes after the comparison.
        return await source(batches("13"), standing)(offset, max_bytes)

    voter = voter_beside(ask)
    voter.unloaded.confirmed = voter.unloaded.confirmed._replace(recovery_point=2)
    voter.state.check.side_effect = CorruptLog(PATH, 0, "other epochs")
    assert await voter.repair._mend_unloaded(voter.unloaded) is None
    assert voter.files.read_bytes(PATH) == b"".join(batches("13"))


async def test_a_start_gives_up_only_if_its_disk_has_failed():
    voter = voter_beside(Refused("KAFKA_STORAGE_ERROR", ""), source(batches("135")))
    voter.state.before_truncation.side_effect = [StorageError("full"), StorageFailed("EIO")]
    with pytest.raises(StorageFailed):
        await voter.repair.repair_unloaded(voter.unloaded, is_end_saved=True)


@pytest.mark.parametrize("fits_manifest", [True, False])
async def test_the_epochs_before_a_hole_count_only_if_the_manifest_agrees(fits_manifest):
    voter = voter_beside()
    voter.state.saved_end, voter.epoch_at.return_value = 2, 1
    voter.state.check.side_effect = None if fits_manifest else CorruptLog(PATH, 0, "a later epoch")
    MetadataRepair._confirm_epochs(voter.repair, voter.unloaded)
    assert [*map(voter.unloaded.epoch_at, (1, 2))] == ([1, -1] if fits_manifest else [3, 5])
