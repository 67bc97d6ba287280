"""The checks and warnings with which both worker commands start."""

import pytest

from minikafka import Processes, Threads
from minikafka.client.options.address import ClusterOptions
from minikafka.tasks import Queue
from minikafka.tasks.service import starting
from minikafka.tasks.service.options import ServiceOptions, WrongUsage


@pytest.mark.parametrize("concurrency", [Threads(1), Processes(1)], ids=str)
def test_only_a_time_limit_that_cannot_be_enforced_gets_a_warning(concurrency, caplog):
    async def awaits() -> None: ...

    queue = Queue("mail")
    queue.task(awaits, timeout_s=1)
    queue.task(lambda: None, name="unlimited")
    blocks = queue.task(lambda: None, name="blocks", timeout_s=1)
    starting._warn_about(queue, concurrency)
    assert [each.args for each in caplog.records] == [(blocks,)] * isinstance(concurrency, Threads)


def test_options_may_reach_their_limits():
    servers = ["127.0.0.1:1", "127.0.0.1:2"]
    cluster = ClusterOptions(",".join(servers))
    options = ServiceOptions(cluster=cluster, max_in_flight=3, session_timeout_s=1)
    starting._check_fit(Queue("mail", share=False, bootstrap_servers=servers), options)
    options.check_session_timeout("classic")
    assert options.concurrency_or(Threads(3)) == Threads(3)
    with pytest.raises(WrongUsage):
        options.concurrency_or(Threads(4))
