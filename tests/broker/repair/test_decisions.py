"""What a repair takes, corrects, cuts and writes, given the responses of other replicas."""

from random import Random
from types import SimpleNamespace

import pytest

from minikafka.broker.log.log import Log, LogOptions
from minikafka.broker.log.recovery import Confirmed
from minikafka.broker.log.salvage import filler, padding
from minikafka.broker.log.scan import NO_GAPS
from minikafka.broker.repair.comparing import compare
from minikafka.broker.repair.copies import LEADER, LOADED, UNLOADED
from minikafka.broker.repair.filling import Filling
from minikafka.broker.repair.log_start import agreed_start
from minikafka.broker.repair.mending import mend
from minikafka.broker.repair.replicas import ReplicaRepairs
from minikafka.broker.replica.manager import Faults
from minikafka.protocol.batch import read_header
from minikafka.protocol.primitives import NO_EPOCH

from ...sim.crash import Way, crash
from .damaged_logs import DIRECTORY, PATH, batch, batches, damaged_log, source, starts_at


def around(middle: bytes) -> list[bytes]:
    return [batch(0, 1), bytes(middle), batch(read_header(middle).next_offset, 5)]


# Our log has the epochs 1, 3 and 5, and has lost the batch of epoch 3.
FILLINGS = {
    "epoch of our table": ("table", batches("135"), LOADED, 0, "taken"),
    "against our table": ("table", batches("125"), LOADED, 0, "waits"),
    "against our table, committed": ("table", batches("115"), LOADED, 3, "waits"),
    "against our table, epoch of the successor": ("table", batches("155"), LOADED, 0, "waits"),
    "against our table, from the leader": ("table", batches("125"), LEADER, 3, "diverges"),
    "matches the remains": ("remains", batches("135"), UNLOADED, 0, "taken"),
    "remains have another epoch": ("remains", batches("125"), LOADED, 0, "waits"),
    "epoch of the successor": ("", batches("155"), LOADED, 0, "taken"),
    "newer than the successor": ("", batches("166"), LEADER, 3, "diverges"),
    "uncommitted": ("", batches("135"), LOADED, 1, "waits"),
    "committed after our record": ("", batches("135"), LOADED, 2, "taken"),
    "committed after another record": ("", batches("235"), LOADED, 2, "waits"),
    "bridges a tear": ("tear", batches("135"), UNLOADED, 0, "taken"),
    "ends in a tear": ("tear", batches("13"), UNLOADED, 0, "waits"),
    "in a tear, before another record": ("tear", batches("133"), UNLOADED, 0, "waits"),
    "in a tear, after another record": ("tear", batches("235"), UNLOADED, 0, "waits"),
    "longer than the hole": ("", around(batch(1, 5, count=2)), LEADER, 4, "diverges"),
    "the leader ends before": ("table", batches("1"), LEADER, 1, "diverges"),
    "a follower ends before": ("table", batches("1"), LOADED, 1, "waits"),
    "removed by compaction": ("table", batches("135")[::2], LEADER, 3, "copies"),
    "emptied by compaction": ("table", around(padding(1, 2, 3)[0]), LEADER, 3, "copies"),
    "given up by an operator": ("table", around(filler(1, 2, 3)[0]), LEADER, 3, "waits"),
    "compacted here": ("table compacted", batches("135"), LEADER, 3, "waits"),
    "compacted here, with remains": ("remains compacted", batches("135"), LOADED, 0, "taken"),
}


@pytest.mark.parametrize("case", FILLINGS)
async def test_which_batch_fills_a_hole(case):
    ours, theirs, standing, high_watermark, expected = FILLINGS[case]
    damaged = damaged_log(
        "135",
        source(theirs, standing, high_watermark),
        damage="bit" if "remains" in ours else "zeros",
        table="135" * ("table" in ours),
    )
    damaged.compacted_offset = 3 * ("compacted" in ours)
    if "tear" in ours:
        damaged.unloaded.confirmed = Confirmed(1, gaps=NO_GAPS)
    filling = Filling(damaged, damaged.log.segments[0], *damaged.log.holes)
    taken = [bytes(each) for each, _ in await filling.next_batches()]
    assert taken == (theirs[1:2] if expected == "taken" else [])
    assert damaged.diverging_offset == (1 if expected == "diverges" else None)
    assert filling.is_compacted_elsewhere == (expected == "copies")


