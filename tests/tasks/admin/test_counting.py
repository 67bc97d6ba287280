"""The state of single jobs, and the counts that follow from it."""

import pytest

from minikafka import ConsumerRecord, TopicPartition
from minikafka.client.administration.positions import Position
from minikafka.tasks.admin.counting import FIRST_OFFSETS, Block, Read, part_of, plan_reads
from minikafka.tasks.admin.job_states import Entry, JobStates, commit_progress, share_progress
from minikafka.worker.partitions.finished import Finished, Span, encode_finished

NAME, KEPT, TOPIC_ID = TopicPartition("orders", 0), range(10, 20), b"a" * 16
METADATA = encode_finished(Finished(TOPIC_ID, 5, (Span(0, 14, 18),), (14,)), 14, "g", 0)
"""The offsets 15 to 18 are finished."""


def count(progress, offsets=None) -> tuple[int, bool]:
    """Return the count, and whether it is a bound, if all was read and `offsets` have jobs."""
    blocks = []
    if offsets is not None:
        blocks.append(block := Block(Read(NAME, progress.offsets), is_delayed=False))
        block.add([ConsumerRecord(*NAME, each, 5, 0, None, b"", (), 0) for each in offsets])
        block.end = progress.offsets.stop
    part = part_of(progress, blocks, JobStates(progress={NAME: progress}))
    return part.size, part.is_bound


@pytest.mark.parametrize(
    ("position", "expected"),
    [
        (Position(), 10),
        (Position(14), 6),
        (Position(14, METADATA), 2),
        (Position(2), 10),  # Retention or a purge has deleted the first ones.
        (Position(25), 0),  # The log was truncated.
    ],
)
def test_a_count_is_exact_only_if_the_jobs_were_read(position, expected):
    progress = commit_progress(KEPT, position, "g", 0, TOPIC_ID)
    assert count(progress) == (expected, expected > 0)
    assert count(progress, progress.offsets) == (expected, False)


def test_finished_jobs_that_were_deleted_do_not_lower_an_upper_bound():
    progress = commit_progress(range(19, 25), Position(14, METADATA), "g", 0, TOPIC_ID)
    assert count(progress) == (6, True)


def test_a_purge_that_spares_later_jobs_does_not_count_finished_ones():
    progress = commit_progress(KEPT, Position(14, METADATA), "g", 0, TOPIC_ID).below(17)
    assert count(progress, range(14, 17)) == (1, False)


@pytest.mark.parametrize(
    ("topic_id", "epoch", "time_ms", "expected"),
    [
        (TOPIC_ID, 0, 5, None),
        (b"b" * 16, 0, 5, "waiting"),
        (TOPIC_ID, 1, 5, "waiting"),
        (TOPIC_ID, 0, 6, "waiting"),
    ],
)
def test_another_job_at_the_offset_of_a_finished_one_waits(topic_id, epoch, time_ms, expected):
    progress = commit_progress(KEPT, Position(14, METADATA), "g", 0, topic_id)
    assert (
        JobStates(progress={NAME: progress}).of(Entry(*NAME, 15, time_ms, "id", epoch)) == expected
    )


@pytest.mark.parametrize(
    ("position", "jobs", "expected", "state"),
    [
        (Position(14, share_lag=6), range(14, 20, 2), (3, False), "waiting"),
        (Position(14, share_lag=2), range(14, 20), (2, False), "waiting or finished"),
        (Position(14, share_lag=2), range(14, 20, 2), (2, True), "waiting or finished"),
        (Position(2, share_lag=9), KEPT, (9, True), "waiting or finished"),
        (Position(14), range(14, 20), (6, True), "waiting or finished"),
    ],
)
def test_without_its_coordinator_only_the_lag_tells_of_a_share_group(
    position, jobs, expected, state
):
    progress = share_progress(KEPT, position, None)
    assert count(progress, jobs) == expected
    assert JobStates(progress={NAME: progress}).of(Entry(*NAME, 16, 5, "id")) == state


def test_a_count_reads_the_short_partitions_and_the_first_job_of_the_others():
    sizes = {TopicPartition("orders", n): range(e) for n, e in enumerate((10**6, 900, 0, 700))}
    reads = plan_reads(sizes, 1000, summary_count=1)
    found = {
        n.partition: sum(min(len(e.offsets), e.limit) for e in each) for n, each in reads.items()
    }
    assert found == {3: 700, 1: 1, 0: 1}
    first, *newest = plan_reads(sizes, 0, FIRST_OFFSETS, newest=600)[NAME]
    assert [offset for each in newest for offset in each.offsets] == [*range(10**6)[-600:]]
    assert first.offsets == range(FIRST_OFFSETS)
