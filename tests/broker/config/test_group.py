"""The options of a group: what it inherits, their limits, and where a share group starts."""

import pytest

from minikafka.broker.config.broker import GROUP_LIMITS, BrokerConfig
from minikafka.broker.config.group import GroupConfig
from minikafka.broker.config.options import ConfigError, field_name, option_rules, read_options
from minikafka.broker.metadata.image import Image
from minikafka.broker.metadata.live_config import LiveConfig
from minikafka.broker.metadata.records import GroupConfigsChanged

NOW_MS = 10**12


def test_a_group_has_its_own_values_and_otherwise_the_brokers():
    image = Image()
    live = LiveConfig(BrokerConfig(group_share_delivery_count_limit=7), image)
    assert live.of_group("a") is live.of_group("b")
    image.apply(GroupConfigsChanged(group_id="a", changes={"share.delivery.count.limit": "3"}))
    assert [live.of_group(each).share_delivery_count_limit for each in "ab"] == [3, 7]
    image.apply(GroupConfigsChanged(group_id="a", changes={"share.delivery.count.limit": None}))
    assert (live.of_group("a").share_delivery_count_limit, image.group_configs) == (7, {})


def test_an_option_of_a_later_release_is_ignored_and_named():
    texts = {"colour": "red", "share.isolation.level": "read_committed"}
    live = LiveConfig(BrokerConfig(), Image(group_configs={"g": texts}))
    assert live.of_group("g").reads_committed
    (complaint,) = live.invalid_options()
    assert "colour" in complaint


@pytest.mark.parametrize("name", GROUP_LIMITS)
def test_a_value_outside_the_limits_is_refused_or_becomes_the_nearest(name):
    broker, field = BrokerConfig(), field_name(name.removeprefix("group."))
    for limit, step in zip(GROUP_LIMITS[name], (-1, 1), strict=True):
        last = getattr(broker, field_name(limit))
        broker.check_group_limits({name: last})
        with pytest.raises(ConfigError, match=limit):
            broker.check_group_limits({name: last + step})
        with pytest.raises(ConfigError, match=limit):
            BrokerConfig(**{field_name(name): last + step}).check_group_limits()
        assert getattr(GroupConfig.over(broker, {field: last + step}), field) == last


@pytest.mark.parametrize("name", GROUP_LIMITS)
def test_a_group_can_have_the_widest_limits_that_a_broker_can_have(name):
    least, most = (option_rules(BrokerConfig)[each] for each in GROUP_LIMITS[name])
    own = option_rules(GroupConfig)[name.removeprefix("group.")]
    assert (own.minimum, own.maximum) == (least.minimum, most.maximum)


def test_a_session_lasts_longer_than_the_interval_of_heartbeats():
    broker = BrokerConfig(group_share_min_session_timeout_ms=1)
    broker.check_group_limits({"group.share.session.timeout.ms": 5001})
    with pytest.raises(ConfigError, match="heartbeat"):
        broker.check_group_limits({"group.share.session.timeout.ms": 5000})


def test_the_migration_policy_has_any_case():
    config = BrokerConfig.parse({"group.consumer.migration.policy": "UPGRADE"})
    assert config.group_consumer_migration_policy == "upgrade"


@pytest.mark.parametrize(
    ("text", "timestamp"),
    [
        ("latest", -1),
        ("earliest", -2),
        ("by_duration:P1DT2H3M4.005S", NOW_MS - 93_784_005),
        ("by_duration:P999999999D", 0),
    ],
)
def test_the_start_of_a_share_group_is_a_timestamp(text, timestamp):
    config = GroupConfig(**read_options(GroupConfig, {"share.auto.offset.reset": text}))
    assert config.start_timestamp(NOW_MS) == timestamp
