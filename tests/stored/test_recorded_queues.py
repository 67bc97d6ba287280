"""The queue and the copies that a release has stored go on. record/queues.py describes them."""

from collections.abc import Iterator
from datetime import timedelta

import pytest

from minikafka.tasks import Queue, current_attempt
from minikafka.testing import Queues

from ..support import effort
from ..support.releases import LATEST, releases_since
from ..support.waiting import block_until
from .archives import extract
from .record.queues import QUEUE_TOPIC, Site, both_sites

STATES = ["cancelled", "dead", "delayed", "done", "retrying", "waiting", "waiting"]
UNFINISHED = [("delayed", 1), ("large", 1), ("retrying", 2), ("waiting", 1)]


@pytest.fixture(params=effort.variants(releases_since("0.8.0"), LATEST))
def sites(request, tmp_path) -> Iterator[tuple[Site, Site]]:
    extract(request.param, "queues", tmp_path)
    with both_sites(tmp_path, {}) as sites:
        yield sites


def run_jobs(site: Site) -> list[tuple[str, int]]:
    """Run the unfinished jobs; return the first argument and the attempt of each."""
    queue, calls = Queue("chores", partitions=1, keep_done=timedelta(days=3650)), []

    @queue.task
    def work(state: str, padding: str = "") -> None:
        calls.append((state, current_attempt()))

    with Queues(site.node) as queues:
        site.node.clock.advance(hours=2)  # Some jobs of a new recording are not due yet.
        queues.run(queue)
    return sorted(calls)


def test_another_copy_completes_an_incomplete_one_and_jobs_keep_their_states(sites):
    source, destination = sites
    [queue] = destination.rows("queue show chores")
    assert (queue["is_paused"], queue["is_incomplete_copy"]) == (True, True)
    source.copy(QUEUE_TOPIC, destination)
    for site in sites:
        assert site.job_states() == STATES
        assert run_jobs(site) == UNFINISHED


@pytest.mark.long
def test_an_incomplete_copy_can_be_resumed_and_is_then_not_replaced(sites):
    source, destination = sites
    destination.run("queue resume chores")
    assert {state for state, _ in run_jobs(destination)} == {"delayed", "retrying", "waiting"}
    source.copy(QUEUE_TOPIC, destination, status=1)


@pytest.mark.long
def test_the_delayed_record_of_a_final_copy_is_delivered(sites, tmp_path):
    _, destination = sites
    with destination.worker("queue_app:handle --topic orders --group billing"):
        block_until((tmp_path / "delayed.seen").exists)
    assert [each.value for each in destination.node.records("orders")] == [b"unread", b"delayed"]
