"""The options of a topic."""

import pytest

from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.config.options import ConfigError
from minikafka.broker.config.topic import TopicConfig


def test_an_unknown_option_gets_the_words_of_kafka_before_the_hint():
    expected = r"^Unknown topic config name: retension\.ms;.*retention\.ms"
    with pytest.raises(ConfigError, match=expected):
        TopicConfig.of(BrokerConfig(), {"retension.ms": "1"})
