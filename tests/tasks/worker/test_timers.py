"""The waits and timers that keep a queue's worker prompt, although no job depends on them."""

import asyncio
from unittest import mock

import pytest

from minikafka.tasks import QueueWorker
from minikafka.tasks.worker.job_source import CHECK_LOCKS_S
from minikafka.worker import moves


async def test_a_delayed_job_starts_as_soon_as_its_move_is_committed(monkeypatch):
    monkeypatch.setattr(moves, "COMMIT_S", 3600)
    own, records = moves.Moves(), [mock.Mock(value=b"job")]
    with own.moving(records):
        waiting = asyncio.create_task(own.wait_for(records))
        await own.wait_for([mock.Mock(value=b"other")])
        await asyncio.sleep(0)
        assert not waiting.done()
    await waiting


@pytest.mark.parametrize("brokers", [[1], [1, 2]], ids=len)
def test_locks_are_checked_often_only_where_a_leader_can_move(queue, brokers):
    source = QueueWorker(queue)._source
    source.feed = mock.Mock(**{"network.metadata.brokers": brokers})
    assert (source._renew_after_s(30) == CHECK_LOCKS_S) is (len(brokers) > 1)


@pytest.mark.parametrize("suspect", [None, "of another queue"])
def test_a_suspect_does_not_wait_for_the_fetch_of_an_idle_queue(queue, suspect):
    source = QueueWorker(queue)._source
    source.feed, source.quarantine.suspect = mock.Mock(), suspect
    source.give_back()
    assert source.feed.interrupt.called is bool(suspect)
