"""A request that exceeds a limit of the broker gets a quick error, or a warning."""

import pytest

from minikafka import AdminClient, NewTopic, Producer
from minikafka.client.network.retry_warnings import RetryWarnings
from minikafka.protocol.errors import MessageTooLarge, NetworkException, UnknownTopicOrPartition
from minikafka.transport.errors import LargeRequestLost

MIB = 1 << 20
LARGE = {"max_request_bytes": 20 * MIB, "delivery_timeout_ms": 40_000}


async def test_a_record_above_the_request_limit_fails_alone(shared_broker):
    async with Producer(bootstrap_servers=shared_broker.bootstrap_servers, **LARGE) as producer:
        before, huge, after = [await producer.send("t", bytes(n)) for n in (1, 17 * MIB, 1)]
        with pytest.raises(MessageTooLarge):
            await huge
        assert [(await before).offset, (await after).offset] == [0, 1]


async def test_a_batch_above_the_request_limit_is_split(shared_broker):
    options = LARGE | {"batch_size_bytes": 20 * MIB, "linger_ms": 5000}
    async with Producer(bootstrap_servers=shared_broker.bootstrap_servers, **options) as producer:
        sent = [await producer.send("split", bytes(900_000)) for _ in range(20)]
        await producer.flush()
        assert [(await each).offset for each in sent] == list(range(20))


async def test_more_topics_can_be_described_than_one_request_holds(shared_broker, monkeypatch):
    async with AdminClient(bootstrap_servers=shared_broker.bootstrap_servers) as admin:
        with pytest.raises(UnknownTopicOrPartition):
            await admin.describe_topics([f"missing-{number}" for number in range(10_001)])
        await admin.create_topics([NewTopic(name, 1, 1) for name in "abc"])
        monkeypatch.setattr("minikafka.client.network.requests.MAX_TRACKED_TOPICS", 2)
        assert [each.name for each in await admin.describe_topics(list("cabc"))] == list("abc")


@pytest.mark.parametrize(
    ("error", "warned_ms"), [(LargeRequestLost, [3000]), (NetworkException, [])]
)
def test_a_large_request_that_keeps_failing_is_logged_within_seconds(error, warned_ms):
    warnings = RetryWarnings()
    warnings.connection_failed(0)
    times = range(0, 9000, 1000)
    logged = [ms for ms in times if warnings.request_failed(ms, 1, "Produce", "t-0", error())]
    assert logged == warned_ms
