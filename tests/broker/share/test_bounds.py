"""What share fetches can make a broker keep is limited."""

from minikafka.broker.share import leader, partition
from minikafka.protocol.errors import ErrorCode

from .member import Member


async def test_a_session_keeps_only_a_few_partitions_that_do_not_exist(queue):
    a = Member(await queue.served.connect(), "a", queue.topic_id, partitions=101)
    assert await a.take() == await a.take() == []
    a.topic_id, a.partitions = b"another topic id", 1
    refused = await a.client.call(a.fetch_request())
    assert refused.error_code == ErrorCode.SHARE_SESSION_LIMIT_REACHED
    assert len(queue.shares.sessions) == 0


async def test_groups_that_do_not_exist_displace_no_counters(queue, monkeypatch):
    monkeypatch.setattr(leader, "MAX_COUNTERS", 1)
    a, b = await queue.member("a"), await queue.member("b")
    assert await a.take() == []
    assert (await b.fetch(group_id="other")).error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert list(queue.shares.counters) == [queue.key]


async def test_a_huge_batch_is_acquired_in_parts(queue, monkeypatch):
    monkeypatch.setattr(partition, "MAX_EXTRA_RECORDS", 3)
    await queue.produce(10)
    a = await queue.member("a")
    assert [await a.take(max_records=2) for _ in range(2)] == [[(0, 4, 1)], [(5, 9, 1)]]
