"""A Flink job with the exactly-once sink survives killed nodes, and starts from savepoints.

The sink has one transaction for each subtask and checkpoint. At its start, it commits those of its
savepoint again, and aborts all later ones. For that, it relies on the two rules in the docstring of
broker/transaction/transaction.py, which only matter after a coordinator has restarted.
"""

from collections import Counter
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from ..support.agreement import Cluster
from .copies import Reader, Trial
from .java import Java, Program

BATCH = 30
OFTEN, NEVER = "1s", "1d"
"""Intervals between checkpoints. Without checkpoints, the test decides when transactions end."""


class Flink:
    """Runs flink/FlinkCopy.java."""

    def __init__(self, cluster: Cluster, directory: Path) -> None:
        self._cluster, self._directory = cluster, directory
        self._java = Java("flink", directory)

    @contextmanager
    def job(
        self, *, parallelism: int, checkpoints: str = NEVER, savepoint: str | None = None
    ) -> Iterator[Program]:
        """Run the job, and kill its process after the block."""
        arguments = [self._cluster.bootstrap_servers, parallelism, checkpoints]
        if savepoint:
            arguments.append(self._directory / savepoint)
        with self._java.run("FlinkCopy", *arguments) as job:
            yield job

    def wait_until_sent(self, job: Program, total: int) -> None:
        """Wait until the topic has so many copies, whether they are committed or not."""
        with closing(Reader(self._cluster, "read_uncommitted")) as reader:
            job.wait_until(lambda: reader.counts().total() >= total)

    def save(self, job: Program, savepoint: str, *, and_stop: bool = False) -> None:
        """Take a savepoint. Only one that stops the job commits its transactions."""
        job.tell(f"{'stop' if and_stop else 'save'} {savepoint}")
        job.wait_until((self._directory / savepoint).exists)


@pytest.fixture
def flink(cluster: Cluster, tmp_path: Path) -> Flink:
    return Flink(cluster, tmp_path)


def test_each_record_is_copied_once_while_nodes_are_killed(flink: Flink, trial: Trial):
    with flink.job(parallelism=2, checkpoints=OFTEN) as job:
        trial.kill_each_node(job)
        trial.wait_for_all(job)
    assert trial.count() == Counter(range(trial.written))


def test_a_restart_with_less_parallelism_ends_the_transactions_of_all_subtasks(
    cluster: Cluster, flink: Flink, trial: Trial
):
    with flink.job(parallelism=3) as job:
        trial.write(BATCH)
        flink.wait_until_sent(job, BATCH)
        flink.save(job, "savepoint")
        trial.write(BATCH)
        flink.wait_until_sent(job, 2 * BATCH)
    # Each subtask has left two open transactions: one to commit, and one to abort.
    assert not trial.count()
    cluster.kill()
    cluster.start()

    with flink.job(parallelism=1, checkpoints=OFTEN, savepoint="savepoint") as job:
        trial.write(BATCH)
        trial.wait_for_all(job)
    assert trial.count() == Counter(range(trial.written))


def test_a_restart_from_an_older_savepoint_repeats_exactly_the_later_records(
    cluster: Cluster, flink: Flink, trial: Trial
):
    expected: Counter[int] = Counter()
    with flink.job(parallelism=1) as job:
        expected.update(trial.write(BATCH))
        flink.wait_until_sent(job, expected.total())
        flink.save(job, "older")
        expected.update(between := trial.write(BATCH))
        flink.wait_until_sent(job, expected.total())
        flink.save(job, "newer", and_stop=True)

    # These runs use the transactional id of the newer savepoint again, each with a new producer id.
    for run in ("second", "third"):
        cluster.kill()
        cluster.start()
        with flink.job(parallelism=1, savepoint="older") as job:
            expected.update(between)
            flink.wait_until_sent(job, expected.total())
            flink.save(job, run, and_stop=True)

    # So the commit of that savepoint is refused, with an error that Flink must be able to ignore.
    with flink.job(parallelism=1, checkpoints=OFTEN, savepoint="newer") as job:
        expected.update(trial.write(BATCH))
        trial.wait_for_all(job)
    assert trial.count() == expected
