"""A healthy system logs no warning, whatever its operators ordinarily do.

The test reads all that nodes, workers, a sender and commands write to stderr; `pytest -s` shows it.
"""

import re
from contextlib import closing
from pathlib import Path

import pytest

from minikafka.cli.work.queue_warnings import OUTBOX_NOTE
from minikafka.testing import Cluster

from ..support.effort import variants
from .week import Week

OPTIONS = (
    *("-c", "flush=fsync"),  # The default of `serve`, which a `Cluster` would turn off.
    *("-c", "offsets.topic.num.partitions=3"),
    *("-c", "transaction.state.log.num.partitions=3"),
    *("-c", "share.coordinator.state.topic.num.partitions=3"),
)
TOO_SLOW = (
    # A step has taken seconds longer than it should.
    "has missed its ticks",
    "is still starting after",
    "event loop (was|is) blocked",
    "no heartbeats with the controller for too long",
    r"^searched \S+ of \S+ jobs",
    "KafkaTimeout",
    r"did not answer \w+ within",  # The other requests on that connection fail too.
    "the disk hangs",
    # A broker has not served a client for seconds.
    "retrying(:|$)",
    "is back after|can be reached again",
    "starts no job until it can",
    # The session or the locks of a worker have expired meanwhile.
    "the group continued without this worker",
    "is no longer a member of group",
    "may be (handled|delivered) again",
)
"""Messages that are true on an overloaded machine, and that this test therefore has to allow.

tests/queue_sim/test_ordinary_week.py allows none of them, because its clock is simulated.
"""


def play(week: Week) -> None:
    with week.step("first start"):
        week.cluster.start()
        week.start_sender()
        week.start_worker("worker-a", "old")
        week.start_worker("worker-b", "old")
        week.work()
    with week.step("retry"):
        week.enqueue("old", "charge", "invoice")
        week.wait_for("invoice")
        week.wait_for_retries()
    with week.step("look"):
        for line in ("queue list", "queue show mail", "queue jobs mail --task charge"):
            week.command(line)
    with week.step("pause"):
        week.command("queue pause mail")
        week.command("queue resume mail")
        week.work()
    for node in week.cluster.brokers.values():
        with week.step("restart of a node"):
            assert node.stop() == 0
            node.start()
            week.wait_for_replicas()
            week.work()
    with week.step("restart of the sender"):
        week.stop("sender")
        week.start_sender()
    for name in ("worker-a", "worker-b"):
        with week.step("restart of a worker"):
            week.stop(name)
            week.start_worker(name, "old")
    with week.step("deployment"):
        week.start_worker("worker-c", "new")
        week.enqueue("new", "invite", "guest")
        week.work()
        week.stop("worker-a")
        week.stop("worker-b")
        week.wait_for("guest", "archive")
        week.work()
        week.wait_for_retries()  # The old workers may have passed on later ticks of "archive".
        week.command("queue list")
    with week.step("shutdown"):
        week.stop("sender")
        week.wait_for()
        week.stop("worker-c")
        assert not any(week.cluster.stop())


@pytest.mark.long
@pytest.mark.parametrize("nodes", variants([1, 3], 1))
def test_only_the_failing_job_causes_a_warning(nodes: int, tmp_path: Path):
    with (
        closing(Cluster(*OPTIONS, nodes=nodes)) as cluster,
        closing(Week(tmp_path, cluster)) as week,
    ):
        play(week)
        assert "earlier releases" not in cluster.log
    print(*week.messages, sep="\n")
    failures = [each for each in week.messages if "the bank is busy" in each.text]
    assert failures
    # Commands also use stderr for notes about their output, which are not warnings.
    others = [e for e in week.messages if e not in failures and e.text != OUTBOX_NOTE]
    assert [str(each) for each in others if not re.search("|".join(TOO_SLOW), each.text)] == []
