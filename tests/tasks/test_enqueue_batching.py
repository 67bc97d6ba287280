"""Which concurrent calls share a batch, and what each of them learns."""

import asyncio

import pytest

from minikafka.tasks import enqueue_batching

from ..support.waiting import until


class Cluster:
    """Stores nothing, and lets the test end each batch; letters stand for jobs."""

    def __init__(self) -> None:
        self.open: dict[str, asyncio.Future] = {}
        self.idle: list[None] = []
        self.batcher = enqueue_batching.EnqueueBatcher(self._store, lambda: self.idle.append(None))

    async def _store(self, jobs):
        return await self.open.setdefault("".join(jobs), asyncio.Future())


async def test_calls_during_a_batch_form_the_next_one_and_leave_no_timer(monkeypatch):
    monkeypatch.setattr(enqueue_batching, "PATIENCE_S", 3600)
    cluster, error = Cluster(), KeyError()
    first = cluster.batcher.add("a")
    await until(lambda: cluster.open)
    stored, cancelled, refused = map(cluster.batcher.add, "bcd")
    timer = cluster.batcher._next
    cancelled.cancel()
    cluster.open["a"].set_result([None])
    await until(lambda: "bd" in cluster.open)
    assert timer.cancelled()  # It would report the end of the calls a second time.
    cluster.open["bd"].set_result([None, error])
    results = await asyncio.gather(first, stored, refused, return_exceptions=True)
    assert (results, len(cluster.idle)) == ([None, None, error], 1)


async def test_a_slow_batch_holds_up_no_other_and_each_ends_in_its_own_way(monkeypatch):
    monkeypatch.setattr(enqueue_batching, "PATIENCE_S", 0)
    cluster = Cluster()
    slow = cluster.batcher.add("a")
    await until(lambda: cluster.open)
    failing = cluster.batcher.add("b")
    await until(lambda: "b" in cluster.open)
    cluster.open["b"].set_exception(KeyError())
    with pytest.raises(KeyError):
        await failing
    assert not cluster.idle
    cluster.open["a"].cancel()
    await until(lambda: cluster.idle)
    assert slow.cancelled()