@pytest.mark.parametrize(
    ("ours", "theirs", "standing", "high_watermark", "corrected", "diverging_offset"),
    [
        pytest.param("113", "113", LEADER, 3, {}, None, id="equal"),
        pytest.param("191", "111", UNLOADED, 0, {1: 1}, None, id="restores the order"),
        pytest.param("113", "111", LOADED, 2, {}, None, id="uncommitted"),
        pytest.param("113", "111", LOADED, 3, {2: 1}, None, id="committed"),
        pytest.param("113", "111", UNLOADED, 3, {}, None, id="just as doubtful"),
        pytest.param("113", "111", LEADER, 0, {2: 1}, None, id="from the leader"),
        pytest.param("111", "122", LEADER, 3, {}, 2, id="sent again after another record"),
        pytest.param("111", "11", LEADER, 2, {}, 2, id="the leader ends before"),
    ],
)
async def test_which_epoch_is_corrected(
    ours, theirs, standing, high_watermark, corrected, diverging_offset
):
    damaged = damaged_log(ours, source(batches(theirs), standing, high_watermark), damage="none")
    await compare(damaged, damaged.unloaded)
    assert damaged.unloaded.corrected_epochs == corrected
    assert damaged.diverging_offset == diverging_offset


@pytest.mark.parametrize(("compacted_offset", "diverging_offset"), [(0, 2), (3, None)])
async def test_an_epoch_that_has_flipped_to_the_leaders_hides_no_other_records(
    compacted_offset, diverging_offset
):
    leader = source([*batches("22"), batch(2, 3, count=2)], LEADER)
    damaged = damaged_log("223", leader, damage="none")
    damaged.compacted_offset = compacted_offset
    await compare(damaged, damaged.unloaded)
    assert damaged.diverging_offset == diverging_offset


@pytest.mark.parametrize(
    ("offset", "unclean_epoch", "isr", "elr", "expected"),
    [
        pytest.param(2, NO_EPOCH, [2], [], "cuts", id="uncommitted"),
        pytest.param(1, NO_EPOCH, [2], [], "keeps", id="committed"),
        pytest.param(1, 5, [2], [], "keeps", id="committed after an unclean election"),
        pytest.param(1, 6, [2], [], "cuts", id="given up by an unclean election"),
        pytest.param(2, NO_EPOCH, [1, 2], [], "resigns", id="in sync"),
        pytest.param(2, NO_EPOCH, [2], [1], "resigns", id="eligible"),
    ],
)
def test_where_a_log_may_be_cut(offset, unclean_epoch, isr, elr, expected):
    unloaded = damaged_log("135").unloaded
    unloaded.confirmed = unloaded.confirmed._replace(high_watermark=2)
    image = SimpleNamespace(unclean_epoch=unclean_epoch, isr=isr, elr=elr)
    node_1 = SimpleNamespace(
        _find_image=lambda _: image,
        _live=SimpleNamespace(config=SimpleNamespace(node_id=1)),
        _replicas=SimpleNamespace(faults=Faults()),
    )
    assert ReplicaRepairs._may_cut(node_1, ("orders", 0), unloaded, offset) == (expected == "cuts")
    assert unloaded.is_diverging == (expected != "keeps")


@pytest.mark.parametrize(
    ("claimed", "answers", "agreed"),
    [
        pytest.param(50, [starts_at(50), None], 50, id="confirmed"),
        pytest.param(58, [starts_at(50), starts_at(20)], 50, id="too late"),
        pytest.param(58, [starts_at(50), None], None, id="one may have missed a deletion"),
        pytest.param(58, [starts_at(50, LEADER), None], 50, id="the leader has not"),
        pytest.param(50, [starts_at(0, end_offset=0)], 50, id="an empty log says nothing"),
        pytest.param(0, [starts_at(0), None], 0, id="nothing is deleted"),
        pytest.param(0, [starts_at(50), starts_at(58)], 50, id="forgotten"),
        pytest.param(0, [starts_at(50, LEADER), None], 50, id="forgotten by a follower"),
        pytest.param(0, [starts_at(50), None], None, id="waits for a second replica"),
        pytest.param(0, [starts_at(50), starts_at(0)], 0, id="one follower deletes nothing"),
    ],
)
def test_where_a_log_without_a_manifest_starts(claimed, answers, agreed):
    assert agreed_start(claimed, 0, answers) == agreed


@pytest.mark.parametrize("epochs", ["11135", "91135", "11935"])
@pytest.mark.parametrize("start_offset", [3, 4, 5])
async def test_deleted_batches_need_no_source_and_leave_a_valid_log(epochs, start_offset):
    damaged = damaged_log(epochs)
    damaged.log.advance_start(start_offset)
    assert await mend(damaged) is None
    Log.open(damaged.files, DIRECTORY, LogOptions(), recovery_point=5, gaps=NO_GAPS)
    assert damaged.files.read_bytes(PATH).endswith(b"".join(batches(epochs)[start_offset:]))


async def test_a_segment_that_log_recovery_would_refuse_replaces_nothing():
    damaged = damaged_log("1131", source(batches("11")), damage="bit")
    before = damaged.files.read_bytes(PATH)
    assert await mend(damaged) is not None
    assert damaged.files.read_bytes(PATH) == before


async def test_a_repaired_segment_is_flushed_before_it_replaces_the_old_one():
    damaged = damaged_log("135", source(batches("135")), damage="bit")
    assert await mend(damaged) is None
    assert crash(damaged.files.disk, Way.NOTHING, Random(1)).tree()[PATH] == b"".join(
        batches("135")
    )
