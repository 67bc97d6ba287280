"""Which brokers a client avoids because they were late."""

from minikafka.client.network.health import AVOID_MS, LateBrokers


def test_each_late_broker_is_avoided_for_its_own_time():
    late = LateBrokers()
    late.note("a:1", 100)
    late.note("b:1", 200)
    for now_ms, expected in (AVOID_MS + 99, [100, 200]), (AVOID_MS + 100, [0, 200]):
        assert [late.at_ms(each, now_ms) for each in ("a:1", "b:1")] == expected
